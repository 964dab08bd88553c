//! Fault injection on real machines. [`host`] starts, kills and pauses processes and injects clock and disk faults, [`net`] cuts
//! and delays the links between them, and [`remote`] does both on other hosts.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A node's supervisor serves its disk (`host/disk`), and journals each operation on the machine's monotonic clock. Only
//! `perjury_disk::crash` knows what is durable: a power failure applies the difference between two of its images. Commands join the
//! mount through `host/disk_users`. `harness/tests/inject/disk` compares the disk with a native folder and with real file systems.
//!
//! The supervisor also reports the failpoints that its tracer and its disk see, and stops a thread when a trigger says so. The control
//! node makes every choice. Requests to a store are the failpoints of a relay process beside each caller (`net/store_relay.rs`).

pub mod host;
pub mod net;
pub mod remote;
pub mod subprocess;

use std::ffi::OsString;
use std::process::ExitCode;

/// Runs one of this crate's helper processes, if the arguments (without the program's name) name one.
pub fn run_helper(mut arguments: impl Iterator<Item = OsString>) -> Option<ExitCode> {
    match arguments.next()?.to_str()? {
        subprocess::GUARD => Some(host::guard::main()),
        subprocess::COMMAND => Some(host::command::main()),
        subprocess::RELAY => Some(net::relay::main()),
        subprocess::STORE_RELAY => Some(net::store_relay::main(arguments)),
        subprocess::SUPERVISOR => Some(host::supervisor::main(arguments)),
        #[cfg(target_os = "linux")]
        subprocess::NAMESPACES => Some(net::namespaces::helper::main(arguments)),
        #[cfg(target_os = "linux")]
        subprocess::AGENT => Some(remote::agent::main(arguments)),
        _ => None,
    }
}
