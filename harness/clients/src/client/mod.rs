//! Sends the requests that a system file defines for an operation. [`super::meaning`] interprets each response.

mod logins;
mod session;
mod steps;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use minijinja::value::Serde;
use minijinja::{Value, context};
use perjury_runtime::{Instant, wall_clock};
use perjury_verdict::requests::Contact;
use perjury_verdict::responses::Ambiguity;
use perjury_workloads::kafka::WATCH;
use perjury_workloads::scan::{DELETE_RANGE, SCAN};
use perjury_workloads::table;
use serde_json::Value as Json;

use super::meaning::{
    Decision, Forms, MAX_QUOTED_CHARS, Outcome, Purpose, Rules, Sample, answer_context, credentials_in,
    history_result, is_compacted, is_nothing, is_progress, is_read, normalize, with_reads,
};
use super::message::{Details, Mistake, NO_LEADER, PRECONDITION, RawExchange, Request, Response};
use super::preview::sends_bare_value;
use crate::protocol::http::has_next_page;
use crate::protocol::secrets::{Secrets, Source};
use crate::protocol::text::recognize;
use crate::protocol::{
    Connection, Destination, Exchange, Format, Reply, StatusKind, StreamEnd, abbreviate, grpc, http,
    zookeeper,
};
use crate::statements::Statements;
pub use logins::Logins;
use perjury_system_file::padding;
use perjury_system_file::syntax::split_requests;
use perjury_system_file::{
    ABORT, CREATE, LOGIN, OBJECT, PAUSE_MS, PROCESS, REQUEST_ID, RequestTemplate, SEQUENCE, SystemFile,
};
pub use session::Session;

/// The error of a transaction that `--aborts` rolled back.
const ROLLED_BACK: &str = "rolled back on purpose";

/// Performs operations as a system file defines them.
#[derive(Clone, Copy)]
pub struct TemplateClient<'a> {
    /// The system file.
    pub system_file: &'a SystemFile,
    /// The template context for the target node.
    pub context: &'a Value,
    /// Where the node is.
    pub to: &'a Destination,
    /// Whether to return the raw requests and responses.
    pub raw: bool,
    /// The forms of the responses so far.
    pub forms: &'a Forms,
    /// The credentials, which no form may have.
    pub secrets: &'a Secrets,
}

/// The requests of one operation.
#[derive(Default)]
struct Transcript {
    raws: Vec<RawExchange>,
    /// What is known of the last response.
    details: Option<Details>,
    /// The line of the last request in the system file, and whether it can never be sent.
    line: usize,
    is_invalid: bool,
    /// Whether that request was one of `login` or `create`.
    is_preparation: bool,
    /// The outlines of the responses to the earlier steps.
    steps: Vec<Json>,
}

/// The place of a request among the steps of an operation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Earlier,
    Last,
}

impl Transcript {
    fn unrendered(&mut self, why: String) -> Outcome {
        self.is_invalid = why != NO_LEADER;
        Outcome::Failed(why)
    }

    /// Why a request that did not succeed may be a mistake in the file.
    fn mistake(&self, f: &str, outcome: &Outcome) -> Option<Box<Mistake>> {
        let (status, message) = match (outcome, self.raws.last()) {
            (Outcome::Failed(why), _) if self.is_invalid => (None, format!("`{f}` cannot be sent: {why}")),
            (Outcome::Indeterminate(why) | Outcome::Unreadable(why), Some(RawExchange { sent, got })) => {
                let status = match got {
                    Exchange::Answered(reply)
                        if self.is_preparation && (200..400).contains(&reply.status) =>
                    {
                        reply.status
                    }
                    _ => got.client_error()?,
                };
                let sent = abbreviate(sent, MAX_QUOTED_CHARS);
                (
                    Some(status),
                    format!("`{f}` keeps failing: {why}\nrequest: {sent}"),
                )
            }
            _ => return None,
        };
        Some(Box::new(Mistake {
            line: self.line,
            status,
            message,
        }))
    }
}

impl TemplateClient<'_> {
    /// Performs an operation.
    pub fn carry_out(&self, request: &Request, connection: &mut dyn Connection) -> Response {
        let mut log = Transcript::default();
        let began = wall_clock();
        let deadline = Instant::now() + Duration::from_millis(request.timeout_ms);
        let operation = self.system_file.clients.operations.get(&request.f);
        let variant = operation.map(|first| first.variants().nth(request.delivery.variant).unwrap_or(first));
        connection.set_pause(Duration::from_millis(request.delivery.pause_ms.into()));
        let outcome = match variant {
            None if request.f == CREATE => {
                let steps = self.system_file.clients.create.as_deref().unwrap_or_default();
                let steps = &steps[..request.delivery.steps.unwrap_or(steps.len())];
                self.prepare(request, steps, connection, deadline, &mut log)
            }
            Some(action) if action.earlier.is_empty() => {
                self.run_last(request, action, connection, deadline, &mut log)
            }
            Some(action) => self.run_steps(request, action, connection, deadline, &mut log),
            None => Outcome::Failed(format!("the system file does not define `{}`", request.f)),
        };
        if let (Some(details), Some(action)) = (&mut log.details, variant) {
            details.ambiguity = ambiguity_of(&request.f, action, details.is_empty, log.raws.last());
        }
        self.respond(request, outcome, log, connection.last_contact(), began)
    }

    /// Sends the request that gives an operation its result.
    fn run_last(
        &self,
        request: &Request,
        action: &RequestTemplate,
        connection: &mut dyn Connection,
        deadline: Instant,
        log: &mut Transcript,
    ) -> Outcome {
        let row = self.system_file.built_in_operation(&request.f);
        if request.args.is_some() || row.is_none_or(|row| !row.is_single_request) {
            self.run_sequence(request, (action, Role::Last), connection, deadline, log)
        } else if action.own_templates().any(|text| text.template.uses("version")) {
            self.run_versioned(request, action, connection, deadline, log)
        } else {
            self.request_once(request, action, &Json::Null, connection, deadline, log)
                .0
        }
    }

    /// Performs a step of a table through an SQL protocol.
    pub fn run_step(&self, request: &Request, statements: &Statements) -> Response {
        let (sent, got, contact) = statements.run(
            &request.value,
            self.system_file,
            self.to,
            Duration::from_millis(request.timeout_ms),
        );
        let outcome = Rules::of_operation(self.system_file, &request.f, &request.key, None)
            .interpret(&got)
            .outcome;
        let log = Transcript {
            raws: vec![RawExchange { sent, got }],
            ..Transcript::default()
        };
        self.respond(request, outcome, log, contact, wall_clock())
    }

    fn respond(
        &self,
        request: &Request,
        outcome: Outcome,
        log: Transcript,
        contact: Contact,
        began: SystemTime,
    ) -> Response {
        let mistake = log.mistake(&request.f, &outcome);
        let Transcript {
            raws, mut details, ..
        } = log;
        if mistake.is_some() {
            details.get_or_insert_default().mistake = mistake;
        }
        let failed = raws.last().filter(|_| !matches!(outcome, Outcome::Ok(_)));
        let contact = failed.map(|raw| raw.got.contact(contact));
        Response {
            id: request.id,
            responded: contact
                .filter(|one| *one != Contact::NotStated)
                .map(|one| one != Contact::NoResponse),
            temporary: contact == Some(Contact::Busy),
            unframed_since: raws
                .iter()
                .any(|raw| matches!(&raw.got, Exchange::Answered(reply) if reply.unframed))
                .then_some(began),
            details,
            raw: if self.raw { raws } else { Vec::new() },
            ..outcome.into_response()
        }
    }

    /// Sends an operation's requests in turn. The last response is its result.
    fn run_sequence(
        &self,
        request: &Request,
        (action, role): (&RequestTemplate, Role),
        connection: &mut dyn Connection,
        deadline: Instant,
        log: &mut Transcript,
    ) -> Outcome {
        log.line = action.text.line;
        let (steps, to) = match self.render(request, action, &Json::Null) {
            Ok((text, to)) => (split_requests(&text), to),
            Err(why) => return log.unrendered(why),
        };
        let rules = Rules::of_operation(self.system_file, &request.f, &request.key, Some(action));
        let rules = if role == Role::Last {
            rules
        } else {
            rules.for_step()
        };
        let mut outcome = Outcome::Ok(Json::Null);
        for (index, sent) in steps.iter().enumerate() {
            let is_last = index + 1 == steps.len();
            let left = deadline.saturating_duration_since(Instant::now());
            let got = match request.listen_ms.filter(|_| is_last && role == Role::Last) {
                Some(listen_ms) => {
                    let end = StreamEnd {
                        after: Duration::from_millis(listen_ms),
                        is_rejection: &|text| rejects_watch(&rules, text),
                    };
                    connection.listen(&to, sent, end, left)
                }
                None => connection.exchange(&to, sent, left),
            };
            log.is_invalid = connection.is_last_invalid();
            let got = recognize(action.response.as_ref(), got);
            let rules = if is_last {
                rules
            } else {
                rules.for_earlier_request()
            };
            outcome = self.interpret(rules, request, (action, role), &got, log);
            log.raws.push(RawExchange {
                sent: with_headers(sent.clone(), action, &to),
                got,
            });
            match outcome {
                Outcome::Ok(_) => {}
                Outcome::Failed(why) if index > 0 && !covers_earlier_requests(&why) => {
                    return Outcome::Indeterminate(why);
                }
                _ => break,
            }
        }
        match role {
            Role::Last => without_padding(self.system_file, outcome, request),
            Role::Earlier => outcome,
        }
    }

    /// Reads the version, then sends the conditional request. Both are one operation: a version conflict between them is
    /// retried, not reported as a failed comparison.
    fn run_versioned(
        &self,
        request: &Request,
        action: &RequestTemplate,
        connection: &mut dyn Connection,
        deadline: Instant,
        log: &mut Transcript,
    ) -> Outcome {
        let (Some(read), Some(version)) = (
            self.system_file.clients.operations.get("read"),
            &self.system_file.clients.version,
        ) else {
            return Outcome::Failed("the version cannot be read".to_owned());
        };
        // The read has no effect, so any error so far is a definite failure.
        let no_version = |why: String| Outcome::Failed(format!("the version cannot be read: {why}"));
        let reading = Request {
            f: "read".to_owned(),
            ..request.clone()
        };
        loop {
            let (outcome, reply) = self.request_once(&reading, read, &Json::Null, connection, deadline, log);
            let value = match outcome {
                Outcome::Ok(value) => value,
                Outcome::Failed(why) => return Outcome::Failed(why),
                Outcome::Indeterminate(why) | Outcome::Unreadable(why) => return no_version(why),
            };
            if request.f == "cas" {
                match history_result("read", &Json::Null, &value) {
                    Ok(value) if value == request.old => {}
                    Ok(_) => return Outcome::Failed(PRECONDITION.to_owned()),
                    Err(why) => return no_version(why),
                }
            }
            let version = match reply.map(|reply| {
                version.evaluate(&context! { key => request.key.as_str(), ..answer_context(&reply) })
            }) {
                Some(Ok(version)) => serde_json::to_value(&version).unwrap_or_default(),
                Some(Err(why)) => return no_version(why),
                None => Json::Null,
            };
            let (outcome, reply) = self.request_once(request, action, &version, connection, deadline, log);
            // Only a conflict is retried. After any other failure, such as one that `fail` wrongly claims, the next read could
            // see this operation's own write and take it for a failed comparison.
            let conflict = match &outcome {
                Outcome::Failed(why)
                    if why == PRECONDITION || zookeeper::CONFLICTS.contains(&why.as_str()) =>
                {
                    true
                }
                _ => reply.is_some_and(|reply| reply.kind == StatusKind::PreconditionFailed),
            };
            if !conflict {
                return outcome;
            }
            if Instant::now() >= deadline {
                return Outcome::Failed("version conflicts until the timeout".to_owned());
            }
        }
    }

    /// The text of a request and its destination with the headers, or why it cannot be sent.
    pub(super) fn render(
        &self,
        request: &Request,
        action: &RequestTemplate,
        version: &Json,
    ) -> Result<(String, Cow<'_, Destination>), String> {
        let present = |value: &Json| match value {
            Json::Null => Value::UNDEFINED,
            value => Value::from(Serde(value)),
        };
        let mut shared = self.context.clone();
        if request.f == "cas" {
            // These are undefined for a missing key, and a setting of the same name must not fill them in.
            let names = self.context.try_iter().into_iter().flatten();
            let names = names.filter(|name| !matches!(name.as_str(), Some("old" | "version")));
            shared = Value::from_pairs(
                names.filter_map(|name| Some((name.clone(), self.context.get_item(&name).ok()?))),
            );
        }
        let mut context = context! {
            key => request.key.as_str(),
            value => present(&request.value),
            old => present(&request.old),
            new => present(&request.new),
            steps => present(&request.value),
            version => present(version),
            ..shared
        };
        match request.f.as_str() {
            _ if request.args.is_some() => {}
            "txn" => {
                let arguments = [
                    (ABORT, Value::from(request.delivery.aborts)),
                    (PAUSE_MS, Value::from(request.delivery.pause_ms)),
                ];
                let taken = arguments
                    .into_iter()
                    .filter(|(name, _)| self.system_file.takes_argument(action, name));
                context = context! { ..Value::from_pairs(taken), ..context };
            }
            SCAN | DELETE_RANGE if self.system_file.scan.is_some() => {
                let [start, end, limit, descending] =
                    [0, 1, 2, 3].map(|at| Value::from(Serde(&request.value[at])));
                context = context! { start, end, limit, descending, ..context };
            }
            table::NAME if self.system_file.table.is_some() => {
                context = context! { step => present(&request.value), ..context }
            }
            "poll" => context = context! { offset => present(&request.value), ..context },
            "watch" => {
                context = context! { revision => present(&request.value), listen_ms => request.listen_ms, ..context }
            }
            _ => {}
        }
        if let Some((process, sequence)) = request.session {
            let taken = [(PROCESS, process), (SEQUENCE, sequence)]
                .into_iter()
                .filter(|(name, _)| self.system_file.takes_argument(action, name));
            context = context! { ..Value::from_pairs(taken), ..context };
        }
        if let Some(variables) = variables_of(request) {
            context = context! { ..variables, ..context };
        }
        let size = Value::from_pairs([(padding::SIZE_VARIABLE, request.delivery.value_size)]);
        let context = context! { ..size, ..context };
        let explain = |why| match request.leader.is_none() && action.uses("leader") {
            true => NO_LEADER.to_owned(),
            false => format!("`{}`: {why}", request.f),
        };
        let mut to = Cow::Borrowed(self.to);
        for (name, value) in &action.headers {
            let rendered = value.template.fill(&context).map_err(explain)?;
            self.secrets.note_header(name, &value.template, &rendered);
            to.to_mut().set_header(name, rendered.trim());
        }
        let mut text = action.text.template.fill(&context).map_err(explain)?;
        if !action.form.is_empty() {
            let mut body = form_urlencoded::Serializer::new(String::new());
            for (name, value) in &action.form {
                body.append_pair(name, &value.template.fill(&context).map_err(explain)?);
            }
            to.to_mut()
                .set_header("Content-Type", "application/x-www-form-urlencoded");
            text = format!("{} {}", text.trim_end(), body.finish());
        }
        Ok((text, to))
    }

    fn request_once(
        &self,
        request: &Request,
        action: &RequestTemplate,
        version: &Json,
        connection: &mut dyn Connection,
        deadline: Instant,
        log: &mut Transcript,
    ) -> (Outcome, Option<Reply>) {
        log.line = action.text.line;
        let (text, to) = match self.render(request, action, version) {
            Ok(rendered) => rendered,
            Err(why) => return (log.unrendered(why), None),
        };
        let left = deadline.saturating_duration_since(Instant::now());
        let has_scan = request.f == SCAN
            || request
                .value
                .as_array()
                .into_iter()
                .flatten()
                .any(|step| step[0] == SCAN);
        let exchange = if has_scan {
            connection.exchange_rows(&to, &text, left)
        } else {
            connection.exchange(&to, &text, left)
        };
        log.is_invalid = connection.is_last_invalid();
        let mut exchange = recognize(action.response.as_ref(), exchange);
        log.raws.push(RawExchange {
            sent: with_headers(text, action, &to),
            got: exchange.clone(),
        });
        let f = request.f.as_str();
        let rules = Rules::of_operation(self.system_file, f, &request.key, Some(action));
        if request.delivery.aborts {
            return match rules.for_earlier_request().interpret(&exchange).outcome {
                Outcome::Ok(_) => (Outcome::Failed(ROLLED_BACK.to_owned()), None),
                other => (other, None),
            };
        }
        if let Exchange::Answered(reply) = &mut exchange {
            if f == "txn"
                && action.meaning.is_none()
                && let Err(why) = select_reads(&request.value, reply)
            {
                return (Outcome::Unreadable(why), None);
            }
            // The expression of a plain write is about the last command, even if that is `WAIT`.
            if let Some(count) = reply
                .waited
                .take()
                .filter(|_| !matches!(f, "read" | "members" | "txn" | "cas" | SCAN))
            {
                (reply.text, reply.json) = (count.to_string(), count);
            }
        }
        let outcome = self.interpret(rules, request, (action, Role::Last), &exchange, log);
        let Exchange::Answered(reply) = exchange else {
            return (outcome, None);
        };
        let outcome = match (outcome, f) {
            (Outcome::Ok(value), "read" | "members") => Outcome::Ok(normalize(value)),
            (Outcome::Ok(result), "txn") => complete_transaction(&request.value, normalize(result), &reply),
            (other, _) => other,
        };
        (without_padding(self.system_file, outcome, request), Some(reply))
    }

    /// The outcome of one request. Also records the form of its response.
    fn interpret(
        &self,
        rules: Rules<'_>,
        request: &Request,
        (action, role): (&RequestTemplate, Role),
        exchange: &Exchange,
        log: &mut Transcript,
    ) -> Outcome {
        log.details = None;
        let (mut variables, mut rules) = (variables_of(request), rules);
        if !self.system_file.clients.login.is_empty() {
            variables = Some(context! { ..variables.unwrap_or_else(|| context! {}), ..self.context.clone() });
        }
        rules.variables = variables.as_ref();
        let Exchange::Answered(reply) = exchange else {
            log.details =
                matches!(exchange, Exchange::NotDone(error) if is_over_quota(error)).then(|| Details {
                    is_throttled: true,
                    ..Details::default()
                });
            return rules.interpret(exchange).outcome;
        };
        // A login may return more tokens than it keeps, and an error quotes them.
        if request.f == LOGIN {
            for token in credentials_in(&reply.json)
                .into_iter()
                .filter(|token| token.len() >= 8)
            {
                self.secrets.receive(Source::Session, LOGIN, token);
            }
        }
        // The steps of a table have responses of many forms, which say nothing about each other.
        if self.system_file.is_table(&request.f) {
            log.details = Some(details_of(reply));
            return rules.interpret(exchange).outcome;
        }
        let messages = messages_of(if role == Role::Last { &request.f } else { "" }, reply);
        // A stream has the form of its last message.
        let last = messages.as_ref().and_then(|messages| messages.last().cloned());
        let decision = match messages {
            Some(messages) => interpret_stream(&rules, &request.f, messages),
            None => rules.interpret(exchange),
        };
        self.hide_kept(&request.f, action, reply, &decision.outcome);
        let is_absent = reply.kind == StatusKind::NotFound;
        let is_empty = match &decision.outcome {
            Outcome::Failed(why) => why == PRECONDITION && is_absent,
            Outcome::Ok(result) => {
                let is_initial = || is_nothing(result) || normalize(result.clone()) == 0;
                role == Role::Last && (is_absent || self.only_reads(request) && is_initial())
            }
            _ => false,
        };
        let reply = last.as_ref().unwrap_or(reply);
        let sample = Sample {
            rules,
            variant: request.delivery.variant,
            pattern: action.response.as_ref(),
            reply,
            decision: &decision,
            steps: &log.steps,
        };
        // An operation has one form. Those of `create` are counted by themselves, and show that its object existed.
        if role == Role::Earlier && request.f != CREATE && matches!(decision.outcome, Outcome::Ok(_)) {
            let outline = (request.f != LOGIN).then(|| self.forms.outline_step(&sample, self.secrets));
            log.steps.extend(outline.flatten());
            return decision.outcome;
        }
        let is_rejected = matches!(&decision.outcome, Outcome::Failed(_) | Outcome::Indeterminate(_))
            && ["fail", "ok", "error-field", "rejection-field"].contains(&decision.rule);
        let (form, new_form) = self.forms.record(&sample, self.secrets).unzip();
        log.details = Some(Details {
            form,
            new_form: new_form.flatten().map(Box::new),
            is_empty,
            is_declined: reply.kind == StatusKind::Rejected
                || reply.kind == StatusKind::NotFound && !matches!(decision.outcome, Outcome::Ok(_))
                || reply.status == 0 && reply.error.is_none() && is_rejected,
            ..details_of(reply)
        });
        decision.outcome
    }

    fn only_reads(&self, request: &Request) -> bool {
        match Purpose::of_operation(self.system_file, &request.f) {
            Purpose::Txn => request.value.as_array().into_iter().flatten().all(is_read),
            purpose => purpose.reads(),
        }
    }
}

/// Whether an error begins with the code of Redis for `maxmemory`, or with one of MySQL for a user's limit.
fn is_over_quota(error: &str) -> bool {
    matches!(error.split(' ').next(), Some("OOM" | "1203" | "1226"))
}

fn details_of(reply: &Reply) -> Details {
    Details {
        is_denied: reply.kind == StatusKind::Denied,
        is_throttled: reply.kind == StatusKind::Throttled
            || reply.error.as_deref().is_some_and(is_over_quota),
        lacks_status: reply.error.is_some() && matches!(reply.format, Format::Value | Format::Message),
        ..Details::default()
    }
}

/// Why the result of an operation is no evidence, from its requests and its last response.
fn ambiguity_of(
    f: &str,
    action: &RequestTemplate,
    is_empty: bool,
    last: Option<&RawExchange>,
) -> Option<Ambiguity> {
    let Exchange::Answered(reply) = &last?.got else {
        return None;
    };
    let ids = action
        .steps()
        .flat_map(|step| &step.headers)
        .filter(|(_, text)| text.template.uses(REQUEST_ID));
    let ids = Vec::from_iter(ids.map(|(name, text)| (name.to_lowercase(), text.template.source())));
    if ids.len() > BTreeSet::from_iter(&ids).len() {
        Some(Ambiguity::SharedRequestId)
    } else if is_empty
        && reply.error.is_some()
        && action.kept_earlier().any(|name| action.text.template.uses(name))
    {
        Some(Ambiguity::LaterStep)
    } else {
        // A consumer continues at its own offset.
        let is_page = !matches!(f, "poll" | "dequeue" | WATCH) && has_next_page(&reply.headers);
        is_page.then_some(Ambiguity::NextPage)
    }
}

/// Whether a failure is that of the whole operation. After any other, an earlier request may have had the effect.
fn covers_earlier_requests(why: &str) -> bool {
    [PRECONDITION, ROLLED_BACK].contains(&why) || is_compacted(why)
}

/// The arguments of a model's operation, the values that were kept, and the request's ID.
fn variables_of(request: &Request) -> Option<Value> {
    (request.args.is_some() || !request.object.is_null() || request.request_id.is_some()).then(|| {
        let all = request.args.iter().chain(request.object.as_object()).flatten();
        let all = all.map(|(name, value)| (name.as_str(), value)).chain(
            (request.args.is_some() || !request.object.is_null()).then_some((OBJECT, &request.object)),
        );
        let id = request.request_id.as_deref().map(|id| (REQUEST_ID, id.into()));
        Value::from_pairs(
            all.map(|(name, value)| (name, Value::from(Serde(value))))
                .chain(id),
        )
    })
}

fn without_padding(system_file: &SystemFile, outcome: Outcome, request: &Request) -> Outcome {
    let size = request.delivery.value_size;
    match outcome {
        Outcome::Ok(result) if size > 0 => {
            let may_be_bare = || sends_bare_value(system_file, &request.f);
            Outcome::Ok(padding::restore(&request.f, result, size, may_be_bare))
        }
        other => other,
    }
}

/// A request with the operation's own headers, for display.
fn with_headers(mut text: String, action: &RequestTemplate, to: &Destination) -> String {
    for (name, value) in action
        .headers
        .iter()
        .filter_map(|(name, _)| to.headers.get_key_value(name))
    {
        text += &format!(" [{name}: {value}]");
    }
    text
}

/// A transaction's steps with its reads. The result is the value of its only read, or a list with one value for each.
fn complete_transaction(steps: &Json, result: Json, reply: &Reply) -> Outcome {
    let reads = steps
        .as_array()
        .into_iter()
        .flatten()
        .filter(|step| is_read(step));
    let values = match (result, reads.count()) {
        (Json::Bool(false), _) => return Outcome::Indeterminate(reply.summary_line(MAX_QUOTED_CHARS)),
        (Json::Array(values), 0 | 2..) => values,
        (value @ Json::Object(_), _) | (value, 1) => vec![value],
        _ => Vec::new(),
    };
    with_reads(steps, values).map_or_else(Outcome::Unreadable, Outcome::Ok)
}

/// Keeps one SQL result for each read of a transaction. A query after `COMMIT` is not necessarily one of its reads.
fn select_reads(steps: &Json, reply: &mut Reply) -> Result<(), String> {
    let Some(mut rows) = reply.rows.take() else {
        return Ok(());
    };
    let reads = steps
        .as_array()
        .into_iter()
        .flatten()
        .filter(|step| is_read(step))
        .count();
    let returned = rows.values.len();
    if reads > 0 && reads != returned && reads != rows.before_commit {
        return Err(format!(
            "reads in the transaction: {reads}; statements that returned rows: {returned}"
        ));
    }
    rows.values.truncate(reads);
    let steps = steps
        .as_array()
        .into_iter()
        .flatten()
        .filter(|step| is_read(step));
    if steps.clone().any(|step| step[0] == SCAN) {
        // A plain read may select further columns.
        for (_, value) in steps
            .zip(&mut rows.values)
            .filter(|(step, value)| step[0] != SCAN && value[0].is_array())
        {
            *value = value[0][0].clone();
        }
    }
    reply.json = if reads == 1 {
        rows.values.remove(0)
    } else {
        rows.values.into()
    };
    reply.text.clear();
    Ok(())
}

/// The messages of a response that is a stream. A watch over HTTP may have one JSON document on each line.
fn messages_of(f: &str, reply: &Reply) -> Option<Vec<Reply>> {
    if let Some(messages) = &reply.messages {
        let message = |json: &Json| Reply {
            headers: reply.headers.clone(),
            ..grpc::message_reply(json.clone())
        };
        return Some(messages.iter().map(message).collect());
    }
    if f != WATCH || !reply.json.is_null() || reply.error.is_some() || matches!(reply.status, 0 | 204) {
        return None;
    }
    // Server-sent events have other fields besides their data.
    let is_field = |line: &str| {
        ["event:", "id:", "retry:", ":"]
            .iter()
            .any(|field| line.starts_with(field))
    };
    let lines = reply
        .text
        .lines()
        .filter(|line| !is_field(line))
        .map(|line| line.strip_prefix("data:").unwrap_or(line).trim());
    let message = |line: &str| Reply {
        headers: reply.headers.clone(),
        ..http::reply(reply.status as u16, line.to_owned())
    };
    Some(lines.filter(|line| !line.is_empty()).map(message).collect())
}

/// Whether the first lines of a stream say that its revision was compacted.
fn rejects_watch(rules: &Rules<'_>, text: &str) -> bool {
    let reply = http::reply(200, text.to_owned());
    let messages = messages_of(WATCH, &reply).unwrap_or_else(|| vec![reply]);
    matches!(interpret_stream(rules, WATCH, messages).outcome, Outcome::Failed(why) if is_compacted(&why))
}

/// Interprets each message, and joins the results. Only a watch keeps those before an error.
fn interpret_stream(rules: &Rules<'_>, f: &str, messages: Vec<Reply>) -> Decision {
    let (mut results, mut rule) = (Vec::new(), "empty");
    // A closing message has the default of the value's type. No workload writes 0, but a counter may be 0.
    let drops_zero = matches!(f, "members" | "dequeue" | "poll") || f == "read" && messages.len() > 1;
    for message in messages {
        let decision = rules.interpret(&Exchange::Answered(message));
        match decision.outcome {
            // A message of a scan may be one pair.
            Outcome::Ok(pair)
                if f == SCAN
                    && pair[0].is_string()
                    && !normalize(pair[0].clone()).is_i64()
                    && normalize(pair[1].clone()).is_i64() =>
            {
                results.push(pair)
            }
            Outcome::Ok(Json::Array(more)) => results.extend(more),
            Outcome::Ok(one) if one.is_null() || drops_zero && one == 0 => {}
            Outcome::Ok(one) if f != WATCH => results.extend(Some(one).filter(|one| *one != "")),
            _ if f == WATCH && results.iter().any(|one| !is_progress(one)) => break,
            _ => return decision,
        }
        rule = decision.rule;
    }
    let result = match f {
        "read" | "dequeue" if results.len() == 1 => results.remove(0),
        _ => results.into(),
    };
    Decision {
        outcome: Outcome::Ok(result),
        rule,
    }
}

#[cfg(test)]
mod tests;
