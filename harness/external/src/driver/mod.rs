//! Drivers: programs that perform client operations concurrently, with requests and responses as JSON Lines.
//!
//! The built-in protocols also run in a driver ([`built_in`]), so that all operations take the same path.

pub mod built_in;
mod hello;
mod limits;
mod routes;

use std::io::{self, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

pub use hello::{DriverConfig, Hello, Welcome};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use perjury_clients::message::{Request, Response};

use perjury_clients::protocol::limit;
use perjury_core::words::sanitize;
use perjury_engine::event_loop::Interrupter;
use perjury_engine::{Event, Events, StartError};
use perjury_inject::host::output;
use perjury_inject::net::{CLIENTS, Net};
use perjury_runtime::{mpsc, thread};

use crate::simulation;

/// How long a driver may take to respond to the hello message.
const WELCOME_LIMIT: Duration = Duration::from_secs(20);

/// How long the nodes get to log the requests that a driver has abandoned, before the run ends.
const CLOSING_TIME: Duration = Duration::from_millis(300);

const MAX_QUOTED_CHARS: usize = 2_000;

/// A running driver. Dropping it stops the process.
#[derive(Debug)]
pub struct Driver {
    /// `None` in a simulation.
    process: Option<Child>,
    /// The lines for its standard input. A thread writes them, so that a driver that stops reading blocks nothing else.
    input: mpsc::Sender<String>,
    /// The operations that it supports.
    pub operations: Vec<String>,
}

/// A driver inside this process: the Rust client of the public API.
pub trait EmbeddedDriver: std::fmt::Debug + Send + Sync {
    /// Starts it, and returns the function that takes requests. Dropping that ends the driver.
    fn start(&self, hello: &Hello, hear: OnOutput) -> SendRequest;

    /// Whether several clients can share a connection.
    fn can_pipeline(&self) -> bool;
}

/// Receives a driver's output, on any thread.
pub type OnOutput = std::sync::Arc<dyn Fn(DriverOutput) + Send + Sync>;

/// Hands a request to an embedded driver, without waiting for the response.
pub type SendRequest = Box<dyn FnMut(Request) -> io::Result<()>>;

/// The output of a driver.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "nearly all output is a response")]
pub enum DriverOutput {
    /// The outcome of an operation.
    Answer(Response),
    /// The driver closed its output or wrote an invalid line.
    Silent(String),
    /// The driver has exceeded a limit, and responds no more.
    OverLimit(String),
}

impl Driver {
    /// Starts a driver on the clients' side of the network. A separate thread calls `hear` with its output.
    ///
    /// # Errors
    /// If it cannot be started, or does not respond to the hello message.
    pub fn start(
        net: &mut dyn Net,
        command: Command,
        hello: &Hello,
        progress: &Events,
        on_spawn: &mut dyn FnMut(u32),
        hear: impl Fn(DriverOutput) + Send + 'static,
    ) -> Result<Self, StartError> {
        let (input, lines) = mpsc::channel();
        // The built-in driver limits its responses itself, and a line may have one in several forms.
        let line_limit = match hello.system_file {
            Some(_) => usize::MAX,
            None => limit::max_bytes(),
        };
        let (process, output) = launch(net, command, lines, line_limit)?;
        process.iter().map(Child::id).for_each(on_spawn);
        let (welcomed, welcome) = mpsc::channel();
        let interrupter = Interrupter::from_sender(welcomed.clone(), || Err(StartError::interrupted()));
        progress.send(Event::Running(&interrupter));
        let listen = move || {
            // The Antithesis SDK for Python prints this when it is imported.
            let is_banner =
                |line: &String| line.is_empty() || line.starts_with("Assertion output will be sent to: ");
            let mut lines = output.filter(|line| !line.as_ref().is_ok_and(is_banner));
            let first = lines
                .next()
                .transpose()
                .map_err(|error| StartError::new(format!("invalid response to the hello message: {error}")));
            let first =
                first.map(|line| line.map(|line| (serde_json::from_str::<Welcome>(&line).ok(), line)));
            if welcomed.send(first).is_err() {
                return;
            }
            for line in lines {
                let line = match line {
                    Ok(line) => line,
                    Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
                        return hear(DriverOutput::OverLimit(error.to_string()));
                    }
                    Err(_) => break,
                };
                if let Some(why) = line.strip_prefix(limits::REPORT) {
                    thread::sleep(CLOSING_TIME);
                    return hear(DriverOutput::OverLimit(why.to_owned()));
                }
                match serde_json::from_str(&line) {
                    Ok(response) => hear(DriverOutput::Answer(response)),
                    Err(error) => {
                        return hear(DriverOutput::Silent(format!(
                            "invalid response {:?}: {error}",
                            sanitize(&line, MAX_QUOTED_CHARS)
                        )));
                    }
                }
            }
            hear(DriverOutput::Silent(
                "it exited or closed its standard output".to_owned(),
            ));
        };
        thread::spawn(listen);
        let mut driver = Driver {
            input,
            process,
            operations: Vec::new(),
        };
        driver
            .write_message(hello)
            .map_err(|error| StartError::new(error.to_string()))?;
        match welcome.recv_timeout(WELCOME_LIMIT) {
            Ok(Ok(Some((Some(welcome), _)))) if welcome.hello == hello.hello => {
                driver.operations = welcome.ops;
                Ok(driver)
            }
            Ok(Ok(Some((_, line)))) => Err(StartError::new(format!(
                "invalid response to the hello message: {:?}; expected a line such as \
                 {{\"hello\":1,\"ops\":[\"read\",\"write\"]}}",
                sanitize(&line, MAX_QUOTED_CHARS)
            ))),
            Ok(Err(error)) => Err(error),
            Ok(Ok(None)) => Err(StartError::new(
                "it exited or closed its standard output without responding to the hello message".to_owned(),
            )),
            Err(_) => Err(StartError::timeout(format!(
                "it did not respond to the hello message within {} s",
                WELCOME_LIMIT.as_secs()
            ))),
        }
    }

    /// Its process id, which is also the id of its process group.
    pub fn id(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Queues a request.
    ///
    /// # Errors
    /// If the driver has closed its input.
    pub fn send(&mut self, request: &Request) -> io::Result<()> {
        self.write_message(request)
    }

    fn write_message(&mut self, message: &impl serde::Serialize) -> io::Result<()> {
        let mut line = serde_json::to_string(message)?;
        line.push('\n');
        self.input
            .send(line)
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = killpg(Pid::from_raw(process.id().cast_signed()), Signal::SIGKILL);
            let _ = process.wait();
        }
    }
}

type OutputLines = Box<dyn Iterator<Item = io::Result<String>> + Send>;

/// Starts a driver's process, and a thread that writes its input.
fn launch(
    net: &mut dyn Net,
    mut command: Command,
    mut input: mpsc::Receiver<String>,
    line_limit: usize,
) -> Result<(Option<Child>, OutputLines), StartError> {
    if let Some(machine) = simulation::machine() {
        let (output, lines) = mpsc::channel();
        machine.start_driver(&command, input, output);
        return Ok((None, Box::new(lines.map(Ok))));
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let program = command.get_program().to_string_lossy().into_owned();
    let mut process = net
        .spawn(CLIENTS, command)
        .map_err(|error| StartError::new(format!("{program}: {error}")))?;
    if let Some(mut stdin) = process.stdin.take() {
        thread::spawn(move || input.try_for_each(|line| stdin.write_all(line.as_bytes())));
    }
    let stdout = process.stdout.take().map(BufReader::new).into_iter();
    let lines = stdout.flat_map(move |stdout| output::lines(stdout, line_limit));
    let text = |mut line: Vec<u8>| {
        line.pop_if(|last| *last == b'\r');
        String::from_utf8(line).map_err(io::Error::other)
    };
    Ok((
        Some(process),
        Box::new(lines.map(move |line| line.and_then(text))),
    ))
}
