//! `setup` under `[node]` and `[client]`: each line runs once for the cluster, on a node that accepts it.

use std::time::Duration;

use perjury_nemesis::Node;
use perjury_runtime::Instant;

use super::ExternalCluster;
use super::mistakes::Mistakes;
use super::queries::QueryPurpose;
use perjury_clients::meaning::{Outcome, Purpose, Rules, answer_context};
use perjury_clients::message::{Mistake, NO_LEADER, Request, Response, SETUP};
use perjury_clients::protocol::{Exchange, Format, StatusKind, abbreviate};
use perjury_engine::StartError;
use perjury_system_file::syntax::Line;
use perjury_system_file::{DEFAULT_START_TIMEOUT, LocatedTemplate, text_of};

/// How long only the first node is tried. It may just be slow to start, and files rely on it going first.
const HEAD_START: Duration = Duration::from_secs(3);

/// The timeout of a request, once the spare time is used up.
pub(super) const REQUEST_LIMIT: Duration = Duration::from_secs(10);

/// An error that takes this long may be the server's own timeout.
const SLOW_ERROR: Duration = Duration::from_secs(2);

/// An error that comes sooner is no timeout.
const PROMPT_ERROR: Duration = Duration::from_millis(400);

/// How long a request may take effect after any other error that is no rejection.
const SETTLING_TIME: Duration = Duration::from_secs(5);

const MAX_QUOTED_CHARS: usize = 160;

/// The time that a `setup` may take.
///
/// A request that is given up and repeated could still reset the data during the test, so slow requests get spare time. It postpones
/// the deadline, so that a node that never responds does not take the turn of the others.
pub(super) struct SetupTime {
    pub deadline: Instant,
    spare: Duration,
    /// Until when an attempt that seemed to fail may still take effect.
    unsettled_until: Option<Instant>,
    mistakes: Mistakes,
    has_cookies: bool,
}

impl SetupTime {
    pub fn new(deadline: Instant, spare: Duration) -> Self {
        SetupTime {
            deadline,
            spare,
            unsettled_until: None,
            mistakes: Mistakes::default(),
            has_cookies: false,
        }
    }
}

/// How long a request with an indeterminate outcome may still take effect. `limit` is the most that is assumed.
fn time_to_settle(exchange: &Exchange, took: Duration, limit: Duration) -> Option<Duration> {
    let (brief, is_prompt) = (Some(SETTLING_TIME.min(limit)), took < PROMPT_ERROR);
    match exchange {
        Exchange::Answered(reply) if reply.format == Format::Output => brief.filter(|_| !is_prompt),
        _ if took >= SLOW_ERROR => Some(limit),
        Exchange::Answered(reply) if reply.kind == StatusKind::Pending => Some(limit),
        Exchange::Answered(reply) if is_prompt && (reply.status < 500 || reply.status == 503) => None,
        _ => brief,
    }
}

fn lines_of(script: &str) -> Vec<String> {
    let lines = script.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(str::to_owned).collect()
}

impl ExternalCluster {
    /// Sends one line, for which `send` gets the timeout. After a success, waits until no earlier attempt can take effect.
    fn attempt_setup(
        &mut self,
        time: &mut SetupTime,
        (setup, is_client): (&LocatedTemplate, bool),
        send: impl FnOnce(&mut Self, Duration) -> Result<Response, StartError>,
    ) -> Result<Result<(), String>, StartError> {
        // A command may connect to the nodes too.
        self.drivers.own_addresses.check().map_err(StartError::new)?;
        let began = Instant::now();
        let response = send(self, REQUEST_LIMIT + time.spare)?;
        let used = began.elapsed().saturating_sub(REQUEST_LIMIT).min(time.spare);
        (time.spare, time.deadline) = (time.spare - used, time.deadline + used);
        let exchange = response.exchange();
        let outcome = Rules::of_line(&self.system_file, Purpose::Setup, is_client)
            .interpret(&exchange)
            .outcome;
        if matches!(outcome, Outcome::Indeterminate(_)) {
            let limit = self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT);
            let wait = time_to_settle(&exchange, began.elapsed(), limit);
            time.unsettled_until = time.unsettled_until.max(wait.map(|wait| Instant::now() + wait));
        }
        let is_invalid = response
            .details
            .as_ref()
            .is_some_and(|details| details.mistake.is_some());
        let sent = response
            .raw
            .last()
            .map(|raw| abbreviate(&raw.sent, MAX_QUOTED_CHARS))
            .unwrap_or_default();
        let mistake = match &outcome {
            Outcome::Failed(why) if is_invalid => Some((None, format!("cannot be sent: {why}"))),
            Outcome::Indeterminate(why) => exchange
                .client_error()
                .map(|status| (Some(status), format!("keeps failing: {why}"))),
            _ => None,
        };
        let mistake = mistake.map(|(status, what)| Mistake {
            line: setup.line,
            status,
            message: format!("`setup` {what}\nrequest: {sent}"),
        });
        let reaction = time.mistakes.add(&self.system_file, mistake);
        self.react(reaction).map_err(StartError::new)?;
        if let Err(why) = outcome.into_result() {
            return Ok(Err(why));
        }
        let clients = &self.system_file.clients;
        let is_unused = clients.login.is_empty() && clients.from_setup.is_empty() && !clients.has_driver();
        let has_cookies = response.reply().is_some_and(|reply| !reply.cookies.is_empty());
        if is_unused && has_cookies && !std::mem::replace(&mut time.has_cookies, true) {
            self.progress.note(format_args!(
                "clients do not get the cookies of `setup`; if they need them, move the request to `login`"
            ));
        }
        self.take_setup_values(&response, false);
        if let Some(wait) = time
            .unsettled_until
            .take()
            .and_then(|until| until.checked_duration_since(Instant::now()))
        {
            self.progress.note(format_args!(
                "waiting: {} s, because an attempt at `setup` that seemed to fail may still take effect",
                wait.as_secs() + 1
            ));
            // No query has this id.
            self.wait_at_most(0, wait)?;
            time.deadline += wait;
        }
        Ok(Ok(()))
    }

    /// Runs the `setup` of a kind of process.
    pub(super) fn set_up_nodes(
        &mut self,
        setup: &LocatedTemplate,
        indexes: &[usize],
        time: &mut SetupTime,
    ) -> Result<(), StartError> {
        let Some(first) = indexes.first() else {
            return Ok(());
        };
        let script = lines_of(&self.fill_text(*first, setup)?);
        let mut scripts = vec![(*first, script.clone())];
        // `others` differs between nodes, so a script that uses it cannot switch nodes halfway through.
        if !setup.template.uses("others") {
            for index in &indexes[1..] {
                let lines = self.fill_text(*index, setup).map(|text| lines_of(&text));
                scripts.extend(
                    lines
                        .ok()
                        .filter(|lines| lines.len() == script.len())
                        .map(|lines| (*index, lines)),
                );
            }
        }
        let mut current = 0;
        for position in 0..script.len() {
            let began = Instant::now();
            let mut reason = String::new();
            loop {
                let (index, lines) = &scripts[current];
                let line = &lines[position];
                let command_limit = self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT);
                let send = |cluster: &mut Self, limit| {
                    let limit = if Line::parse(line).is_http() {
                        limit
                    } else {
                        command_limit
                    };
                    cluster.send_startup_line(*index, line, "setup", limit)
                };
                let Err(why) = self.attempt_setup(time, (setup, false), send)? else {
                    break;
                };
                if current == 0 || reason.is_empty() {
                    reason = format!("could not be set up: {line}: {why}");
                }
                self.wait_unless_rejected(*first, time.deadline, &time.mistakes, |_| reason.clone())?;
                if began.elapsed() >= HEAD_START {
                    current = (current + 1) % scripts.len();
                }
            }
        }
        Ok(())
    }

    /// Runs the clients' `setup` through their protocol.
    pub(super) fn set_up_clients(&mut self, mut time: SetupTime) -> Result<(), StartError> {
        let Some(setup) = self.system_file.clients.setup.clone() else {
            return Ok(());
        };
        let (mut node, mut done) = (Node(1), 0);
        let mut reasons = vec![String::new(); usize::from(self.layout.nodes)];
        // The first node that can render the script decides how many lines it has.
        let mut length = None;
        while length != Some(done) {
            if self.system_file.clients.uses_leader {
                self.query_leader()?;
            }
            let leader = self.known_leader();
            // A store may have a port of the same name as the service's.
            let to = if self.system_file.has_stores() {
                self.layout.client_node(&self.system_file, node)
            } else {
                node
            };
            let context = self.layout.client_context(&self.system_file, to, leader);
            let why = match self
                .system_file
                .render(&setup, &context)
                .map(|text| lines_of(&text))
            {
                Ok(lines) if *length.get_or_insert(lines.len()) != lines.len() => String::new(),
                Ok(lines) if lines.is_empty() => break,
                Ok(lines) => {
                    let send = |cluster: &mut Self, limit| {
                        let request = cluster.client_line(to, &lines[done], limit);
                        let id = cluster.querier().send_query(0, QueryPurpose::Waited, request);
                        cluster.wait_for(id)
                    };
                    let Err(why) = self.attempt_setup(&mut time, (&setup, true), send)? else {
                        done += 1;
                        continue;
                    };
                    format!("{}: {why}", lines[done])
                }
                Err(_) if self.system_file.clients.uses_leader && leader.is_none() => NO_LEADER.to_owned(),
                Err(why) if node == Node(1) => return Err(StartError::new(why)),
                Err(_) => String::new(),
            };
            reasons[usize::from(node.0) - 1] = why;
            self.wait_unless_rejected(0, time.deadline, &time.mistakes, |_| {
                format!("could not be set up: {}", by_node(&reasons))
            })?;
            node = Node(node.0 % self.layout.nodes + 1);
        }
        Ok(())
    }

    /// The request for a line in the clients' protocol.
    pub(super) fn client_line(&self, node: Node, line: &str, limit: Duration) -> Request {
        Request {
            node: node.to_string(),
            leader: self.known_leader().map(|leader| leader.to_string()),
            f: SETUP.to_owned(),
            key: line.to_owned(),
            timeout_ms: limit.as_millis() as u64,
            ..Request::default()
        }
    }

    /// Gives each entry of `from_setup` the first value that its expression finds, or a new one. Returns whether any got one.
    pub(super) fn take_setup_values(&mut self, response: &Response, replaces: bool) -> bool {
        let Some(reply) = response.reply() else {
            return false;
        };
        let (mut has_found, known) = (false, self.layout.from_setup.clone());
        for (index, value) in self.system_file.clients.from_setup.iter().enumerate() {
            // An expression may fail on the response to another line.
            let found = value
                .expression
                .evaluate(&answer_context(reply))
                .unwrap_or_default();
            let text = text_of(&found).trim().to_owned();
            if !text.is_empty()
                && (replaces && self.system_file.clients.renews(&value.name)
                    || !known.contains_key(&value.name)
                    || !replaces
                        && value
                            .follows
                            .as_ref()
                            .is_some_and(|other| known.get(other) == known.get(&value.name)))
            {
                has_found = true;
                self.secrets.add_from_setup(index, &text);
                self.layout.from_setup.insert(value.name.clone(), text);
            }
        }
        has_found
    }

    pub(super) fn require_setup_values(&self) -> Result<(), StartError> {
        let mut values = self.system_file.clients.from_setup.iter();
        let Some(missing) = values.find(|value| !self.layout.from_setup.contains_key(&value.name)) else {
            return Ok(());
        };
        let (name, expression) = (&missing.name, missing.expression.source());
        Err(self.error_at(
            missing.line,
            &format!("`{name}` has no value: {expression} found nothing in the responses to `setup`"),
        ))
    }
}

/// The first node's error, and those of the other nodes where they differ: a standby's error hides the primary's.
fn by_node(reasons: &[String]) -> String {
    let mut text = reasons[0].clone();
    for (position, reason) in reasons.iter().enumerate() {
        if !reason.is_empty() && !reasons[..position].contains(reason) && position > 0 {
            text += &format!("; on n{}: {reason}", position + 1);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use perjury_clients::protocol::{Reply, http};

    use super::*;

    #[test]
    fn only_a_prompt_rejection_needs_no_time_to_settle() {
        use Format::{Document, Output};
        for (format, status, took_ms, seconds) in [
            (Document, 503, 10, 0),
            (Document, 500, 10, 5),
            (Document, 504, 10, 30),
            (Document, 503, 1_000, 5),
            (Document, 200, 3_000, 30),
            (Output, 1, 10, 0),
            (Output, 1, 3_000, 5),
        ] {
            let exchange = Exchange::Answered(Reply {
                format,
                ..http::reply(status, String::new())
            });
            let wait = time_to_settle(&exchange, Duration::from_millis(took_ms), Duration::from_secs(30));
            assert_eq!(
                wait.unwrap_or_default().as_secs(),
                seconds,
                "{status} after {took_ms} ms"
            );
        }
    }
}
