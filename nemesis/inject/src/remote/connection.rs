//! The control node's end of the connection to one agent.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::bootstrap::{self, Launcher, StartedAgent, Transport};
use super::protocol::{AgentEvent, AgentRequest, CHUNK, LEASE, ProgramRequest, spawn_writer};
use crate::host::command::OnExit;
use crate::host::supervisor::{OnReport, SupervisorCommand};
use crate::host::{RemoteHost, Supervised};

/// How long an agent that is alive may take for a request.
const REPLY_LIMIT: Duration = Duration::from_secs(60);

/// A connection. Dropping it ends the agent, and waits until that has cleaned up.
pub struct Connection {
    pub name: String,
    /// The addresses that the host may be reached at.
    pub addresses: Vec<Ipv4Addr>,
    folder: PathBuf,
    next_id: AtomicU64,
    receivers: Arc<Mutex<Receivers>>,
    // Dropped in this order.
    requests: Sender<String>,
    _transport: Transport,
}

/// The receivers of events, by request id.
#[derive(Default)]
struct Receivers {
    replies: BTreeMap<u64, Sender<Result<Json, String>>>,
    commands: BTreeMap<u64, OnExit>,
    programs: BTreeMap<u64, (File, OnReport)>,
    on_loss: Option<Box<dyn FnOnce(String) + Send>>,
    /// Why the connection was lost.
    lost: Option<String>,
}

fn lock(receivers: &Mutex<Receivers>) -> MutexGuard<'_, Receivers> {
    receivers.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Receivers {
    /// Returns `None` if the event has no receiver.
    fn deliver(&mut self, id: u64, event: AgentEvent) -> Option<()> {
        match event {
            AgentEvent::Reply(result) => self.replies.remove(&id)?.send(result).ok()?,
            AgentEvent::Exited(output) => self.commands.remove(&id)?(output),
            AgentEvent::Report(report) => self.programs.get(&id)?.1(report),
            AgentEvent::Log(base64) => self
                .programs
                .get_mut(&id)?
                .0
                .write_all(&STANDARD.decode(base64).ok()?)
                .ok()?,
        }
        Some(())
    }
}

/// Delivers events until the connection is lost, and returns why.
fn dispatch_events(lines: &Receiver<String>, receivers: &Mutex<Receivers>) -> String {
    loop {
        match lines.recv_timeout(LEASE) {
            Ok(line) if line.is_empty() => {}
            Ok(line) => match serde_json::from_str(&line) {
                Ok((id, event)) => drop(lock(receivers).deliver(id, event)),
                Err(error) => return format!("cannot parse a message from its agent ({error})"),
            },
            Err(RecvTimeoutError::Timeout) => return format!("no heartbeat for {} s", LEASE.as_secs()),
            Err(RecvTimeoutError::Disconnected) => return "the connection ended".to_owned(),
        }
    }
}

impl Connection {
    /// Starts an agent and connects to it.
    pub fn open(name: &str, launcher: &Launcher, folder: &Path) -> io::Result<Self> {
        let StartedAgent {
            input,
            lines,
            errors,
            transport,
        } = bootstrap::start(launcher, folder)
            .map_err(|error| io::Error::other(format!("host {name}: {error}")))?;
        let mut connection = Connection {
            name: name.to_owned(),
            addresses: Vec::new(),
            folder: PathBuf::new(),
            next_id: AtomicU64::new(0),
            receivers: Arc::default(),
            requests: spawn_writer(Box::new(input)),
            _transport: transport,
        };
        let (receivers, name) = (Arc::clone(&connection.receivers), name.to_owned());
        std::thread::spawn(move || {
            let why = bootstrap::with_errors(&dispatch_events(&lines, &receivers), &errors);
            let mut receivers = lock(&receivers);
            if let Some(on_loss) = receivers.on_loss.take() {
                on_loss(format!("{name}: {why}"));
            }
            *receivers = Receivers {
                lost: Some(why),
                ..Receivers::default()
            };
        });
        (connection.folder, connection.addresses) = connection.call(&AgentRequest::Describe)?;
        Ok(connection)
    }

    /// Sends a request and waits for its reply.
    pub fn call<T: DeserializeOwned>(&self, request: &AgentRequest) -> io::Result<T> {
        Ok(serde_json::from_value(self.exchange(self.new_id(), request)?)?)
    }

    fn new_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    fn exchange(&self, id: u64, request: &AgentRequest) -> io::Result<Json> {
        let failed = |why: &str| io::Error::other(format!("host {}: {why}", self.name));
        let (sender, reply) = mpsc::channel();
        match &mut *lock(&self.receivers) {
            Receivers { lost: Some(why), .. } => return Err(failed(why)),
            receivers => receivers.replies.insert(id, sender),
        };
        // If it cannot be written, the reading side finds the connection lost.
        let _ = self.requests.send(serde_json::to_string(&(id, request))?);
        match reply.recv_timeout(REPLY_LIMIT) {
            Ok(result) => result.map_err(|why| failed(&why)),
            Err(_) => Err(failed(
                lock(&self.receivers)
                    .lost
                    .as_deref()
                    .unwrap_or("its agent does not reply"),
            )),
        }
    }
}

impl RemoteHost for Connection {
    fn folder(&self) -> &Path {
        &self.folder
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.call(&AgentRequest::CreateDir(path.to_owned()))
    }

    fn write_file(&self, path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
        for start in (0..content.len().max(1)).step_by(CHUNK) {
            let base64 = STANDARD.encode(&content[start..content.len().min(start + CHUNK)]);
            self.call::<()>(&AgentRequest::WriteFile {
                path: path.to_owned(),
                base64,
                append: start > 0,
                mode,
            })?;
        }
        Ok(())
    }

    fn run(&self, words: &[String], limit: Duration, on_exit: OnExit) -> io::Result<()> {
        let id = self.new_id();
        lock(&self.receivers).commands.insert(id, on_exit);
        let started = self.exchange(
            id,
            &AgentRequest::Run {
                words: words.to_vec(),
                limit,
            },
        );
        started
            .map(drop)
            .inspect_err(|_| drop(lock(&self.receivers).commands.remove(&id)))
    }

    fn start(
        self: Arc<Self>,
        words: &[String],
        disk: Option<&Path>,
        log: File,
        on_report: OnReport,
    ) -> io::Result<Box<dyn Supervised>> {
        let id = self.new_id();
        lock(&self.receivers).programs.insert(id, (log, on_report));
        self.exchange(
            id,
            &AgentRequest::Start {
                words: words.to_vec(),
                disk: disk.map(Path::to_owned),
            },
        )?;
        Ok(Box::new(RemoteProgram { connection: self, id }))
    }

    fn on_loss(&self, callback: Box<dyn FnOnce(String) + Send>) {
        lock(&self.receivers).on_loss = Some(callback);
    }
}

struct RemoteProgram {
    connection: Arc<Connection>,
    id: u64,
}

impl RemoteProgram {
    fn control<T: DeserializeOwned>(&self, control: ProgramRequest) -> io::Result<T> {
        self.connection.call(&AgentRequest::Control(self.id, control))
    }
}

impl std::fmt::Debug for RemoteProgram {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "program {} on {}", self.id, self.connection.name)
    }
}

impl Supervised for RemoteProgram {
    fn send_command(&mut self, order: SupervisorCommand) -> io::Result<()> {
        self.control(ProgramRequest::Command(order))
    }

    fn pause(&self) -> io::Result<usize> {
        self.control(ProgramRequest::Pause)
    }

    fn resume(&self) -> io::Result<usize> {
        self.control(ProgramRequest::Resume)
    }

    fn listeners(&self) -> Vec<String> {
        self.control(ProgramRequest::Listeners).unwrap_or_default()
    }
}

impl Drop for RemoteProgram {
    fn drop(&mut self) {
        // An agent that cannot be reached kills it when the lease expires.
        let _ = self.control::<()>(ProgramRequest::Kill);
        lock(&self.connection.receivers).programs.remove(&self.id);
    }
}
