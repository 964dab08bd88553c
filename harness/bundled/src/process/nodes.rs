//! Starts, pauses and kills node processes, and reads their reports.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ExitStatus, Stdio};

use mio::unix::pipe;
use mio::{Interest, Registry, Token};
use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;
use perjury_nemesis::{ClockFault, Node, kinds};
use perjury_systems::registry;
use perjury_systems::replica::NodeId;

use super::link::Links;
use crate::environment::ClusterConfig;
use crate::node::bit_flip::{self, FlippedBit};
use crate::node::clock::{ClockSkew, Strobe};
use crate::node::{DiskCondition, EXIT_CORRUPT, EXIT_DISK, NextTurn, NodeCommand, NodeConfig, NodeReport};
use perjury_inject::host::guard::Guard;
use perjury_inject::host::spawn;
use perjury_inject::subprocess;

/// The tokens of the nodes' standard outputs begin here.
pub(super) const FIRST_TOKEN: usize = 1;

/// How much of a dead node's log is quoted.
const LAST_LINES: usize = 8;
const LAST_BYTES: u64 = 2048;

#[derive(Debug)]
pub(super) enum NodeNews {
    /// It is listening.
    Ready,
    /// It has taken a lockstep turn.
    Turned { effect: u64, sent: u64, answered: u64 },
    /// A slow-disk fault delayed an fsync.
    Slowed,
    /// It is about to crash, as commanded.
    Crashing { lost_records: u64, torn_bytes: u64 },
    /// Its process is gone.
    Exited { asked: bool, reason: String },
}

#[derive(Debug)]
pub(super) struct Nodes {
    config: ClusterConfig,
    data: PathBuf,
    slots: BTreeMap<Node, NodeSlot>,
}

/// A node, running or not.
#[derive(Debug)]
struct NodeSlot {
    running: Option<NodeProcess>,
    starts: u64,
    peers: BTreeMap<NodeId, SocketAddr>,
    /// The active faults that keep it down, pause it, or skew its clock.
    downs: BTreeSet<u32>,
    pauses: BTreeSet<u32>,
    skews: BTreeMap<u32, ClockFault>,
    /// Its disk fault, and the flipped bit in its log.
    disk_condition: DiskCondition,
    flip: Option<FlippedBit>,
    /// Its first turn, in lockstep mode.
    first_turn: Option<NextTurn>,
}

#[derive(Debug)]
struct NodeProcess {
    child: Child,
    input: ChildStdin,
    output: pipe::Receiver,
    partial: Vec<u8>,
    http: Option<SocketAddr>,
    /// Whether the harness killed or stopped it.
    stop_requested: bool,
}

impl Nodes {
    pub fn new(config: ClusterConfig, data: PathBuf, links: &Links) -> io::Result<Self> {
        std::fs::create_dir_all(&config.folder)?;
        let slots = (1..=config.setup.options.nodes)
            .map(Node)
            .map(|node| {
                let peers = links
                    .peer_addresses(node)
                    .into_iter()
                    .map(|(to, at)| (NodeId(to.0), at))
                    .collect();
                let slot = NodeSlot {
                    running: None,
                    starts: 0,
                    peers,
                    downs: BTreeSet::new(),
                    pauses: BTreeSet::new(),
                    skews: BTreeMap::new(),
                    disk_condition: DiskCondition::default(),
                    flip: None,
                    first_turn: None,
                };
                (node, slot)
            })
            .collect();
        Ok(Nodes { config, data, slots })
    }

    /// All nodes, running or not.
    pub fn all(&self) -> Vec<Node> {
        self.slots.keys().copied().collect()
    }

    /// The initial members, or none if the system does not support membership changes.
    pub fn members(&self) -> Vec<Node> {
        let system = registry::find_system(&self.config.setup.system);
        if system.is_none_or(|system| system.unsupported_faults.contains(&kinds::MEMBERSHIP)) {
            return Vec::new();
        }
        let members = self.config.setup.cluster().members;
        members.into_iter().map(|member| Node(member.0)).collect()
    }

    /// The nodes whose processes exist, including paused ones.
    pub fn running_nodes(&self) -> Vec<Node> {
        self.slots
            .iter()
            .filter(|(_, slot)| slot.running.is_some())
            .map(|(node, _)| *node)
            .collect()
    }

    /// Where a node serves clients, if it does.
    pub fn http_address(&self, node: Node) -> Option<SocketAddr> {
        self.slots.get(&node)?.running.as_ref()?.http
    }

    /// The number of restarts of each node.
    pub fn restarts(&self) -> BTreeMap<Node, u64> {
        self.slots
            .iter()
            .map(|(node, slot)| (*node, slot.starts.saturating_sub(1)))
            .collect()
    }

    fn log_path(&self, node: Node) -> PathBuf {
        self.config.folder.join(format!("{node}.log"))
    }

    /// Starts a node's process unless it runs.
    pub fn start(&mut self, node: Node, registry: &Registry, guard: &mut Guard) -> io::Result<()> {
        let log = self.log_path(node);
        let Some(slot) = self.slots.get_mut(&node) else {
            return Ok(());
        };
        if slot.running.is_some() {
            return Ok(());
        }
        let config = NodeConfig {
            listen: None,
            system: self.config.setup.system.clone(),
            me: NodeId(node.0),
            cluster: self.config.setup.cluster(),
            seed: self.config.setup.noise_seed(),
            incarnation: slot.starts,
            data: self.data.join(node.to_string()),
            trace: self
                .config
                .traces
                .then(|| self.config.folder.join(format!("{node}.trace.jsonl"))),
            peers: slot.peers.clone(),
            clock: combine_clock_faults(slot.skews.values()),
            disk: slot.disk_condition,
            lockstep_run: slot.first_turn.take(),
        };
        let mut log = OpenOptions::new().create(true).append(true).open(log)?;
        writeln!(log, "---- start {} of {node} ----", slot.starts + 1)?;
        let mut command = spawn::this_program(self.config.program.as_deref())?;
        command.arg(subprocess::NODE).arg(node.to_string());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        let mut child = spawn::spawn(command)?;
        guard.watch(child.id());
        slot.starts += 1;
        let (Some(mut input), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(io::Error::other("a node's process has no pipes"));
        };
        let mut line = serde_json::to_string(&config)?;
        line.push('\n');
        let mut output = pipe::Receiver::from(output);
        let wired = input
            .write_all(line.as_bytes())
            .and_then(|()| output.set_nonblocking(true))
            .and_then(|()| registry.register(&mut output, token(node), Interest::READABLE));
        slot.running = Some(NodeProcess {
            child,
            input,
            output,
            partial: Vec::new(),
            http: None,
            stop_requested: false,
        });
        wired
    }

    /// The node that an event's token belongs to.
    pub fn node_of_token(&self, token: Token) -> Option<Node> {
        let node = Node(u16::try_from(token.0.checked_sub(FIRST_TOKEN)?).ok()?);
        self.slots.contains_key(&node).then_some(node)
    }

    /// Reads a node's reports.
    pub fn listen(&mut self, node: Node, links: &Links, guard: &mut Guard) -> Vec<NodeNews> {
        let mut news = Vec::new();
        let log = self.log_path(node);
        let Some(slot) = self.slots.get_mut(&node) else {
            return news;
        };
        let Some(running) = &mut slot.running else {
            return news;
        };
        let mut buffer = [0; 4096];
        let ended = loop {
            match running.output.read(&mut buffer) {
                Ok(0) => break true,
                Ok(count) => running.partial.extend_from_slice(&buffer[..count]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break false,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => break true,
            }
        };
        while let Some(end) = running.partial.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = running.partial.drain(..=end).collect();
            match serde_json::from_slice(&line) {
                Ok(NodeReport::Ready { http, peers }) => {
                    running.http = Some(SocketAddr::from((Ipv4Addr::LOCALHOST, http)));
                    links.set_target(node, Some(SocketAddr::from((Ipv4Addr::LOCALHOST, peers))));
                    if !slot.pauses.is_empty() {
                        send_signal(running, Signal::SIGSTOP);
                    }
                    news.push(NodeNews::Ready);
                }
                Ok(NodeReport::Crashing {
                    lost_records,
                    torn_bytes,
                }) => {
                    news.push(NodeNews::Crashing {
                        lost_records,
                        torn_bytes,
                    });
                }
                Ok(NodeReport::Slowed) => news.push(NodeNews::Slowed),
                Ok(NodeReport::Turned {
                    effect,
                    sent,
                    answered,
                }) => news.push(NodeNews::Turned {
                    effect,
                    sent,
                    answered,
                }),
                // A system under test may print what it likes.
                Err(_) => {}
            }
        }
        if ended && let Some(mut running) = slot.running.take() {
            links.set_target(node, None);
            // End of output normally means that it exited. Kill it in case it only closed the pipe.
            send_signal(&running, Signal::SIGKILL);
            let status = running.child.wait();
            guard.forget(running.child.id());
            let code = status.as_ref().ok().and_then(ExitStatus::code);
            // The injected disk fault makes it exit.
            let expected_exit = (slot.disk_condition.full && code == Some(EXIT_DISK.into()))
                || (slot.flip.is_some() && code == Some(EXIT_CORRUPT.into()));
            let reason = match status {
                Ok(status) => describe_exit(status, &log),
                Err(error) => format!("ended with an unknown status: {error}"),
            };
            news.push(NodeNews::Exited {
                asked: running.stop_requested || expected_exit,
                reason,
            });
        }
        news
    }

    /// Notes that a fault keeps a node down; true if it runs.
    pub fn mark_down(&mut self, node: Node, fault: u32) -> bool {
        let Some(slot) = self.slots.get_mut(&node) else {
            return false;
        };
        slot.downs.insert(fault);
        slot.running.is_some()
    }

    /// Removes a fault that kept a node down. Returns true if no other fault does.
    pub fn unmark_down(&mut self, node: Node, fault: u32) -> bool {
        let Some(slot) = self.slots.get_mut(&node) else {
            return false;
        };
        slot.downs.remove(&fault);
        slot.downs.is_empty()
    }

    /// Kills a node's process; [`NodeNews::Exited`] follows.
    pub fn kill(&mut self, node: Node) {
        if let Some(running) = self.process_mut(node) {
            running.stop_requested = true;
            send_signal(running, Signal::SIGKILL);
        }
    }

    /// Tells a node to crash shortly; [`NodeNews::Crashing`] and [`NodeNews::Exited`] follow, unless it is paused.
    pub fn crash(&mut self, node: Node, command: NodeCommand) {
        if let Some(running) = self.process_mut(node) {
            running.stop_requested = true;
            send_command(running, command);
        }
    }

    /// Makes a node start in lockstep mode with this turn.
    pub fn starts_in_lockstep(&mut self, node: Node, turn: NextTurn) {
        if let Some(slot) = self.slots.get_mut(&node) {
            slot.first_turn = Some(turn);
        }
    }

    /// Tells a node what to do next; [`NodeNews::Turned`] follows.
    pub fn take_turn(&mut self, node: Node, turn: NextTurn) {
        if let Some(running) = self.process_mut(node) {
            send_command(running, NodeCommand::Turn(turn));
        }
    }

    /// Empties the disk of a node that does not run.
    pub fn wipe(&self, node: Node) -> io::Result<()> {
        std::fs::remove_dir_all(self.data.join(node.to_string()))
    }

    /// Tells a node to exit; [`NodeNews::Exited`] follows, unless it is paused.
    pub fn ask_to_stop(&mut self, node: Node) {
        self.crash(node, NodeCommand::Stop);
    }

    /// Pauses a node's process. Returns false if there is none.
    pub fn pause(&mut self, node: Node, fault: u32) -> bool {
        let Some(slot) = self.slots.get_mut(&node) else {
            return false;
        };
        slot.pauses.insert(fault);
        slot.running
            .as_ref()
            .is_some_and(|running| send_signal(running, Signal::SIGSTOP))
    }

    /// Resumes a node's process, unless another fault keeps it paused. Returns false if the signal cannot be sent.
    pub fn resume(&mut self, node: Node, fault: u32) -> bool {
        let Some(slot) = self.slots.get_mut(&node) else {
            return false;
        };
        slot.pauses.remove(&fault);
        match &slot.running {
            Some(running) if slot.pauses.is_empty() => send_signal(running, Signal::SIGCONT),
            _ => true,
        }
    }

    /// Skews a node's clock, or with `None` removes this fault's skew. Returns false if the node has no process.
    pub fn set_clock_fault(&mut self, node: Node, fault: u32, skew: Option<ClockFault>) -> bool {
        let Some(slot) = self.slots.get_mut(&node) else {
            return false;
        };
        match skew {
            Some(skew) => drop(slot.skews.insert(fault, skew)),
            None => drop(slot.skews.remove(&fault)),
        }
        let skews = combine_clock_faults(slot.skews.values());
        slot.running
            .as_mut()
            .is_some_and(|running| send_command(running, NodeCommand::Clock(skews)))
    }

    /// Sets a node's disk fault.
    pub fn set_disk_fault(&mut self, node: Node, disk_condition: DiskCondition) {
        let Some(slot) = self.slots.get_mut(&node) else {
            return;
        };
        slot.disk_condition = disk_condition;
        if let Some(running) = &mut slot.running {
            send_command(running, NodeCommand::Disk(disk_condition));
        }
    }

    /// Flips a bit in a stopped node's log. Returns false if there is no record whose corruption it must detect.
    pub fn flip_bit(&mut self, node: Node) -> io::Result<bool> {
        let directory = self.data.join(node.to_string());
        let Some(slot) = self.slots.get_mut(&node) else {
            return Ok(false);
        };
        let name = format!("disk/{}/{}", node.0, slot.starts);
        slot.flip = bit_flip::flip_bit(
            &directory,
            &mut perjury_nemesis::stream(self.config.setup.noise_seed(), &name),
        )?;
        Ok(slot.flip.is_some())
    }

    /// Restores the flipped bit. A node that started despite it has truncated that record.
    pub fn flip_back(&mut self, node: Node) -> io::Result<()> {
        match self.slots.get_mut(&node) {
            Some(slot) if slot.running.is_none() => slot.flip.take().map_or(Ok(()), FlippedBit::undo),
            Some(slot) => {
                slot.flip = None;
                Ok(())
            }
            None => Ok(()),
        }
    }

    fn process_mut(&mut self, node: Node) -> Option<&mut NodeProcess> {
        self.slots.get_mut(&node)?.running.as_mut()
    }

    /// Kills everything and waits for it.
    pub fn kill_all(&mut self, guard: &mut Guard) {
        for running in self.slots.values().filter_map(|slot| slot.running.as_ref()) {
            send_signal(running, Signal::SIGKILL);
        }
        for mut running in self.slots.values_mut().filter_map(|slot| slot.running.take()) {
            let _ = running.child.wait();
            guard.forget(running.child.id());
        }
    }

    /// The last lines of a node's log.
    pub fn last_words(&self, node: Node) -> String {
        last_lines(&self.log_path(node))
    }
}

fn token(node: Node) -> Token {
    Token(FIRST_TOKEN + usize::from(node.0))
}

fn send_signal(running: &NodeProcess, signal: Signal) -> bool {
    // The PID cannot have been reused, because the process is not reaped before its slot is emptied.
    i32::try_from(running.child.id()).is_ok_and(|pid| signal::kill(Pid::from_raw(pid), signal).is_ok())
}

fn send_command(running: &mut NodeProcess, command: NodeCommand) -> bool {
    let Ok(mut line) = serde_json::to_string(&command) else {
        return false;
    };
    line.push('\n');
    // If the process has just died, its exit is reported separately.
    running.input.write_all(line.as_bytes()).is_ok()
}

/// Combines overlapping clock faults: offsets and rates add up, and the last strobe wins.
fn combine_clock_faults<'a>(skews: impl Iterator<Item = &'a ClockFault>) -> ClockSkew {
    skews.fold(ClockSkew::default(), |mut all, skew| {
        match *skew {
            ClockFault::Jump { offset_ms } => all.offset_ms = all.offset_ms.saturating_add(offset_ms),
            ClockFault::Drift { rate_ppm } => all.rate_ppm = all.rate_ppm.saturating_add(rate_ppm),
            ClockFault::Strobe { offset_ms, every_ms } => all.strobe = Some(Strobe { offset_ms, every_ms }),
        }
        all
    })
}

fn describe_exit(status: ExitStatus, log: &Path) -> String {
    let how = match (status.code(), status.signal()) {
        (Some(code), _) if code == i32::from(EXIT_CORRUPT) => {
            format!("exited with code {code}: its log is damaged")
        }
        (Some(code), _) if code == i32::from(EXIT_DISK) => {
            format!("exited with code {code}: its disk failed")
        }
        (Some(101), _) => "panicked".to_owned(),
        (Some(code), _) => format!("exited with code {code}"),
        (None, Some(number)) => match Signal::try_from(number) {
            Ok(signal) => format!("was killed by {signal}"),
            Err(_) => format!("was killed by signal {number}"),
        },
        (None, None) => "ended".to_owned(),
    };
    let last = last_lines(log);
    if last.is_empty() {
        how
    } else {
        format!("{how}\nits last lines:\n{last}")
    }
}

fn last_lines(log: &Path) -> String {
    let read = || -> io::Result<String> {
        let mut file = File::open(log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(LAST_BYTES)))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    let text = read().unwrap_or_default();
    let mut lines: Vec<&str> = text.lines().rev().take(LAST_LINES).collect();
    lines.reverse();
    lines.join("\n")
}
