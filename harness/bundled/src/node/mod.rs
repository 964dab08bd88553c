//! A node's process: one replica with sockets, a disk and a clock.
//!
//! The control node starts the process and controls it over standard input and output. The first input line is the
//! [`NodeConfig`], further lines are [`NodeCommand`]s; output lines are [`NodeReport`]s. When the input ends the control node
//! is gone, and the process exits at once.
//!
//! ```text
//!  HTTP tasks ──┐                       ┌─> peers: one queue and one connection each
//!  peer tasks ──┼─> mailbox ─> protocol ┼─> disk thread: write, fsync ─> mailbox
//!  stdin thread ┘                       └─> replies
//! ```
//!
//! Sockets and the protocol share one thread because nodes outnumber cores, so more threads would only add overhead. The disk
//! has its own thread, so that an fsync does not block the protocol.

pub mod bit_flip;
mod channel;
pub mod clock;
pub mod config;
mod crash;
mod disk;
mod kinds;
mod lockstep;
mod memory;
mod peers;
mod protocol;
mod server;
pub mod storage;
mod systems;
mod trace;

pub use config::{ClockReadings, DiskCondition, NextTurn, NodeAction, NodeCommand, NodeConfig, NodeReport};
pub use memory::MemoryStore;
pub use peers::{FRAME_HEADER_BYTES, FRAME_VERSION, MAX_FRAME_BYTES};
pub use systems::{message_kinds, names, validate};

use std::io::{BufRead, Write};
use std::process::ExitCode;

/// Exit code of a node that found its log damaged and must not start from it.
pub const EXIT_CORRUPT: u8 = 65;

/// Exit code of a node whose disk failed: a write or an fsync that did not succeed is never tried again.
pub const EXIT_DISK: u8 = 74;

/// Exit code of a node that could not start because of its configuration, directory or ports.
pub const EXIT_START: u8 = 78;

/// Runs a node: reads the configuration from standard input and serves until it is killed.
pub fn main() -> ExitCode {
    let mut line = String::new();
    if let Err(error) = std::io::stdin().lock().read_line(&mut line) {
        return exit_with(EXIT_START, &format!("cannot read the configuration: {error}"));
    }
    match serde_json::from_str::<NodeConfig>(&line) {
        Ok(config) => systems::run(config),
        Err(error) => exit_with(
            EXIT_START,
            &format!("invalid configuration on standard input: {error}"),
        ),
    }
}

/// Writes a line with the time to standard error, which the control node keeps as the node's log.
pub(crate) fn log(message: &str) {
    let now = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap_or_default();
    // There is nowhere to report a failure to log.
    let _ = writeln!(
        std::io::stderr().lock(),
        "{}.{:06} {message}",
        clock::time_of_day(now),
        now.subsec_micros()
    );
}

pub(crate) fn exit_with(code: u8, message: &str) -> ExitCode {
    log(message);
    ExitCode::from(code)
}
