//! What Perjury's own tests replace to run a cluster in virtual time. Everything above these seams is the code that ships.

use std::cell::Cell;
use std::path::PathBuf;
use std::process::Command;

use perjury_inject::net::Net;
use perjury_nemesis::Node;
use perjury_runtime::mpsc::{Receiver, Sender};

/// A machine without processes. It has no disks, clock faults or failpoints.
pub trait Machine {
    /// A network whose nodes each have a [host](Net::remote_host), which starts their programs.
    fn network(&self) -> Box<dyn Net>;

    /// The directory for the data of the latest network's nodes.
    fn root(&self) -> PathBuf;

    /// Starts a driver, with channels for the lines of its standard input and output.
    fn start_driver(&self, command: &Command, input: Receiver<String>, output: Sender<String>);

    /// See [`perjury_inject::net::relay::Relay::lose`].
    fn lose_responses(&self, node: Node, percent: u8) -> u64;
}

thread_local! {
    static MACHINE: Cell<Option<&'static dyn Machine>> = const { Cell::new(None) };
}

/// Sets the machine of this thread's clusters while its time is [virtual](perjury_runtime::simulate).
pub fn install(machine: &'static dyn Machine) {
    MACHINE.set(Some(machine));
}

pub(crate) fn machine() -> Option<&'static dyn Machine> {
    MACHINE.get().filter(|_| perjury_runtime::is_simulated())
}
