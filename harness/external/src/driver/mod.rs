//! Drivers: programs that perform client operations concurrently, with requests and responses as JSON Lines.
//!
//! The built-in protocols also run in a driver ([`built_in`]), so that all operations take the same path.

pub mod built_in;
mod hello;
mod routes;

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

pub use hello::{DriverConfig, Hello, Welcome};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use perjury_clients::message::{Request, Response};

use perjury_engine::StartError;
use perjury_inject::net::{CLIENTS, Net};

/// How long a driver may take to respond to the hello message.
const WELCOME_LIMIT: Duration = Duration::from_secs(20);

/// A running driver. Dropping it stops the process.
#[derive(Debug)]
pub struct Driver {
    process: Child,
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
pub enum DriverOutput {
    /// The outcome of an operation.
    Answer(Response),
    /// The driver closed its output or wrote an invalid line.
    Silent(String),
}

impl Driver {
    /// Starts a driver on the clients' side of the network. A separate thread calls `hear` with its output.
    ///
    /// # Errors
    /// If it cannot be started, or does not respond to the hello message.
    pub fn start(
        net: &mut dyn Net,
        mut command: Command,
        hello: &Hello,
        hear: impl Fn(DriverOutput) + Send + 'static,
    ) -> Result<Self, StartError> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let program = command.get_program().to_string_lossy().into_owned();
        let mut process = net
            .spawn(CLIENTS, command)
            .map_err(|error| StartError::new(format!("{program}: {error}")))?;
        let output = process.stdout.take();
        let (welcomed, welcome) = mpsc::channel();
        let listen = move || {
            let lines = output.map(BufReader::new).into_iter().flat_map(BufRead::lines);
            // The Antithesis SDK for Python prints this when it is imported.
            let is_banner =
                |line: &String| line.is_empty() || line.starts_with("Assertion output will be sent to: ");
            let mut lines = lines.filter(|line| !line.as_ref().is_ok_and(is_banner));
            let first = lines.next().and_then(Result::ok);
            let first = first.map(|line| (serde_json::from_str::<Welcome>(&line).ok(), line));
            if welcomed.send(first).is_err() {
                return;
            }
            for line in lines {
                let Ok(line) = line else { break };
                match serde_json::from_str(&line) {
                    Ok(response) => hear(DriverOutput::Answer(response)),
                    Err(error) => {
                        return hear(DriverOutput::Silent(format!(
                            "invalid response {line:?}: {error}"
                        )));
                    }
                }
            }
            hear(DriverOutput::Silent(
                "it exited or closed its standard output".to_owned(),
            ));
        };
        std::thread::spawn(listen);
        let (input, lines) = mpsc::channel::<String>();
        if let Some(mut stdin) = process.stdin.take() {
            std::thread::spawn(move || lines.iter().try_for_each(|line| stdin.write_all(line.as_bytes())));
        }
        let mut driver = Driver {
            input,
            process,
            operations: Vec::new(),
        };
        driver
            .write_message(hello)
            .map_err(|error| StartError::new(error.to_string()))?;
        match welcome.recv_timeout(WELCOME_LIMIT) {
            Ok(Some((Some(welcome), _))) if welcome.hello == hello.hello => {
                driver.operations = welcome.ops;
                Ok(driver)
            }
            Ok(Some((_, line))) => Err(StartError::new(format!(
                "invalid response to the hello message: {line:?}; expected a line such as \
                 {{\"hello\":1,\"ops\":[\"read\",\"write\"]}}"
            ))),
            Ok(None) => Err(StartError::new(
                "it exited or closed its standard output without responding to the hello message".to_owned(),
            )),
            Err(_) => Err(StartError::timeout(format!(
                "it did not respond to the hello message within {} s",
                WELCOME_LIMIT.as_secs()
            ))),
        }
    }

    /// Its process id, which is also the id of its process group.
    pub fn id(&self) -> u32 {
        self.process.id()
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
        let _ = killpg(Pid::from_raw(self.process.id().cast_signed()), Signal::SIGKILL);
        let _ = self.process.wait();
    }
}
