//! A node of the store: its HTTP interface, its habits on the wire, and the bugs that concern the process.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use perjury_runtime::Instant;
use perjury_runtime::thread::{self, sleep};
use regex::Regex;
use serde_json::{Value, json};

use crate::conformance::breakage::Symptom;
use crate::conformance::case::{Bug, Case, Workload};
use crate::conformance::election::{Election, Role};
use crate::conformance::habit::Habit;
use crate::conformance::known::Failures;
use crate::conformance::load::{self, Load};
use crate::conformance::login::Sessions;
use crate::conformance::os::{self, Port, Stream, random};
use crate::conformance::replica::Replica;
use crate::conformance::request::{RESTART, Reply, Request, Versions};
use crate::conformance::truth::{self, Record, Witness};

const START_DELAY: Duration = Duration::from_millis(600);
const CATCH_UP_TIME: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A habit that returns errors does so for one response in this many.
const ERROR_PERIOD: u64 = 20;

const QUOTA_TIME: Duration = Duration::from_secs(2);
const PAGE_LENGTH: usize = 4;

const LARGE_REQUEST_BYTES: usize = 1024;

/// The digits by which the keys of a run at a running service differ from those of another.
static RUN_ID: LazyLock<Regex> = LazyLock::new(|| Regex::new("[0-9]{9}").expect("a valid pattern"));

/// A shared file with a byte for each restart.
const RESTARTS: &str = "restarts";

struct Node {
    case: Case,
    index: usize,
    peers: Vec<String>,
    /// This file exists once the leader has moved.
    moved: PathBuf,
    election: Option<Election>,
    failures: Option<Mutex<Failures>>,
    shared: PathBuf,
    /// Whether a client has closed a connection that it used for the workload.
    has_closed_session: AtomicBool,
    started: Instant,
    is_restarted: bool,
    /// The maintenance modes that own faults have entered.
    modes: Mutex<BTreeSet<String>>,
    replica: Mutex<Replica>,
}

/// Runs a node until it is killed.
pub fn main(case: Case, arguments: &[String]) -> io::Result<()> {
    let [folder, name, listen, data, shared, peers] = arguments else {
        return Err(io::Error::other("expected FOLDER NAME LISTEN DATA SHARED PEERS"));
    };
    let folder = Path::new(folder);
    // Each role counts its nodes from 1, and the storage node comes first.
    let number = name.trim_start_matches(char::is_alphabetic).parse::<usize>();
    let index = number.map_err(io::Error::other)? + usize::from(name.starts_with("gateway"));
    truth::record(folder, &Record::Started { node: index });
    let mut replica = Replica::open(&case, index, folder, Path::new(shared))?;
    let marker = Path::new(data).join("listened");
    let is_restarted = marker.exists();
    if is_restarted {
        File::options()
            .create(true)
            .append(true)
            .open(Path::new(shared).join(RESTARTS))?
            .write_all(b".")?;
        replica.execute(Request {
            f: RESTART.to_owned(),
            ..Request::default()
        })?;
        if case
            .bug
            .is_some_and(|bug| bug.breaks_one_node() || bug.is_silent() || bug == Bug::HungFollower)
        {
            truth::record(folder, &Record::Triggered);
            truth::record(folder, &Record::Witness(Witness::BrokenNode));
        }
        if case.is(Bug::CannotRestart) {
            return Err(io::Error::other("the log has a half-written record"));
        }
        if case.is(Bug::NeverListensAgain) {
            sleep(Duration::from_secs(3_600));
        }
    }
    if case.has(Habit::SlowStart) {
        sleep(START_DELAY);
    }
    let listener = Port::bind(listen)?;
    std::fs::write(marker, "")?;
    let moved = Path::new(shared).join("moved");
    if is_restarted && case.has(Habit::LeaderMoves) {
        std::fs::write(&moved, "")?;
    }
    let node = Arc::new(Node {
        election: case
            .has(Habit::Elections)
            .then(|| Election::new(&case, index, folder)),
        failures: Failures::start(&case, index, folder).map(Mutex::new),
        case,
        index,
        peers: peers.split(',').map(str::to_owned).collect(),
        moved,
        shared: shared.into(),
        has_closed_session: false.into(),
        started: Instant::now(),
        is_restarted,
        modes: Mutex::default(),
        replica: Mutex::new(replica),
    });
    for peer in (1..=node.peers.len()).filter(|peer| *peer != index && node.election.is_some()) {
        let node = Arc::clone(&node);
        thread::spawn(move || {
            node.election
                .iter()
                .for_each(|it| it.watch(peer, &node.peers[peer - 1]))
        });
    }
    listener.serve(move |stream| {
        let (mut reader, mut operations) = (BufReader::new(&stream), 0);
        while node.serve(&mut reader, &mut operations).is_some() {}
        node.has_closed_session
            .fetch_or(operations > 0, Ordering::Relaxed);
    })
}

/// The parts of an HTTP request that the stores use.
pub struct Message {
    pub path: String,
    pub body: String,
    pub authorization: String,
}

pub fn read_request(reader: &mut impl BufRead) -> Option<Message> {
    let mut lines = reader.by_ref().lines();
    let path = lines.next()?.ok()?.split(' ').nth(1)?.to_owned();
    let (mut length, mut authorization) = (0, String::new());
    while let Some((name, value)) = lines.next()?.ok()?.split_once(": ") {
        if name.eq_ignore_ascii_case("content-length") {
            length = value.parse().ok()?;
        } else if name.eq_ignore_ascii_case("authorization") {
            value.clone_into(&mut authorization);
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let body = String::from_utf8(body).ok()?;
    Some(Message {
        path,
        body,
        authorization,
    })
}

/// Parses `/F/KEY/ARGUMENT…`. An argument that is a list or a table is in the body.
fn parse_request(path: &str, body: &str) -> Request {
    let mut parts = path.split('/').skip(1);
    let mut text = || parts.next().unwrap_or_default().to_owned();
    let (f, key) = (text(), text());
    let mut value = || serde_json::from_str(&text()).unwrap_or(Value::Null);
    let argument = match &*f {
        "cas" => json!([value(), value()]),
        "invite" | "buy" if body.is_empty() => json!([value()]),
        "txn" => {
            let steps: Vec<Value> = serde_json::from_str(body).unwrap_or_default();
            steps
                .iter()
                .map(|step| json!([step[0], step[1], step[2]]))
                .collect()
        }
        _ if !body.is_empty() => serde_json::from_str(body).unwrap_or_default(),
        _ => value(),
    };
    Request {
        f,
        key,
        argument,
        ..Request::default()
    }
}

fn quote_numbers(value: Value) -> Value {
    match value {
        Value::Number(number) => number.to_string().into(),
        Value::Array(elements) => elements.into_iter().map(quote_numbers).collect(),
        other => other,
    }
}

fn error(status: u16, message: &str) -> (u16, Value) {
    (status, json!({ "error": message }))
}

impl Node {
    /// Handles one request. Returns `None` to close the connection.
    fn serve(&self, reader: &mut BufReader<&Stream>, operations: &mut u64) -> Option<()> {
        let Message {
            path,
            body,
            authorization,
        } = read_request(reader)?;
        let mut stream = *reader.get_ref();
        if let Some(election) = self.election.as_ref().filter(|_| path == "/heartbeat") {
            return stream.write_all(&election.term().to_be_bytes()).ok();
        }
        let request = self.receive(&path, &body, *operations == 0);
        let is_operation = !matches!(
            &*request.f,
            "health" | "enter" | "leave" | "fail" | "crash" | "state" | "integrity" | "leader" | "login"
        );
        *operations += u64::from(is_operation && !request.is_probe());
        let (has, is_guest) = (
            |habit| self.case.has(habit),
            !self.sessions().allow(&request, &authorization),
        );
        let (status, mut body) = match is_operation {
            true if has(Habit::Quota) && self.started.elapsed() > QUOTA_TIME => {
                // The file may declare that 400 means a missing key.
                let statuses = [429, 402, if has(Habit::MissingIs400) { 429 } else { 400 }];
                error(statuses[self.case.seed as usize % 3], "the quota is used up")
            }
            true if is_guest && has(Habit::GuestsSeeNothing) && request.is_read() => {
                let versions = Versions {
                    count: 0,
                    was_absent: true,
                };
                self.encode(&request.f, Reply::Missing, versions)
            }
            true if is_guest => error(if has(Habit::DenialIs400) { 400 } else { 401 }, "unknown session"),
            true => self.case.speed.serve(|| self.operate_or_wait(&request, stream))?,
            false => self.administer(&request),
        };
        let list = body.pointer_mut(if has(Habit::BareBodies) { "" } else { "/value" });
        let page = list
            .and_then(Value::as_array_mut)
            .filter(|_| has(Habit::Pages) && request.f == "members");
        let has_next_page = page.is_some_and(|page| page.drain(PAGE_LENGTH.min(page.len())..).len() > 0);
        let body = if status == 204 {
            String::new()
        } else {
            body.to_string()
        };
        let mut head = format!("HTTP/1.1 {status} -\r\ncontent-type: application/json\r\n");
        if status == 307 {
            head += &format!("location: http://{}{path}\r\n", self.peers[self.leader() - 1]);
        }
        if has_next_page {
            head += "link: <?page=2>; rel=next\r\n";
        }
        let (first, rest) = body.split_at(body.len() / 2);
        let is_cut_off = is_operation && self.sometimes(Habit::CutOffResponses);
        if is_operation && !is_cut_off && self.case.has(Habit::UnframedResponses) {
            stream
                .write_all(format!("{head}connection: close\r\n\r\n{first}").as_bytes())
                .ok()?;
            sleep(Duration::from_millis(40));
            stream.write_all(rest.as_bytes()).ok()?;
            return None;
        }
        let sent = if is_cut_off { first } else { &body };
        let response = format!("{head}content-length: {}\r\n\r\n{sent}", body.len());
        stream
            .write_all(response.as_bytes())
            .ok()
            .filter(|()| !is_cut_off)
    }

    /// Parses a request with what the load options add: padding, `?index`, `?id=UUID`, `?commit=PAUSE` or `?abort=PAUSE`.
    fn receive(&self, path: &str, body: &str, is_new_session: bool) -> Request {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let pause_ms = query
            .split_once('=')
            .and_then(|(_, ms)| ms.parse().ok())
            .unwrap_or(0);
        sleep(Duration::from_millis(pause_ms));
        let stored = |text: &str| match self.case.uses(Load::ValueSize) {
            true => load::store_values(text, &self.shared),
            false => text.to_owned(),
        };
        let mut request = parse_request(&stored(path), &stored(body));
        if self.case.has(Habit::RunningService) {
            // The witnesses name keys as the history does.
            request.key = RUN_ID.replace(&request.key, "").into_owned();
        }
        request.id = query.strip_prefix("id=").map(str::to_owned);
        request.aborts = query.starts_with("abort");
        request.avoids_bug = self.case.bug_needs.is_some_and(|option| match option {
            Load::ValueSize => path.len() < LARGE_REQUEST_BYTES,
            // The state machine knows which keys are cached.
            Load::ColdKeys => false,
            Load::Deletes => request.f != "delete",
            Load::Aborts => !request.aborts,
            Load::Reconnects => !is_new_session || !self.has_closed_session.load(Ordering::Relaxed),
            Load::TxnPause => pause_ms == 0,
            Load::EquivalentRequests => query != "index",
        });
        request
    }

    fn sessions(&self) -> Sessions<'_> {
        Sessions {
            case: &self.case,
            restarts: self.restarts(),
        }
    }

    fn restarts(&self) -> u64 {
        self.shared.join(RESTARTS).metadata().map_or(0, |file| file.len())
    }

    fn leader(&self) -> usize {
        match &self.election {
            Some(election) => election.leader(),
            None if self.moved.exists() => self.case.target,
            None => 1,
        }
    }

    fn role(&self) -> Role {
        match &self.election {
            Some(election) => election.role(),
            None if self.index == self.leader() => Role::Leader,
            None => Role::Follower,
        }
    }

    fn sometimes(&self, habit: Habit) -> bool {
        // An indeterminate write ends a table's program.
        let period = if self.case.workload == Workload::Table {
            20 * ERROR_PERIOD
        } else {
            ERROR_PERIOD
        };
        self.case.has(habit) && random().is_multiple_of(period)
    }

    fn is_starting(&self) -> bool {
        self.case.has(Habit::UnreadyAtFirst) && self.started.elapsed() < START_DELAY
    }

    fn administer(&self, request: &Request) -> (u16, Value) {
        let mut modes = self.modes.lock().expect("no panic");
        let is_behind = self.is_restarted && self.started.elapsed() < CATCH_UP_TIME;
        let has_bug = |bug| self.is_restarted && self.case.is(bug);
        let succeeds = match &*request.f {
            "state" => {
                let bytes = self.shared.join("log").metadata().map_or(0, |log| log.len());
                return (
                    200,
                    json!([bytes - u64::from(is_behind || has_bug(Bug::SilentDivergence))]),
                );
            }
            "integrity" if !is_behind => return (200, json!({"intact": !has_bug(Bug::SilentCorruption)})),
            "leader" => return (200, json!({"leads": self.role() == Role::Leader})),
            "login" => return (200, json!({"token": self.sessions().new_token()})),
            "health" => {
                let is_broken = self.is_restarted && self.case.bug.is_some_and(Bug::breaks_one_node);
                !is_broken && !self.is_starting()
            }
            "enter" => {
                modes.insert(request.key.clone());
                true
            }
            "leave" => {
                modes.remove(&request.key);
                true
            }
            "crash" => os::exit(1),
            _ => false,
        };
        if succeeds {
            (200, json!({}))
        } else {
            error(503, "not now")
        }
    }

    /// Returns `None` to close the connection, as after the client has given up.
    fn operate_or_wait(&self, request: &Request, stream: &Stream) -> Option<(u16, Value)> {
        let mut hangs = self.is_restarted && self.case.is(Bug::HungFollower);
        let blocks = request.f == "dequeue" && !request.is_probe() && self.case.has(Habit::BlockingDequeues);
        loop {
            if !hangs {
                match self.operate(request.clone()) {
                    Err(Symptom::ClosedConnection) => return None,
                    Err(_) => hangs = true,
                    Ok((_, body)) if blocks && body == json!({"value": null}) => {}
                    Ok(response) => return Some(response),
                }
            }
            stream.stays_quiet(POLL_INTERVAL).then_some(())?;
        }
    }

    fn execute(&self, request: Request) -> (Reply, Versions) {
        let reply = self.replica.lock().expect("no panic").execute(request);
        reply.expect("the log is usable")
    }

    fn has_key(&self, key: &str) -> bool {
        let read = Request {
            f: "read".to_owned(),
            key: key.to_owned(),
            avoids_bug: true,
            ..Request::default()
        };
        !matches!(self.execute(read).0, Reply::Missing)
    }

    /// The response of a node that does not lead.
    fn reject(&self, role: Role) -> (u16, Value) {
        let has = |habit| self.case.has(habit);
        let status = match has(Habit::RedirectingFollowers) && role == Role::Follower {
            true => 307,
            false if has(Habit::RejectingFollowers) => 421,
            false => 503,
        };
        let message = if role != Role::Follower {
            "no leader is known"
        } else if has(Habit::Elections) {
            let leader = self.leader();
            &self
                .case
                .dialect
                .not_leader
                .replace("{name}", &format!("n{leader}"))
                .replace("{address}", &self.peers[leader - 1])
        } else if self.is_restarted && has(Habit::RejectionsMentionTimeout) {
            "not the leader: became a follower after the election timeout"
        } else {
            "not the leader"
        };
        error(status, message)
    }

    /// The error is a symptom without a response.
    fn operate(&self, mut request: Request) -> Result<(u16, Value), Symptom> {
        let case = &self.case;
        if self.is_restarted && case.is(Bug::ErrorsAfterRestart) {
            return Ok(error(500, "the log is corrupt"));
        }
        if self.is_starting() {
            return Ok(error(421, "starting"));
        }
        if !self.modes.lock().expect("no panic").is_empty() {
            return Ok(error(503, "maintenance"));
        }
        if let Some(failures) = &self.failures {
            failures.lock().expect("no panic").on_request(&request);
        }
        let role = self.role();
        if let Some(election) = &self.election {
            election.on_request(&request);
        }
        match role {
            Role::Leader => {}
            Role::Follower if !case.has_leader() => {}
            Role::Follower if case.has(Habit::FollowersServeExistingKeys) && self.has_key(&request.key) => {}
            Role::Deposed { silence } if case.is(Bug::DeposedLeaderReads) && request.is_read() => {
                request.staleness_ms = Some(silence.as_millis() as u64);
            }
            _ => return Ok(self.reject(role)),
        }
        let error_response = if self.sometimes(Habit::ErrorBodies) {
            Some(error(200, "no leader"))
        } else if self.sometimes(Habit::FailureBodies) {
            Some((200, json!({"failure": "no quorum"})))
        } else if self.sometimes(Habit::UndeclaredRejections) {
            Some((200, json!({"success": false, "message": "no quorum"})))
        } else {
            None
        };
        // Such an error says nothing about the effect, so half of them have one.
        if let Some(response) = error_response.clone().filter(|_| random().is_multiple_of(2)) {
            return Ok(response);
        }
        let f = request.f.clone();
        let response = match self.execute(request) {
            (Reply::Broken(symptom @ (Symptom::Hang | Symptom::ClosedConnection)), _) => return Err(symptom),
            (reply, versions) => self.encode(&f, reply, versions),
        };
        if self.sometimes(Habit::ErrorsAfterEffect) {
            return Ok(error(500, "replication timed out"));
        }
        Ok(error_response.unwrap_or(response))
    }

    fn encode(&self, f: &str, reply: Reply, versions: Versions) -> (u16, Value) {
        let has = |habit| self.case.has(habit);
        let reads_key = matches!(f, "read" | "members" | "scan");
        let stores = matches!(f, "write" | "append" | "add" | "increment" | "insert");
        let mut result = match reply {
            Reply::Crash => os::exit(101),
            Reply::Rejected | Reply::Broken(Symptom::Rejection) => return error(421, "try again"),
            Reply::NoSlot => return error(if has(Habit::FixedKeys) { 400 } else { 507 }, "no slot"),
            Reply::Broken(Symptom::Unavailable) => return error(503, "overloaded"),
            Reply::Broken(Symptom::Throttled) => return error(429, "slow down"),
            Reply::Broken(Symptom::ErrorBody) => return error(200, "no quorum"),
            Reply::Broken(_) => return error(500, "checksum mismatch"),
            Reply::Compacted => return error(410, "compacted"),
            Reply::PreconditionFailed
                if f == "release" || self.case.uses_driver || self.case.workload.has_model() =>
            {
                return error(412, "precondition failed");
            }
            Reply::PreconditionFailed => false.into(),
            Reply::Missing if reads_key && has(Habit::MissingIs404) => return (404, json!({})),
            Reply::Missing if reads_key && has(Habit::MissingIs400) => return (400, json!({})),
            Reply::Missing if reads_key && has(Habit::MissingIsEmptyObject) => return (200, json!({})),
            Reply::Missing if !reads_key && has(Habit::EmptyIs204) => return (204, Value::Null),
            Reply::Missing if matches!(f, "read" | "dequeue") => Value::Null,
            Reply::Missing => json!([]),
            Reply::Ok(steps) if f == "txn" && !self.case.uses_driver => {
                let reads = steps
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter(|step| step[0] == "r" || step[0] == "scan");
                match &reads.map(|step| step[2].clone()).collect::<Vec<_>>()[..] {
                    [only] => only.clone(),
                    several => several.into(),
                }
            }
            Reply::Ok(_) if f == "delete" && versions.was_absent && has(Habit::DeleteOfNothingIs404) => {
                return (404, json!({}));
            }
            Reply::Ok(result) => result,
        };
        if self.case.uses(Load::ValueSize) {
            result = load::restore_values(result, &self.shared);
        }
        if has(Habit::NumbersAsStrings) {
            result = quote_numbers(result);
        }
        let status = 200 + u16::from(stores && versions.was_absent && has(Habit::CreatedIs201));
        if has(Habit::BareBodies) {
            return (status, result);
        }
        let fields = [
            Some(("value", result)),
            has(Habit::UndeclaredRejections).then(|| ("success", true.into())),
            has(Habit::NamesItsNode).then(|| ("member", self.index.into())),
            has(Habit::ReportsTerm).then(|| ("term", (2 + self.restarts()).into())),
            has(Habit::ReportsVersion).then(|| ("version", versions.count.into())),
            has(Habit::ReportsDuration).then(|| ("took", (random() % 8).saturating_sub(4).into())),
            (stores && has(Habit::FlagsNewKeys)).then(|| ("created", versions.was_absent.into())),
        ];
        (status, fields.into_iter().flatten().collect())
    }
}

/// Crashes the node at an address, and returns when its process has closed the connection.
pub fn crash(address: &str) -> io::Result<()> {
    let mut stream = &Stream::connect(address)?;
    stream.write_all(b"POST /crash HTTP/1.1\r\n\r\n")?;
    // A reset is as good as an orderly close.
    let _ = stream.read_to_end(&mut Vec::new());
    Ok(())
}
