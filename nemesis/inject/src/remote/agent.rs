//! The agent: this program on a remote host, where it starts and stops one node and injects its faults.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode};
use std::sync::mpsc::{self, Sender};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use perjury_nemesis::Node;
use serde_json::{Value as Json, json};

use super::protocol::{
    AgentEvent, AgentRequest, CHUNK, GREETING, LEASE, ProgramRequest, read_lines, spawn_writer,
};
use crate::host::command::Commands;
use crate::host::guard::Guard;
use crate::host::supervisor::{self, Report, SupervisorHandle};
use crate::host::{Supervised, allowed, disk_users, processes, spawn};
use crate::net::{Net, Proxies, ports};

/// How often logs are sent and the lease is checked. A line's time is that of its arrival at the control node.
const TICK: Duration = Duration::from_millis(10);

/// Runs an agent. With an argument, it only prints the greeting, which contains its version.
pub fn main(mut arguments: impl Iterator<Item = OsString>) -> ExitCode {
    let greeted = writeln!(io::stdout(), "{GREETING}");
    match greeted.and_then(|()| arguments.next().map_or_else(serve, |_| Ok(()))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "the agent stopped: {error}");
            ExitCode::FAILURE
        }
    }
}

enum AgentInput {
    Line(String),
    End,
    /// An event of a program or a command, to be passed on.
    Event(u64, AgentEvent),
}

struct Program {
    supervisor: SupervisorHandle,
    log: ProgramLog,
}

/// A program's output. It goes to a file first, so that a slow link never holds the program up.
struct ProgramLog {
    file: File,
    sent: u64,
}

impl ProgramLog {
    /// Sends what was written since the last call.
    fn send(&mut self, id: u64, output: &Sender<String>) {
        let end = self.file.metadata().map_or(0, |metadata| metadata.len());
        while self.sent < end {
            let mut chunk = vec![0; CHUNK.min((end - self.sent) as usize)];
            if self.file.read_exact_at(&mut chunk, self.sent).is_err() {
                return;
            }
            self.sent += chunk.len() as u64;
            send(output, id, &AgentEvent::Log(STANDARD.encode(chunk)));
        }
    }
}

fn send(output: &Sender<String>, id: u64, event: &AgentEvent) {
    if let Ok(line) = serde_json::to_string(&(id, event)) {
        // If the control node is gone, the input ends or the lease expires.
        let _ = output.send(line);
    }
}

/// Dropping it kills the programs, closes the proxies, and removes the folder, in this order. If the agent itself is
/// killed, the supervisors and the guard do the same when their pipes close.
struct Agent {
    programs: BTreeMap<u64, Program>,
    commands: Commands,
    proxies: Option<(Node, Proxies)>,
    _guard: Guard,
    folder: PathBuf,
    listener: Option<TcpListener>,
    inputs: Sender<AgentInput>,
    output: Sender<String>,
}

fn spawn_on_node(proxies: &mut Option<(Node, Proxies)>, command: Command) -> io::Result<Child> {
    match proxies {
        Some((node, proxies)) => proxies.spawn(*node, command),
        None => spawn::spawn_survivor(command),
    }
}

fn serve() -> io::Result<()> {
    processes::raise_descriptor_limit();
    let (inputs, queue) = mpsc::channel();
    let mut guard = Guard::start(None)?;
    let folder = tempfile::Builder::new().prefix("perjury-").tempdir()?.keep();
    guard.remove(&folder);
    let mut agent = Agent {
        programs: BTreeMap::new(),
        proxies: None,
        commands: Commands::default(),
        _guard: guard,
        folder,
        listener: None,
        inputs: inputs.clone(),
        output: spawn_writer(Box::new(io::stdout())),
    };
    std::thread::spawn(move || {
        read_lines(io::stdin())
            .map(AgentInput::Line)
            .chain([AgentInput::End])
            .try_for_each(|input| inputs.send(input).ok())
    });
    let mut renewed = Instant::now();
    while renewed.elapsed() < LEASE {
        let input = queue.recv_timeout(TICK);
        // Send the logs first, so that a program's last output precedes the report of its exit.
        for (id, program) in &mut agent.programs {
            program.log.send(*id, &agent.output);
        }
        match input {
            Ok(AgentInput::Line(line)) => {
                if !line.is_empty() {
                    let (id, request) = serde_json::from_str(&line)?;
                    let result = agent.handle(id, request).map_err(|error| error.to_string());
                    send(&agent.output, id, &AgentEvent::Reply(result));
                }
                renewed = Instant::now();
            }
            Ok(AgentInput::Event(id, event)) => send(&agent.output, id, &event),
            Ok(AgentInput::End) => return Ok(()),
            Err(_) => {}
        }
    }
    Err(io::Error::other(format!(
        "its lease expired, as the control node was silent for {} s",
        LEASE.as_secs()
    )))
}

impl Agent {
    fn handle(&mut self, id: u64, request: AgentRequest) -> io::Result<Json> {
        self.listener = None;
        match request {
            AgentRequest::Describe => return Ok(json!([self.folder.to_string_lossy(), own_addresses()])),
            AgentRequest::Listen(address) => {
                let port = ports::free_port(is_free)?;
                let refused = |error| io::Error::other(format!("cannot listen on {address} ({error})"));
                self.listener = Some(TcpListener::bind((address, port)).map_err(refused)?);
                return Ok(port.into());
            }
            AgentRequest::IsFree(port) => return Ok(is_free(port).into()),
            AgentRequest::TryClocks => allowed::clocks().map_err(io::Error::other)?,
            AgentRequest::TryHolds => allowed::holds().map_err(io::Error::other)?,
            AgentRequest::TryDisks => allowed::disks().map_err(io::Error::other)?,
            AgentRequest::CreateDir(path) => fs::create_dir_all(path)?,
            AgentRequest::ChangeDir(path) => std::env::set_current_dir(path)?,
            AgentRequest::WriteFile {
                path,
                base64,
                append,
                mode,
            } => {
                let mut file = File::options()
                    .create(true)
                    .write(true)
                    .append(append)
                    .truncate(!append)
                    .mode(mode)
                    .open(path)?;
                file.write_all(&STANDARD.decode(base64).map_err(io::Error::other)?)?;
            }
            AgentRequest::Run { words, limit } => {
                let inputs = self.inputs.clone();
                let on_exit = Box::new(move |output| {
                    drop(inputs.send(AgentInput::Event(id, AgentEvent::Exited(output))))
                });
                let spawn = &mut |command| spawn_on_node(&mut self.proxies, command);
                self.commands
                    .start(&words, Path::new("."), limit, spawn, on_exit)?;
            }
            AgentRequest::Start { words, disk } => self.start(id, &words, disk.as_deref())?,
            AgentRequest::Control(program, control) => return self.handle_control(program, control),
            AgentRequest::StartProxies { node, nodes, seed } => {
                self.proxies = Some((node, Proxies::start_outgoing(node, nodes, seed)?))
            }
            AgentRequest::Forward { node, target } => {
                return Ok(json!(self.proxies()?.add_proxy(node, target)?));
            }
            AgentRequest::Impair { fault, link, how } => self
                .proxies()?
                .impair_link(fault, link, how)
                .map_err(io::Error::other)?,
            AgentRequest::Heal { fault, link } => return Ok(self.proxies()?.heal(fault, link).into()),
            AgentRequest::Hits { fault, link } => return Ok(self.proxies()?.hits(fault, link).into()),
            AgentRequest::Leaks => return Ok(self.proxies()?.leaks().into()),
        }
        Ok(Json::Null)
    }

    fn proxies(&mut self) -> io::Result<&mut Proxies> {
        let (_, proxies) = self
            .proxies
            .as_mut()
            .ok_or_else(|| io::Error::other("its links have no proxies"))?;
        Ok(proxies)
    }

    fn start(&mut self, id: u64, words: &[String], disk: Option<&Path>) -> io::Result<()> {
        let file = tempfile::tempfile_in(&self.folder)?;
        let mut command = supervisor::command(None, disk)?;
        let words = crate::host::launch::Launch::hand_over(words, &mut command);
        command.args(words).stderr(file.try_clone()?);
        disk.map(disk_users::announce_mount).transpose()?;
        let mut kept = SupervisorHandle::new(spawn_on_node(&mut self.proxies, command)?);
        let (inputs, output) = (self.inputs.clone(), self.output.clone());
        kept.forward_reports(Box::new(move |report| match report {
            // These must precede the reply to a kill, after which the control node drops the program's reports.
            Report::DiskError(_) | Report::Conflict(..) | Report::WrittenOutside => {
                send(&output, id, &AgentEvent::Report(report))
            }
            _ => drop(inputs.send(AgentInput::Event(id, AgentEvent::Report(report)))),
        }));
        self.programs.insert(
            id,
            Program {
                supervisor: kept,
                log: ProgramLog { file, sent: 0 },
            },
        );
        Ok(())
    }

    fn handle_control(&mut self, id: u64, control: ProgramRequest) -> io::Result<Json> {
        let Program {
            supervisor: kept,
            log,
        } = self.programs.get_mut(&id).ok_or(io::ErrorKind::NotFound)?;
        match control {
            ProgramRequest::Command(order) => kept.send_command(order).map(Json::from),
            ProgramRequest::Pause => kept.pause().map(Json::from),
            ProgramRequest::Resume => kept.resume().map(Json::from),
            ProgramRequest::Listeners => Ok(kept.listeners().into()),
            ProgramRequest::Kill => {
                kept.kill();
                log.send(id, &self.output);
                self.programs.remove(&id);
                Ok(Json::Null)
            }
        }
    }
}

/// Binds without listening, so that no port is ever open on all of the host's addresses.
fn is_free(port: u16) -> bool {
    use rustix::net::{AddressFamily, SocketAddrV4, SocketType, bind, socket};
    socket(AddressFamily::INET, SocketType::STREAM, None)
        .and_then(|socket| bind(socket, &SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, port)))
        .is_ok()
}

/// The address that the SSH connection arrived at, or else all of this host's addresses except loopback.
fn own_addresses() -> BTreeSet<Ipv4Addr> {
    // In the kernel's table, each local address is followed by a line that says so.
    let table = fs::read_to_string("/proc/net/fib_trie").unwrap_or_default();
    let local = table
        .lines()
        .zip(table.lines().skip(1))
        .filter(|(_, next)| next.trim() == "/32 host LOCAL");
    let all: BTreeSet<Ipv4Addr> = local
        .filter_map(|(line, _)| line.split_whitespace().last()?.parse().ok())
        .filter(|address: &Ipv4Addr| !address.is_loopback())
        .collect();
    let ssh = std::env::var("SSH_CONNECTION").unwrap_or_default();
    match ssh.split(' ').nth(2).and_then(|address| address.parse().ok()) {
        Some(address) if all.contains(&address) => [address].into(),
        _ => all,
    }
}
