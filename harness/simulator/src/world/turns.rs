//! Records every turn of every process and the runner's inputs, so that real processes can repeat the run in lockstep.

use std::collections::BTreeSet;

use perjury_nemesis::Node;
use perjury_runner::Input;
use perjury_systems::api::Request;
use perjury_systems::driver::Clocks;
use perjury_systems::replica::{LogWrite, Lsn, NodeId, Output, Replica};

use super::RollingHash;

/// A run recorded for a lockstep replay. Times are in nanoseconds since the start.
#[derive(Debug, Default)]
pub struct TurnLog {
    /// The events with their times, in order.
    pub events: Vec<(u64, LockstepEvent)>,
    /// The reason why real processes cannot repeat the run, if there is one.
    pub obstacle: Option<&'static str>,
    /// Attempts whose response has not reached the client yet.
    replied: BTreeSet<u64>,
}

/// An event of a recorded run.
#[derive(Debug)]
#[allow(missing_docs, reason = "most fields are explained by their names")]
pub enum LockstepEvent {
    /// A node takes a turn.
    Turn(Turn),
    /// A node's process is killed, if it is running.
    Kill {
        node: Node,
        /// The number of unsynced writes that survive, oldest first.
        keeps: u64,
    },
    /// The disk of a stopped node is wiped.
    Wipe { node: Node },
    /// The runner receives an input.
    Input {
        input: Input,
        /// Whether the input is a node's response.
        replied: bool,
    },
}

/// One turn of a node.
#[derive(Debug)]
pub struct Turn {
    /// The node.
    pub node: Node,
    /// The readings of its monotonic and its wall clock.
    pub clocks: Clocks,
    /// The event that starts the turn.
    pub what: TurnKind,
    /// If the node is killed during the turn, the number of outputs that were executed before.
    pub done: Option<u64>,
    /// A hash of the turn's outputs and the resulting state ([`effect_hash`]).
    pub effect: u64,
    /// Whether the node panics.
    pub dies: bool,
}

/// The event that starts a turn.
#[derive(Debug)]
pub enum TurnKind {
    /// It starts.
    Boot,
    /// A message arrives.
    Message {
        /// The sender.
        from: Node,
        /// Its name.
        name: &'static str,
        /// Its index among the messages of this name on this link, counted from 1.
        nth: u32,
    },
    /// A timer fires.
    Timers,
    /// Its writes became durable up to a position.
    Durable {
        /// The last position.
        lsn: Lsn,
    },
    /// A request arrives.
    Request {
        /// The ID of the runner's attempt, or a number that no attempt uses.
        ticket: u64,
        /// The request.
        request: Request,
    },
    /// Its connection with another node broke.
    Disconnected {
        /// The peer.
        peer: NodeId,
    },
}

impl TurnLog {
    /// How many turns there are.
    pub fn count_turns(&self) -> usize {
        let turns = self
            .events
            .iter()
            .filter(|(_, event)| matches!(event, LockstepEvent::Turn(_)));
        turns.count()
    }

    pub(crate) fn last_turn(&mut self) -> Option<&mut Turn> {
        self.events.iter_mut().rev().find_map(|(_, event)| match event {
            LockstepEvent::Turn(turn) => Some(turn),
            _ => None,
        })
    }

    /// Records that a node responded to an attempt.
    pub(crate) fn on_replied(&mut self, attempt: u64) {
        self.replied.insert(attempt);
    }

    /// Records that an attempt timed out.
    pub(crate) fn given_up(&mut self, attempt: u64) {
        self.replied.remove(&attempt);
    }

    pub(crate) fn record_input(&mut self, at: u64, input: &Input) {
        let replied = matches!(input, Input::Answer { attempt, .. } if self.replied.remove(attempt));
        let input = input.clone();
        self.events.push((at, LockstepEvent::Input { input, replied }));
    }
}

/// A hash of a node's outputs and state. It is the same in every environment.
pub fn effect_hash<R: Replica>(outputs: &[Output<R>], replica: &R) -> u64 {
    let mut hash = RollingHash::default();
    for output in outputs {
        match output {
            Output::Write { lsn, what } => {
                hash.mix_word(lsn.0);
                match what {
                    LogWrite::Record(record) => hash.mix_value(record),
                    LogWrite::Snapshot(bytes) => hash.mix_value(bytes),
                }
            }
            Output::Release(before) => hash.mix_word(before.0),
            Output::Send { to, message } => {
                hash.mix_word(u64::from(to.0));
                hash.mix_value(message);
            }
            Output::Reply { id, response } => {
                hash.mix_word(id.0);
                hash.mix_value(response);
            }
            Output::Trace(trace) => hash.mix_value(trace),
        }
    }
    hash.mix_value(&without_addresses(&format!("{replica:?}")));
    hash.value()
}

/// Mutants are function pointers, whose `Debug` output is an address that differs between processes.
fn without_addresses(state: &str) -> String {
    let mut parts = state.split("0x");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        text.push_str(part.trim_start_matches(|c: char| c.is_ascii_hexdigit()));
    }
    text
}
