//! The nodes' processes, and the lines that they read and write.

use std::fs::OpenOptions;
use std::io::{BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use perjury_nemesis::Node;

use perjury_inject::host::guard::Guard;
use perjury_inject::host::output::{MAX_BYTES, lines};
use perjury_inject::host::{command, processes, spawn};

/// How long a node whose output has ended may take to exit.
const EXIT_LIMIT: Duration = Duration::from_secs(2);

/// How much of a crashed node's standard error is shown at most.
const LAST_BYTES: u64 = 6_000;
const LAST_LINES: usize = 60;

/// The environment variable with a node's data directory, which survives crashes and is deleted after the test.
pub const DATA: &str = "PERJURY_DATA";

/// The output of a node.
#[derive(Clone, Debug, PartialEq)]
pub enum NodeOutput {
    /// It wrote a line.
    Line(String),
    /// It wrote a line of more than [`MAX_BYTES`].
    TooLong,
    /// Its standard output was closed.
    Ended,
}

/// All nodes. Dropping them ends their processes.
pub struct Nodes {
    command: Vec<String>,
    logs: PathBuf,
    data: PathBuf,
    running: Vec<Option<NodeProcess>>,
    starts: Vec<u64>,
    /// How many bytes of each log were returned as new lines.
    followed: Vec<u64>,
    guard: Guard,
}

struct NodeProcess {
    process: Child,
    input: Sender<String>,
}

impl Nodes {
    /// Creates the nodes without starting them. `program` replaces the current executable in tests.
    pub fn new(
        command: Vec<String>,
        nodes: u16,
        logs: &Path,
        program: Option<&Path>,
    ) -> std::io::Result<Self> {
        processes::raise_descriptor_limit();
        std::fs::create_dir_all(logs)?;
        let mut guard = Guard::start(program)?;
        let data = tempfile::Builder::new().prefix("perjury-").tempdir()?.keep();
        guard.remove(&data);
        Ok(Nodes {
            command,
            logs: logs.to_owned(),
            data,
            running: (0..nodes).map(|_| None).collect(),
            starts: vec![0; usize::from(nodes)],
            followed: vec![0; usize::from(nodes)],
            guard,
        })
    }

    /// Starts a node's program. A separate thread calls `hear` with its output and the number of this start.
    pub fn start(
        &mut self,
        node: Node,
        hear: impl Fn(u64, NodeOutput) + Send + 'static,
    ) -> Result<(), String> {
        let cannot = |error: std::io::Error| format!("cannot start {}: {error}", self.command[0]);
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log(node))
            .map_err(cannot)?;
        let data = self.data.join(node.to_string());
        std::fs::create_dir_all(&data).map_err(cannot)?;
        let mut command = Command::new(&self.command[0]);
        command
            .args(&self.command[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .env(DATA, &data);
        let mut process = spawn::spawn(command).map_err(cannot)?;
        self.guard.watch(process.id());
        let position = usize::from(node.0) - 1;
        self.starts[position] += 1;
        let start = self.starts[position];
        let output = process.stdout.take();
        std::thread::spawn(move || {
            let output = output.map(BufReader::new).into_iter();
            for line in output.flat_map(|output| lines(output, MAX_BYTES)) {
                match line {
                    Ok(line) if line.trim_ascii().is_empty() => {}
                    Ok(line) => hear(
                        start,
                        NodeOutput::Line(String::from_utf8_lossy(&line).into_owned()),
                    ),
                    Err(error) if error.kind() == ErrorKind::FileTooLarge => {
                        return hear(start, NodeOutput::TooLong);
                    }
                    Err(_) => break,
                }
            }
            hear(start, NodeOutput::Ended);
        });
        // A paused or busy node that does not read must not block the others.
        let (input, lines) = mpsc::channel::<String>();
        let mut pipe = process.stdin.take();
        std::thread::spawn(move || {
            for line in lines {
                let written = pipe
                    .as_mut()
                    .map(|pipe| pipe.write_all(line.as_bytes()).and_then(|()| pipe.flush()));
                if !matches!(written, Some(Ok(()))) {
                    return;
                }
            }
        });
        self.running[position] = Some(NodeProcess { process, input });
        Ok(())
    }

    fn get(&mut self, node: Node) -> Option<&mut NodeProcess> {
        self.running.get_mut(usize::from(node.0) - 1)?.as_mut()
    }

    /// Writes a line to a node's standard input. The line is dropped if the node is not running.
    pub fn write_line(&mut self, node: Node, line: String) {
        if let Some(running) = self.get(node) {
            // Sending fails only if the node has exited.
            let _ = running.input.send(line);
        }
    }

    /// Whether `start` identifies the node's running process.
    pub fn is_current(&self, node: Node, start: u64) -> bool {
        let position = usize::from(node.0) - 1;
        self.running[position].is_some() && self.starts[position] == start
    }

    /// Kills a node and its child processes; returns whether it was running.
    pub fn kill(&mut self, node: Node) -> bool {
        let Some(mut running) = self.running[usize::from(node.0) - 1].take() else {
            return false;
        };
        let group = Pid::from_raw(running.process.id().cast_signed());
        let _ = killpg(group, Signal::SIGKILL);
        let _ = running.process.wait();
        self.guard.forget(running.process.id());
        true
    }

    /// Pauses or resumes a node and its child processes; returns whether it is running.
    pub fn set_paused(&mut self, node: Node, paused: bool) -> bool {
        let Some(running) = self.get(node) else {
            return false;
        };
        let signal = if paused { Signal::SIGSTOP } else { Signal::SIGCONT };
        killpg(Pid::from_raw(running.process.id().cast_signed()), signal).is_ok()
    }

    /// The running nodes.
    pub fn running_nodes(&self) -> Vec<Node> {
        let runs = |(position, running): (usize, &Option<NodeProcess>)| {
            running.as_ref().map(|_| Node(position as u16 + 1))
        };
        self.running.iter().enumerate().filter_map(runs).collect()
    }

    /// Describes a node's unexpected exit, with its last output.
    pub fn describe_exit(&mut self, node: Node) -> String {
        let status = self
            .get(node)
            .and_then(|running| command::wait_or_kill(&mut running.process, EXIT_LIMIT));
        let how = status.map_or_else(
            || "it closed its standard output".to_owned(),
            |status| format!("it ended with {status}"),
        );
        let last = self.last_lines(node);
        if last.is_empty() {
            how
        } else {
            format!("{how}\nits last output:\n{last}")
        }
    }

    fn log(&self, node: Node) -> PathBuf {
        self.logs.join(format!("{node}.log"))
    }

    /// The bytes of a log from a position, which may depend on its length.
    fn read_log(&self, node: Node, from: impl Fn(u64) -> u64) -> std::io::Result<Vec<u8>> {
        let mut file = std::fs::File::open(self.log(node))?;
        file.seek(SeekFrom::Start(from(file.metadata()?.len())))?;
        let mut bytes = Vec::new();
        file.take(MAX_BYTES as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn last_lines(&self, node: Node) -> String {
        let bytes = self
            .read_log(node, |length| length.saturating_sub(LAST_BYTES))
            .unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.trim_end().lines().collect();
        lines[lines.len().saturating_sub(LAST_LINES)..].join("\n")
    }

    /// The complete lines that a node has written to standard error since the last call.
    pub fn new_log_lines(&mut self, node: Node) -> Vec<String> {
        let index = usize::from(node.0) - 1;
        let bytes = self.read_log(node, |_| self.followed[index]).unwrap_or_default();
        let complete = bytes
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |end| end + 1);
        self.followed[index] += complete as u64;
        String::from_utf8_lossy(&bytes[..complete])
            .lines()
            .map(str::to_owned)
            .collect()
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for position in 0..self.running.len() {
            self.kill(Node(position as u16 + 1));
        }
    }
}

impl std::fmt::Debug for Nodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Nodes")
            .field("command", &self.command)
            .finish_non_exhaustive()
    }
}
