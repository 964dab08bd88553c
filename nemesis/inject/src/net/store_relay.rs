//! The process that relays a node's requests to its stores, and makes them failpoints.
//!
//! It runs in the node's part of the network, so partitions still apply. It outlives the node's program, as a request in the
//! network does. It takes a supervisor's commands for failpoints, and sends the same reports.

use std::collections::HashSet;
use std::ffi::OsString;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener};
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::sync::{Arc, Mutex, PoisonError};

use perjury_nemesis::Node;
use perjury_nemesis::faults::failpoint::UNREADABLE;
use perjury_relay::{Decision, Hooks, Protocol};
use serde::Deserialize;
use serde_json::json;

use super::Net;
use crate::host::failpoints::{Action, Class, Failpoints, Point};
use crate::host::spawn;
use crate::host::supervisor::{Report, SupervisorCommand, SupervisorHandle, send_report};
use crate::subprocess;

/// Further points are named without their subject. Keys that are random words would make them endless.
const MAX_NAMES: usize = 500;

/// Starts a node's relay, and returns it with the address that leads to each store. `this` is Perjury's executable, by default
/// the running one.
///
/// # Errors
/// If the process cannot be started, or cannot listen.
pub fn start(
    net: &mut dyn Net,
    this: Option<&Path>,
    node: Node,
    stores: &[(SocketAddrV4, Protocol)],
) -> io::Result<(SupervisorHandle, Vec<SocketAddrV4>)> {
    let mut command = spawn::this_program(this)?;
    command
        .args([subprocess::STORE_RELAY, &json!(stores).to_string()])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut process = net.spawn(node, command)?;
    // Without a buffer, so that the reports stay in the pipe.
    let output = process.stdout.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
    let addresses = Vec::deserialize(&mut serde_json::Deserializer::from_reader(output));
    Ok((SupervisorHandle::new(process), addresses?))
}

/// Runs the relay until its input ends. The argument is the list of stores, as JSON.
pub fn main(mut arguments: impl Iterator<Item = OsString>) -> ExitCode {
    match run(&arguments.next().unwrap_or_default().to_string_lossy()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "the relay to a store: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(stores: &str) -> io::Result<()> {
    let points = Arc::new(RequestPoints {
        failpoints: Failpoints::new(|id, point| send_report(&Report::Reached(id, point.clone()))),
        names: Mutex::default(),
    });
    let mut addresses = Vec::new();
    for (store, protocol) in serde_json::from_str::<Vec<(SocketAddrV4, Protocol)>>(stores)? {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        addresses.push(listener.local_addr()?);
        let hooks: Arc<dyn Hooks> = points.clone();
        std::thread::spawn(move || {
            let error = perjury_relay::serve(&listener, store.into(), protocol, &hooks);
            send_report(&Report::Failed(error.to_string()));
        });
    }
    writeln!(io::stdout(), "{}", json!(addresses))?;
    for line in io::stdin().lines() {
        match serde_json::from_str(&line?)? {
            SupervisorCommand::Survey => points.failpoints.survey(),
            SupervisorCommand::Arm(trigger) => points.failpoints.arm(trigger),
            SupervisorCommand::Release(id, action) => points.failpoints.release(id, action),
            other => return Err(io::Error::other(format!("unexpected command {other:?}"))),
        }
    }
    Ok(())
}

struct RequestPoints {
    failpoints: Failpoints,
    names: Mutex<HashSet<String>>,
}

impl RequestPoints {
    fn bounded(&self, name: &str) -> String {
        let mut names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() < MAX_NAMES {
            names.insert(name.to_owned());
        }
        names
            .get(name)
            .cloned()
            .unwrap_or_else(|| Vec::from_iter(name.split(' ').take(2)).join(" "))
    }

    fn pass(&self, name: String, class: Class) -> Option<u64> {
        let trigger = self.failpoints.pass(&Point { name, class });
        let passed = self.failpoints.take_unreported();
        if !passed.is_empty() {
            send_report(&Report::Passed(passed));
        }
        trigger
    }
}

impl Hooks for RequestPoints {
    fn at(&self, point: &perjury_relay::Point) -> Decision {
        let class = Class::Request {
            access: point.access,
            is_after: point.is_after,
            can_fail: point.can_fail,
        };
        let trigger = self.pass(self.bounded(&point.name), class);
        match trigger.map(|id| self.failpoints.wait_unless(id, || false)) {
            None | Some(Action::Continue) => Decision::Continue,
            Some(Action::Fail | Action::DropPages) => Decision::Fail,
            // Clients handle a reset and an orderly close in different code, so both have to occur.
            Some(Action::Close) if trigger.is_some_and(|id| id.is_multiple_of(3)) => Decision::Reset,
            Some(Action::Close) => Decision::Close,
        }
    }

    fn unreadable(&self, what: &'static str) {
        self.pass(format!("{UNREADABLE}{what}"), Class::Unreadable);
    }
}
