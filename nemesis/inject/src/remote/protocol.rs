//! The JSON lines between the control node and an agent. An empty line, in either direction, renews the lease.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use perjury_nemesis::{Link, Node};
use serde::{Deserialize, Serialize};

use crate::host::command::Output;
use crate::host::supervisor::{Report, SupervisorCommand};
use crate::net::LinkFault;

/// The agent's first line.
pub const GREETING: &str = concat!("perjury-agent ", env!("CARGO_PKG_VERSION"));

/// Each side considers the other dead after this long without a message.
pub const LEASE: Duration = Duration::from_secs(6);

const HEARTBEAT: Duration = Duration::from_millis(500);

/// The most bytes of a file or a log per line. A line must cross a slow link well within the lease.
pub const CHUNK: usize = 128 << 10;

/// A request to an agent, sent as `[id, request]`. Programs and commands are known by the id that started them.
#[derive(Debug, Serialize, Deserialize)]
pub enum AgentRequest {
    /// Returns the agent's temporary directory and the host's addresses.
    Describe,
    /// Listens at this address until the next request, and returns the port.
    Listen(Ipv4Addr),
    /// Returns whether a port is free at all addresses.
    IsFree(u16),
    TryClocks,
    TryDisks,
    TryHolds,
    CreateDir(PathBuf),
    ChangeDir(PathBuf),
    WriteFile {
        path: PathBuf,
        base64: String,
        append: bool,
        mode: u32,
    },
    Run {
        words: Vec<String>,
        limit: Duration,
    },
    Start {
        words: Vec<String>,
        disk: Option<PathBuf>,
    },
    Control(u64, ProgramRequest),
    StartProxies {
        node: Node,
        nodes: u16,
        seed: u64,
    },
    /// Returns the address at which this host's processes reach a node's port.
    Forward {
        node: Node,
        target: SocketAddrV4,
    },
    Impair {
        fault: u32,
        link: Link,
        how: LinkFault,
    },
    Heal {
        fault: u32,
        link: Link,
    },
    Hits {
        fault: u32,
        link: Link,
    },
    Leaks,
}

/// A request about a running program: the methods of [`Supervised`](crate::host::Supervised).
#[derive(Debug, Serialize, Deserialize)]
pub enum ProgramRequest {
    Command(SupervisorCommand),
    Pause,
    Resume,
    Listeners,
    Kill,
}

/// A message of an agent, sent as `[id, event]` with the id of the request that it belongs to.
#[derive(Debug, Serialize, Deserialize)]
pub enum AgentEvent {
    Reply(Result<serde_json::Value, String>),
    Exited(Output),
    Report(Report),
    /// More of a program's output, in Base64.
    Log(String),
}

/// Starts a thread that writes lines, and heartbeats between them. A link that hangs thus blocks nobody else.
pub fn spawn_writer(mut output: Box<dyn Write + Send>) -> Sender<String> {
    let (lines, queue) = mpsc::channel::<String>();
    std::thread::spawn(move || {
        loop {
            let line = match queue.recv_timeout(HEARTBEAT) {
                Err(RecvTimeoutError::Disconnected) => return,
                line => line.unwrap_or_default() + "\n",
            };
            if output
                .write_all(line.as_bytes())
                .and_then(|()| output.flush())
                .is_err()
            {
                return;
            }
        }
    });
    lines
}

/// The lines of a stream, whatever bytes a login script has put into them.
pub fn read_lines(input: impl Read) -> impl Iterator<Item = String> {
    let lines = BufReader::new(input).split(b'\n').map_while(Result::ok);
    lines.map(|line| String::from_utf8_lossy(&line).into_owned())
}
