//! Queries to the nodes outside the history: whether they are listening, ready, or the leader.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::time::Duration;

use perjury_inject::host::command::{Commands, Output, Running};
use perjury_inject::host::launch::Launch;
use perjury_inject::host::output::MAX_BYTES;
use perjury_inject::host::processes;
use perjury_inject::net::Net;
use perjury_runner::HarnessErrorKind;
use perjury_runtime::mpsc::Sender;

use super::LoopEvent;
use super::addresses::OwnAddresses;
use super::programs::Programs;
use crate::driver::Driver;
use crate::layout::Layout;
use perjury_clients::meaning::{Purpose, Rules};
use perjury_clients::message::{LEADER, Request, Response};
use perjury_clients::protocol::secrets::Secrets;
use perjury_clients::protocol::{Exchange, Format, Reply};
use perjury_system_file::syntax::{ACCEPTS, ASK, Line, READ_ALL};
use perjury_system_file::{RequestTemplate, SystemFile, split_command, unprotect};
use serde_json::Value as Json;

/// Query ids are above those of client attempts. Drivers see them too, and may parse them as floats.
pub(super) const FIRST_QUERY_ID: u64 = 1 << 52;

/// Each program is queried by its own client, with a number above those of the runner's clients.
const FIRST_QUERY_CLIENT: usize = 1 << 20;

const FIRST_PROCEDURE_CLIENT: usize = 1 << 22;

/// The minimum timeout of a query command: some programs take a second just to start.
const PROGRAM_LIMIT: Duration = Duration::from_secs(10);

/// The result of a command that died with its simulated disk.
pub(super) const KILLED_WITH_DISK: &str = "the command was killed, because its node stopped or started";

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
    /// The request of `renew_login`.
    Login,
    /// A procedure's thread waits for the response.
    Procedure,
    /// The same for a check of a node's data.
    DataCheck,
}

impl QueryPurpose {
    fn has_thread(self) -> bool {
        matches!(self, Self::Procedure | Self::DataCheck)
    }
}

/// The queries that await a response. Dropping it kills their commands.
#[derive(Debug, Default)]
pub(super) struct Queries {
    open: HashMap<u64, QueryPurpose>,
    sent: u64,
    /// By query, the thread that waits for its response.
    waiting: BTreeMap<u64, Sender<Response>>,
    /// The clients of the built-in driver that such threads use, each with its query.
    clients: BTreeMap<usize, u64>,
    /// The local commands that such threads wait for, by query.
    running: BTreeMap<u64, Running>,
    commands: Commands,
    /// By query, the supervisor and the program of each command of a recording that is not a check.
    supervisors: BTreeMap<u64, (u32, String)>,
}

impl Queries {
    /// `program` supervises the commands.
    pub fn new(program: Option<PathBuf>) -> Self {
        Queries {
            commands: Commands::new(program),
            ..Queries::default()
        }
    }

    /// The program of such a command that has ended, but left a process running.
    pub fn daemon(&self) -> Option<&str> {
        let parents = processes::read_parents().ok()?;
        let mut ended = self
            .supervisors
            .iter()
            .filter(|(id, _)| !self.open.contains_key(id));
        let has_child = |supervisor| parents.values().any(|parent| parent == supervisor);
        ended.find_map(|(_, (supervisor, program))| has_child(supervisor).then_some(&**program))
    }

    /// How many there have been.
    pub fn sent(&self) -> u64 {
        self.sent
    }

    /// Returns the id of a new query.
    pub fn register(&mut self, purpose: QueryPurpose) -> u64 {
        self.sent += 1;
        let id = FIRST_QUERY_ID + self.sent;
        self.open.insert(id, purpose);
        id
    }

    pub fn is_open(&self, purpose: QueryPurpose) -> bool {
        self.open.values().any(|open| *open == purpose)
    }

    /// Returns its purpose, if it was open. A later response is ignored.
    pub fn close(&mut self, id: u64) -> Option<QueryPurpose> {
        self.open.remove(&id)
    }

    pub fn close_all(&mut self, which: impl Fn(QueryPurpose) -> bool) {
        self.open.retain(|_, purpose| !which(*purpose));
    }

    /// Makes [`Queries::deliver`] pass a query's response to a thread.
    pub fn forward(&mut self, id: u64, to: Sender<Response>) {
        self.waiting.insert(id, to);
    }

    pub fn deliver(&mut self, response: Response) {
        self.clients.retain(|_, query| *query != response.id);
        self.running.remove(&response.id);
        if let Some(waiting) = self.waiting.remove(&response.id) {
            // Its thread waits for nothing else.
            let _ = waiting.send(response);
        }
    }

    /// Kills a query's command, whose end is then delivered, or stops waiting for its request.
    pub fn abandon(&mut self, id: u64) {
        if let Some(command) = self.running.get(&id) {
            command.kill();
        } else if let Some(waiting) = self.waiting.remove(&id) {
            let _ = waiting.send(Response {
                fail: Some("interrupted".to_owned()),
                ..Response::default()
            });
        }
    }

    /// Reserves a client for a query until its response is delivered.
    fn free_client(&mut self, id: u64) -> usize {
        let client = (0..)
            .find(|client| !self.clients.contains_key(client))
            .unwrap_or_default();
        self.clients.insert(client, id);
        client
    }
}

/// The parts of the cluster that sending a query needs.
pub(super) struct Querier<'a> {
    pub queries: &'a mut Queries,
    pub driver: &'a mut Driver,
    pub user_driver: Option<&'a mut Driver>,
    pub own_addresses: &'a mut OwnAddresses,
    pub net: &'a mut dyn Net,
    pub event_sender: &'a Sender<LoopEvent>,
    pub system_file: &'a SystemFile,
    pub layout: &'a Layout,
    pub programs: &'a Programs,
    pub secrets: &'a Secrets,
}

impl Querier<'_> {
    /// Sends a query and returns its id. The response arrives as [`LoopEvent::Answered`].
    pub fn send_query(&mut self, index: usize, purpose: QueryPurpose, request: Request) -> u64 {
        let id = self.queries.register(purpose);
        // A client handles one request at a time, and a fault's request may hang.
        let client = match purpose {
            QueryPurpose::Login => FIRST_QUERY_CLIENT - 1,
            _ if purpose.has_thread() => FIRST_PROCEDURE_CLIENT + self.queries.free_client(id),
            _ => FIRST_QUERY_CLIENT + index,
        };
        let request = Request {
            id,
            client,
            setup: self.layout.from_setup.clone(),
            ..request
        };
        if let Err(why) = self.own_addresses.check() {
            self.answered_here(id, Exchange::NotDone(why));
            return id;
        }
        let sent = match &mut self.user_driver {
            Some(driver) if request.f == LEADER => driver.send(&request),
            _ => self.driver.send(&request),
        };
        if let Err(error) = sent {
            self.answered_here(id, Exchange::NotDone(error.to_string()));
        }
        id
    }

    fn answered_here(&self, id: u64, got: Exchange) {
        // The receiver lives as long as the cluster.
        let _ = self
            .event_sender
            .send(LoopEvent::Answered(to_response(id, String::new(), got)));
    }

    /// Queries whether a program's port accepts connections.
    pub fn probe_port(&mut self, index: usize, port: &str, purpose: QueryPurpose) -> u64 {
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
    pub fn send_line(
        &mut self,
        index: usize,
        line: &str,
        limit: Duration,
        purpose: QueryPurpose,
    ) -> Result<u64, String> {
        self.send_line_or_check(index, line, limit, purpose, purpose == QueryPurpose::DataCheck)
    }

    /// A check does not change the node's data.
    fn send_line_or_check(
        &mut self,
        index: usize,
        line: &str,
        limit: Duration,
        purpose: QueryPurpose,
        is_check: bool,
    ) -> Result<u64, String> {
        let process = &self.programs.get(index).process;
        if Line::parse(line).is_http() {
            let port = self.system_file.groups[process.group].main_port();
            let file = self.system_file;
            let is_tls = file.clients.insecure
                && file.client_scheme().as_deref() == Some("https")
                && file
                    .clients
                    .url
                    .as_ref()
                    .zip(port)
                    .is_some_and(|(url, port)| url.template.uses(port));
            let scheme = if is_tls { "https" } else { "http" };
            let address = port.and_then(|port| process.ports.get(port));
            let request = Request {
                f: ASK.to_owned(),
                node: address.map_or_else(
                    || file.service_url().unwrap_or_default(),
                    |address| format!("{scheme}://{}", address.direct),
                ),
                key: self.layout.without_relays(process.node, unprotect(line)),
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
        self.send_command_query(index, line, limit.max(least), purpose, is_check)
    }

    /// Runs a command on a program's node. Its exit code and output are the response.
    fn send_command_query(
        &mut self,
        index: usize,
        line: &str,
        limit: Duration,
        purpose: QueryPurpose,
        is_check: bool,
    ) -> Result<u64, String> {
        let command = split_command(line)?;
        let launch = Launch {
            disk: self
                .programs
                .choose_disk(self.system_file, index, &command, is_check),
            ..self.programs.get(index).launch.clone()
        };
        let words = [launch.to_words(), command.clone()].concat();
        let writer = launch.disk.filter(|disk| disk.has_path && !is_check);
        let record_result = writer.map(|disk| self.programs.disk_log.watch_command(disk));
        let id = self.queries.register(purpose);
        let (sender, line) = (self.event_sender.clone(), unprotect(line));
        let name = self.secrets.redact(&command[0]);
        let on_exit = Box::new(move |output: Output| {
            record_result.inspect(|record| record(&output));
            if output.is_too_long {
                let _ = sender.send(LoopEvent::Silent {
                    what: "a command",
                    kind: HarnessErrorKind::OverLimit,
                    why: format!("{name} wrote more than the limit of {} MiB", MAX_BYTES >> 20),
                });
            }
            let Output {
                code,
                timed_out,
                interrupted,
                stdout: text,
                stderr,
                ..
            } = output;
            let got = match code {
                Some(code) => Exchange::Answered(Reply {
                    status: i64::from(code),
                    json: serde_json::from_str(&text).unwrap_or_default(),
                    error: (code != 0).then(|| stderr.trim().to_owned()),
                    text,
                    format: Format::Output,
                    ..Reply::default()
                }),
                None if interrupted => Exchange::Unknown(KILLED_WITH_DISK.to_owned()),
                None if !timed_out => Exchange::Unknown("the command was killed".to_owned()),
                None => Exchange::Unknown(format!(
                    "the command was still running after {} s",
                    limit.as_secs()
                )),
            };
            // The receiver lives as long as the cluster.
            let _ = sender.send(LoopEvent::Answered(to_response(id, line, got)));
        });
        let node = self.programs.get(index).process.node;
        let started = match self.net.remote_host(node) {
            Some(host) => host.run(&words, limit, on_exit),
            None => {
                let folder = &self.system_file.folder;
                let is_watched = !is_check && self.programs.instrumentation.recording.is_some();
                let spawn = &mut |supervisor| {
                    let child = self.net.spawn(node, supervisor)?;
                    self.queries
                        .supervisors
                        .extend(is_watched.then(|| (id, (child.id(), command[0].clone()))));
                    Ok(child)
                };
                self.queries
                    .commands
                    .start(&words, folder, limit, spawn, on_exit)
                    .map(|running| {
                        if purpose.has_thread() {
                            self.queries.running.insert(id, running);
                        }
                    })
            }
        };
        if let Err(error) = started {
            self.queries.close(id);
            return Err(format!("{}: {error}", command[0]));
        }
        Ok(id)
    }

    /// Renders a request template in a program's context, and runs it.
    pub fn send_check(
        &mut self,
        index: usize,
        action: &RequestTemplate,
        limit: Duration,
        purpose: QueryPurpose,
    ) -> Result<u64, String> {
        let context = self.programs.get(index).context.clone();
        let line = action.text.template.fill(&context)?;
        let node = self.programs.get(index).process.node;
        let mut request = Request {
            node: node.to_string(),
            timeout_ms: limit.as_millis() as u64,
            ..Request::default()
        };
        match (Line::parse(&line), &self.system_file.clients.url) {
            _ if action.is_for_driver() => request.f = LEADER.to_owned(),
            (Line::Client(statement), Some(url)) => {
                // It goes to the node itself, even if clients go to the leader or through the relay.
                let context = self.layout.client_context(self.system_file, node, Some(node));
                request.value = self.system_file.render(url, &context)?.trim().into();
                request.leader = Some(node.to_string());
                (request.f, request.key) = (READ_ALL.to_owned(), unprotect(statement));
            }
            _ => return self.send_line_or_check(index, line.trim(), limit, purpose, true),
        }
        Ok(self.send_query(index, purpose, request))
    }
}

fn to_response(id: u64, sent: String, got: Exchange) -> Response {
    Response {
        id,
        ..Response::of_exchange(sent, got)
    }
}

/// The result of `ready`, `leader` or `version`, or why there is none.
pub(super) fn result_of(
    purpose: Purpose,
    query: &RequestTemplate,
    response: &Response,
) -> Result<Json, String> {
    let rules = Rules::of_query(purpose, query.meaning.as_ref());
    rules.interpret(&response.exchange()).outcome.into_result()
}
