//! Queries to the nodes outside the history: whether they are listening, ready, or the leader.

use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use super::{ExternalCluster, LoopEvent};
use crate::system_file::driver::meaning::answer_context;
use crate::system_file::driver::message::{RawExchange, Request, Response};
use crate::system_file::protocol::{Exchange, Reply};
use crate::system_file::schema::{RequestTemplate, is_true, split_command, text_of, unprotect};
use crate::system_file::syntax::{ACCEPTS, ASK, is_http};
use perjury_engine::StartError;
use perjury_inject::host::command::{MOUNTS_OF, Output};

/// Query ids are above those of client attempts.
pub(super) const FIRST_QUERY_ID: u64 = 1 << 63;

/// Each program is queried by its own client, with a number above those of the runner's clients.
const FIRST_QUERY_CLIENT: usize = 1 << 20;

const FIRST_PROCEDURE_CLIENT: usize = 1 << 22;

/// The minimum timeout of a query command: some programs take a second just to start.
const PROGRAM_LIMIT: Duration = Duration::from_secs(10);

/// The purpose of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QueryPurpose {
    /// The caller blocks until the response arrives.
    Waited,
    /// Whether a program is the leader.
    Leader { index: usize },
    /// Whether a program is ready again after a heal.
    Ready { index: usize },
    /// Whether a restarted program is listening, which completes a heal.
    Listens { index: usize },
    /// A procedure's thread waits for the response.
    Procedure,
    /// The same for a check of a node's data. Its command sees the node's simulated disk, since locks work only within one mount.
    DataCheck,
}

impl QueryPurpose {
    fn has_thread(self) -> bool {
        matches!(self, Self::Procedure | Self::DataCheck)
    }
}

impl ExternalCluster {
    /// Sends a query and returns its id. The response arrives as [`LoopEvent::Answered`].
    pub(super) fn send_query(&mut self, index: usize, purpose: QueryPurpose, request: Request) -> u64 {
        let id = self.register_query(purpose);
        // A client handles one request at a time, and a fault's request may hang.
        let client = match purpose {
            _ if purpose.has_thread() => FIRST_PROCEDURE_CLIENT + self.procedures.free_client(id),
            _ => FIRST_QUERY_CLIENT + index,
        };
        let request = Request {
            id,
            client,
            setup: self.layout.from_setup.clone(),
            ..request
        };
        if let Err(error) = self.built_in_driver.send(&request) {
            self.answered_here(id, Exchange::NotDone(error.to_string()));
        }
        id
    }

    pub(super) fn register_query(&mut self, purpose: QueryPurpose) -> u64 {
        self.next_query += 1;
        let id = FIRST_QUERY_ID + self.next_query;
        self.open_queries.insert(id, purpose);
        id
    }

    fn answered_here(&self, id: u64, got: Exchange) {
        // The receiver lives as long as the cluster.
        let _ = self
            .event_sender
            .send(LoopEvent::Answered(to_response(id, String::new(), got)));
    }

    /// Queries whether a program's port accepts connections.
    pub(super) fn probe_port(&mut self, index: usize, port: &str, purpose: QueryPurpose) -> u64 {
        let address = self.programs.get(index).process.ports.get(port);
        let request = Request {
            f: ACCEPTS.to_owned(),
            key: address.map_or_else(String::new, |address| address.direct.to_string()),
            timeout_ms: 1_000,
            ..Request::default()
        };
        self.send_query(index, purpose, request)
    }

    /// Runs a rendered line of the system file for a program: an HTTP request or a command.
    pub(super) fn send_line(
        &mut self,
        index: usize,
        line: &str,
        limit: Duration,
        purpose: QueryPurpose,
    ) -> Result<u64, String> {
        let process = &self.programs.get(index).process;
        if is_http(line) {
            let port = self.system_file.groups[process.group].main_port();
            let address = port.and_then(|port| process.ports.get(port));
            let request = Request {
                f: ASK.to_owned(),
                node: address.map_or_else(String::new, |address| format!("http://{}", address.direct)),
                key: unprotect(line),
                timeout_ms: limit.as_millis() as u64,
                ..Request::default()
            };
            return Ok(self.send_query(index, purpose, request));
        }
        let least = if purpose.has_thread() {
            limit
        } else {
            PROGRAM_LIMIT
        };
        self.send_command_query(index, line, limit.max(least), purpose)
    }

    /// Runs a command on a program's node. Its exit code and output are the response.
    fn send_command_query(
        &mut self,
        index: usize,
        line: &str,
        limit: Duration,
        purpose: QueryPurpose,
    ) -> Result<u64, String> {
        let words = split_command(line)?;
        let id = self.register_query(purpose);
        let (sender, line) = (self.event_sender.clone(), unprotect(line));
        let on_exit = Box::new(
            move |Output {
                      code,
                      timed_out,
                      stdout: text,
                      stderr,
                  }| {
                let got = match code {
                    Some(code) => Exchange::Answered(Reply {
                        status: i64::from(code),
                        json: serde_json::from_str(&text).unwrap_or_default(),
                        error: (code != 0).then(|| stderr.trim().to_owned()),
                        text,
                        ..Reply::default()
                    }),
                    None if !timed_out => Exchange::Unknown("the command was killed".to_owned()),
                    None => Exchange::Unknown(format!(
                        "the command was still running after {} s",
                        limit.as_secs()
                    )),
                };
                // The receiver lives as long as the cluster.
                let _ = sender.send(LoopEvent::Answered(to_response(id, line, got)));
            },
        );
        let node = self.programs.get(index).process.node;
        let started = match self.net.remote_host(node) {
            Some(host) => host.run(&words, limit, on_exit),
            None => {
                let folder = &self.system_file.folder;
                let disk = self
                    .programs
                    .disk_owner(index)
                    .filter(|_| purpose == QueryPurpose::DataCheck);
                let spawn = &mut |mut command: std::process::Command| {
                    command.envs(disk.map(|id| (MOUNTS_OF, id.to_string())));
                    self.net.spawn(node, command)
                };
                self.commands
                    .start(&words, folder, limit, spawn, on_exit)
                    .map(|running| {
                        if purpose.has_thread() {
                            self.procedures.commands.insert(id, running);
                        }
                    })
            }
        };
        if let Err(error) = started {
            self.open_queries.remove(&id);
            return Err(format!("{}: {error}", words[0]));
        }
        Ok(id)
    }

    /// Renders a request template in a program's context, and runs it.
    pub(super) fn send_check(
        &mut self,
        index: usize,
        action: &RequestTemplate,
        limit: Duration,
        purpose: QueryPurpose,
    ) -> Result<u64, String> {
        let context = self.programs.get(index).context.clone();
        let line = action.text.template.fill(&context)?;
        self.send_line(index, line.trim(), limit, purpose)
    }

    /// Waits for the response to a query. Fails if a program exits unexpectedly meanwhile.
    pub(super) fn wait_for(&mut self, id: u64) -> Result<Response, StartError> {
        Ok(self.wait_at_most(id, Duration::MAX)?.unwrap_or_default())
    }

    /// The same, but returns `None` after the limit.
    pub(super) fn wait_at_most(&mut self, id: u64, limit: Duration) -> Result<Option<Response>, StartError> {
        let began = Instant::now();
        loop {
            match self.events.recv_timeout(limit.saturating_sub(began.elapsed())) {
                Ok(LoopEvent::Answered(response)) if response.id == id => {
                    self.open_queries.remove(&id);
                    return Ok(Some(response));
                }
                Err(RecvTimeoutError::Timeout) => {
                    self.open_queries.remove(&id);
                    return Ok(None);
                }
                Ok(LoopEvent::Answered(_)) => {}
                Ok(LoopEvent::Call(call)) => call(self),
                Ok(LoopEvent::Reported { index, start, report }) => {
                    if self.programs.is_current(index, start) && self.programs.get(index).is_damaged {
                        self.programs.kill(index);
                    } else if self.programs.is_current(index, start) {
                        let name = &self.programs.get(index).process.name;
                        let how = self.programs.describe_exit(index, &report);
                        return Err(StartError::new(format!("{name} failed: {how}")));
                    }
                }
                Ok(LoopEvent::Silent { what, why, .. }) => {
                    return Err(StartError::new(format!("{what}: {why}")));
                }
                Ok(LoopEvent::Interrupted) => return Err(StartError::new("interrupted".to_owned())),
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(StartError::new(
                        "lost contact with the nodes and the driver".to_owned(),
                    ));
                }
            }
        }
    }
}

fn to_response(id: u64, sent: String, got: Exchange) -> Response {
    Response {
        id,
        ok: true,
        raw: vec![RawExchange { sent, got }],
        ..Response::default()
    }
}

/// Checks a query's response with the action's expression, or else for an error. `Err` has the reason.
pub(super) fn is_affirmative(action: Option<&RequestTemplate>, response: &Response) -> Result<(), String> {
    match run_exchange(response) {
        Exchange::Answered(reply) => match action.and_then(|action| action.meaning.as_ref()) {
            Some(meaning) => match meaning.evaluate(&answer_context(reply)) {
                Ok(value) if is_true(&value) => Ok(()),
                Ok(value) => Err(format!("{} is {value}", meaning.source())),
                Err(why) => Err(why),
            },
            None => match &reply.error {
                None => Ok(()),
                Some(error) if error.is_empty() => Err(format!("exit code {}", reply.status)),
                Some(error) => Err(format!("{error} {}", reply.text.trim()).trim_end().to_owned()),
            },
        },
        Exchange::NotDone(why) | Exchange::Unknown(why) => Err(why.clone()),
    }
}

/// The first line of a node's response, or of the value of the action's expression.
pub(super) fn text_of_answer(action: &RequestTemplate, response: &Response) -> Result<String, String> {
    is_affirmative(None, response)?;
    let text = match (run_exchange(response), &action.meaning) {
        (Exchange::Answered(reply), Some(meaning)) => text_of(&meaning.evaluate(&answer_context(reply))?),
        (Exchange::Answered(reply), None) => reply.text.clone(),
        _ => String::new(),
    };
    let line = text.trim().lines().next();
    line.map(str::to_owned)
        .ok_or_else(|| "the result is empty".to_owned())
}

/// The raw result of an HTTP or command query.
pub(super) fn run_exchange(response: &Response) -> &Exchange {
    static NOTHING: Exchange = Exchange::Unknown(String::new());
    response.raw.last().map_or(&NOTHING, |raw| &raw.got)
}
