//! `setup` under `[node]` and `[client]`: each line runs once for the cluster, on a node that accepts it.

use std::time::{Duration, Instant};

use perjury_nemesis::Node;

use super::ExternalCluster;
use super::queries::{QueryPurpose, run_exchange};
use perjury_clients::meaning::answer_context;
use perjury_clients::message::{NO_LEADER, Request, Response, SETUP};
use perjury_clients::protocol::Exchange;
use perjury_engine::StartError;
use perjury_system_file::syntax::is_http;
use perjury_system_file::{LocatedTemplate, text_of};

/// How long only the first node is tried. It may just be slow to start, and files rely on it going first.
const HEAD_START: Duration = Duration::from_secs(3);

/// The timeout of a request, once the spare time is used up.
const REQUEST_LIMIT: Duration = Duration::from_secs(10);

/// The time that a `setup` may take.
///
/// A request that is given up and repeated could still reset the data during the test, so slow requests get spare time. It postpones
/// the deadline, so that a node that never responds does not take the turn of the others.
pub(super) struct SetupTime {
    pub deadline: Instant,
    spare: Duration,
}

impl SetupTime {
    pub fn new(deadline: Instant, spare: Duration) -> Self {
        SetupTime { deadline, spare }
    }

    /// Calls `send` with the timeout of a request.
    fn request<T>(&mut self, send: impl FnOnce(Duration) -> T) -> T {
        let began = Instant::now();
        let result = send(REQUEST_LIMIT + self.spare);
        let used = began.elapsed().saturating_sub(REQUEST_LIMIT).min(self.spare);
        self.spare -= used;
        self.deadline += used;
        result
    }
}

fn lines_of(script: &str) -> Vec<String> {
    let lines = script.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(str::to_owned).collect()
}

impl ExternalCluster {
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
                let result = match is_http(line) {
                    true => time.request(|limit| self.run_line_within(*index, line, "setup", limit)),
                    false => self.run_startup_line(*index, line, "setup"),
                };
                let why = match result? {
                    Ok(response) => {
                        self.take_setup_values(&response);
                        break;
                    }
                    Err(why) => why,
                };
                if current == 0 || reason.is_empty() {
                    reason = format!("could not be set up: {line}: {why}");
                }
                self.wait_on(*first, time.deadline, |_| reason.clone())?;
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
                Ok(lines) => match time.request(|limit| self.send_setup(to, leader, &lines[done], limit))? {
                    None => {
                        done += 1;
                        continue;
                    }
                    Some(why) => format!("{}: {why}", lines[done]),
                },
                Err(_) if self.system_file.clients.uses_leader && leader.is_none() => NO_LEADER.to_owned(),
                Err(why) if node == Node(1) => return Err(StartError::new(why)),
                Err(_) => String::new(),
            };
            reasons[usize::from(node.0) - 1] = why;
            self.wait_on(0, time.deadline, |_| {
                format!("could not be set up: {}", by_node(&reasons))
            })?;
            node = Node(node.0 % self.layout.nodes + 1);
        }
        Ok(())
    }

    /// Sends one line, and returns the error if it did not succeed.
    fn send_setup(
        &mut self,
        node: Node,
        leader: Option<Node>,
        line: &str,
        limit: Duration,
    ) -> Result<Option<String>, StartError> {
        let request = Request {
            node: node.to_string(),
            leader: leader.map(|leader| leader.to_string()),
            f: SETUP.to_owned(),
            key: line.to_owned(),
            timeout_ms: limit.as_millis() as u64,
            ..Request::default()
        };
        let id = self.querier().send_query(0, QueryPurpose::Waited, request);
        let response = self.wait_for(id)?;
        if response.ok {
            self.take_setup_values(&response);
        }
        Ok((!response.ok).then(|| response.fail.unwrap_or_default()))
    }

    /// Gives each entry of `from_setup` the first value that its expression finds.
    fn take_setup_values(&mut self, response: &Response) {
        let Exchange::Answered(reply) = run_exchange(response) else {
            return;
        };
        for (index, value) in self.system_file.clients.from_setup.iter().enumerate() {
            // An expression may fail on the response to another line.
            let found = value
                .expression
                .evaluate(&answer_context(reply))
                .unwrap_or_default();
            let text = text_of(&found).trim().to_owned();
            if !text.is_empty() && !self.layout.from_setup.contains_key(&value.name) {
                self.secrets.add_from_setup(index, &text);
                self.layout.from_setup.insert(value.name.clone(), text);
            }
        }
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
