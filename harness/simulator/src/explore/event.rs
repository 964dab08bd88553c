//! The events of a node, identified by number.

/// An event that can happen to a node, in 32 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeEvent {
    /// This message arrives.
    Message(u32),
    /// This timer fires.
    Timer(u32),
    /// This operation's request arrives; attempts are counted from 0.
    Request(u32, u8),
    /// An fsync.
    Sync,
    /// A crash that keeps this many unsynced writes.
    Crash(u32),
}

const KIND: u32 = 28;

impl NodeEvent {
    pub(super) fn number(self) -> u32 {
        match self {
            NodeEvent::Message(message) => message,
            NodeEvent::Timer(timer) => 1 << KIND | timer,
            NodeEvent::Request(operation, attempt) => 2 << KIND | operation << 8 | u32::from(attempt),
            NodeEvent::Sync => 3 << KIND,
            NodeEvent::Crash(kept) => 4 << KIND | kept,
        }
    }

    pub(super) fn of(number: u32) -> Self {
        let rest = number & ((1 << KIND) - 1);
        match number >> KIND {
            0 => NodeEvent::Message(rest),
            1 => NodeEvent::Timer(rest),
            2 => NodeEvent::Request(rest >> 8, rest as u8),
            3 => NodeEvent::Sync,
            _ => NodeEvent::Crash(rest),
        }
    }
}
