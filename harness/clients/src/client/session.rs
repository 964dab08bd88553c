//! A client's cookies and login, which it renews when the service may have rejected them.

use std::time::Duration;

use minijinja::context;
use minijinja::value::Serde;
use perjury_runtime::{Instant, wall_clock};
use perjury_system_file::{LOGIN, PROCESS};
use perjury_verdict::responses::Ambiguity;
use perjury_workloads::kafka::WATCH;

use super::logins::{Login, Logins};
use super::{TemplateClient, Transcript};
use crate::meaning::{Forms, Outcome};
use crate::message::{Details, Mistake, Request, Response, is_unsent};
use crate::protocol::Connection;
use crate::protocol::http::Jar;

/// The least time that a login gets. Hashing a password may take longer than an operation's timeout.
const LOGIN_LIMIT: Duration = Duration::from_secs(10);

/// Clients outside a workload have large numbers.
const CLIENTS: usize = 1 << 20;

/// The state of one client between its operations.
#[derive(Debug)]
pub struct Session {
    login: Login,
    logins: Logins,
    /// The cookies of `setup` and other lines. Clients that shared them would be served one at a time, as PHP does for a session.
    of_lines: Jar,
}

impl Session {
    /// One without cookies.
    pub fn new(logins: Logins) -> Self {
        Session {
            login: Login::default(),
            logins,
            of_lines: Jar::default(),
        }
    }

    /// The cookies for its connections.
    pub fn jar(&self) -> Jar {
        self.login.jar.clone()
    }

    /// Sends a line such as one of `setup`, with the cookies of earlier lines.
    pub fn send_line<T>(&self, send: impl FnOnce() -> T) -> T {
        self.login.jar.swap(&self.of_lines);
        let result = send();
        self.login.jar.swap(&self.of_lines);
        result
    }

    /// Performs an operation, after a login if that is needed. The operation `login` may be only that.
    pub fn carry_out(
        &mut self,
        client: TemplateClient<'_>,
        request: &Request,
        connection: &mut dyn Connection,
    ) -> Response {
        let (clients, owner) = (&client.system_file.clients, owner_of(request));
        if clients.login.is_empty() {
            let mut perform = || client.carry_out(request, connection);
            return match clients.idempotent.is_empty() {
                true => perform(),
                false => self.logins.with_cookies(owner, &self.login.jar, perform),
            };
        }
        if !self.logins.load(owner, &mut self.login) {
            return Response {
                responded: Some(false),
                ..Outcome::Failed("another attempt is logging in".to_owned()).into_response()
            };
        }
        let (began, mut login) = (Instant::now(), None);
        if !self.login.jar.has_session() {
            let response = self.log_in(client, request, connection);
            self.logins.save(owner, &self.login);
            if !response.ok || request.f == LOGIN {
                return response;
            }
            login = response.details;
        }
        let deadline = began + Duration::from_millis(request.timeout_ms);
        let mut response = self.send(client, request, connection, deadline);
        if response.details.as_ref().is_some_and(|details| details.is_empty) {
            self.find_witness(client, request, &mut response, connection, deadline);
        } else if response.ok && client.only_reads(request) && !["dequeue", WATCH].contains(&&*request.f) {
            *self.logins.known_read() = Some(request.clone());
        }
        self.learn_from(client, &mut response, login);
        self.logins.save(owner, &self.login);
        response
    }

    /// Performs an operation with the current login.
    fn send(
        &self,
        client: TemplateClient<'_>,
        request: &Request,
        connection: &mut dyn Connection,
        deadline: Instant,
    ) -> Response {
        let context =
            context! { ..minijinja::Value::from(Serde(&self.login.kept)), ..client.context.clone() };
        let request = Request {
            timeout_ms: deadline.saturating_duration_since(Instant::now()).as_millis() as u64,
            ..request.clone()
        };
        match request.timeout_ms {
            0 => Outcome::Failed("`login` used up the time".to_owned()).into_response(),
            _ => TemplateClient {
                context: &context,
                ..client
            }
            .carry_out(&request, connection),
        }
    }

    /// A server may hide what it forbids (RFC 9110, section 15.5.4), so an empty result counts only if the same session can still
    /// read a known object. If only a new session can, the operation has failed.
    fn find_witness(
        &mut self,
        client: TemplateClient<'_>,
        request: &Request,
        response: &mut Response,
        connection: &mut dyn Connection,
        deadline: Instant,
    ) {
        // The control node never gets these responses, so their forms must not take a number.
        let (forms, known) = (Forms::default(), self.logins.known_read().clone());
        let client = TemplateClient {
            forms: &forms,
            ..client
        };
        // `None` if the response shows neither.
        let finds_known = |session: &Self, connection: &mut dyn Connection| {
            let witness = session.send(client, known.as_ref()?, connection, deadline);
            match witness
                .details
                .is_some_and(|details| details.is_empty || details.is_denied)
            {
                true => Some(false),
                false => witness.ok.then_some(true),
            }
        };
        if finds_known(self, connection) == Some(true) {
            return;
        }
        let details = response.details.get_or_insert_default();
        details.ambiguity = Some(Ambiguity::EndedLogin);
        let is_due = self.login.may_renew() || request.delivery.restarts > self.login.restarts;
        // A response that comes too late is lost with its evidence.
        let has_time = Instant::now() + 2 * self.login.took < deadline;
        if is_due && known.is_some() && has_time {
            let mut old = Login::default();
            old.copy_from(&self.login);
            self.login.jar.end_session();
            if !self.log_in(client, request, connection).ok || finds_known(self, connection) != Some(true) {
                return;
            }
            // The data may have come back during the login. An ended session does not.
            self.login.swap_session(&mut old);
            let old_finds_known = finds_known(self, connection);
            self.login.swap_session(&mut old);
            details.ambiguity.take_if(|_| old_finds_known.is_some());
            if old_finds_known == Some(false) {
                (response.ok, response.responded) = (false, Some(true));
                response.fail = Some("found nothing, in a session that had ended".to_owned());
            }
        } else if is_due && known.is_some() || request.delivery.restarts > self.login.restarts {
            self.login.jar.end_session();
        }
    }

    /// Notes what a response says about the session. `login` describes a login that preceded its request.
    fn learn_from(&mut self, client: TemplateClient<'_>, response: &mut Response, login: Option<Details>) {
        if response.responded == Some(false) {
            // The user's own fault may restart the service, which then forgets even a new session.
            self.login.last_try = None;
        }
        if login.is_some() && !self.login.jar.has_session() {
            self.reject_login(client, response);
        }
        let details = response.details.get_or_insert_default();
        // Many applications reject a session with 200, 400 or 422.
        let is_unexplained =
            response.info.is_some() && response.responded == Some(true) && !response.temporary;
        if is_unexplained && (details.is_denied || self.login.may_renew()) {
            self.login.jar.end_session();
        }
        if let Some(login) = login {
            details.login = details.login.take().or(login.login);
        }
    }

    /// Takes a redirect to the login page, straight after a login, for that login's failure.
    fn reject_login(&mut self, client: TemplateClient<'_>, response: &mut Response) {
        let why = "the next request was redirected to its first one";
        let details = response.details.get_or_insert_default();
        details.login = Some(why.to_owned());
        details.mistake = Some(Box::new(Mistake {
            line: client.system_file.clients.login[0].text.line,
            status: Some(302),
            message: format!(
                "`login` keeps failing: {why}\nhint: check the credentials, and begin `login` with a URL that no success redirects to"
            ),
        }));
        let rejection = Response {
            details: response.details.clone(),
            ..Outcome::Failed(format!("`login` failed: {why}")).into_response()
        };
        self.login.last_try = Some((Instant::now(), Some(rejection)));
    }

    fn log_in(
        &mut self,
        client: TemplateClient<'_>,
        operation: &Request,
        connection: &mut dyn Connection,
    ) -> Response {
        // Repeating a wrong password at full speed could lock the account.
        if let Some((_, Some(rejection))) = &self.login.last_try
            && !self.login.may_renew()
        {
            return rejection.clone();
        }
        self.login.jar.clear();
        self.login.restarts = operation.delivery.restarts;
        let (mut log, began) = (Transcript::default(), wall_clock());
        let request = Request {
            id: operation.id,
            request_id: Some(crate::message::new_request_id()),
            leader: operation.leader.clone(),
            f: LOGIN.to_owned(),
            ..Request::default()
        };
        let number = minijinja::Value::from_pairs([(PROCESS, owner_of(operation) % CLIENTS + 1)]);
        let context = context! { ..client.context.clone(), ..number };
        let start = Instant::now();
        let deadline = start + LOGIN_LIMIT.max(Duration::from_millis(operation.timeout_ms));
        let client = TemplateClient {
            context: &context,
            ..client
        };
        let outcome = client.prepare(
            &request,
            &client.system_file.clients.login,
            connection,
            deadline,
            &mut log,
        );
        self.login.took = start.elapsed();
        if let Outcome::Ok(kept) = &outcome {
            self.login.jar.begin_session();
            self.login.kept = kept.as_object().cloned().unwrap_or_default().into();
        }
        let mut response = client.respond(&request, outcome, log, connection.last_contact(), began);
        let details = response.details.get_or_insert_default();
        details.login = Some(String::new());
        for why in [&mut response.fail, &mut response.info].into_iter().flatten() {
            details.login = Some(why.clone());
            if !is_unsent(why) {
                why.push_str(" (in `login`)");
            }
        }
        let rejection = details.mistake.is_some().then(|| response.clone());
        self.login.last_try = Some((Instant::now(), rejection));
        response
    }
}

fn owner_of(request: &Request) -> usize {
    request.delivery.owner.unwrap_or(request.client)
}
