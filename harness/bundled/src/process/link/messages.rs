//! Records the messages on each link.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use perjury_nemesis::Link;
use perjury_runner::{Fate, Message, Messages};

use crate::node::FRAME_HEADER_BYTES;

/// The maximum number of messages kept per run: 64 MB at 32 bytes each.
const MAX_MESSAGES: usize = 2_000_000;

/// The kind recorded for an out-of-range variant index.
const UNKNOWN: &str = "unknown";

/// The messages on all links of a cluster. The proxy thread writes them, and they are read after the run.
#[derive(Debug)]
pub(super) struct LinkMessageLog {
    epoch: Instant,
    messages: Mutex<Messages>,
    kinds: usize,
}

impl LinkMessageLog {
    pub fn new(kinds: &[&str]) -> Self {
        let mut messages = Messages::new(MAX_MESSAGES);
        for kind in kinds {
            messages.intern_kind(kind);
        }
        LinkMessageLog {
            epoch: Instant::now(),
            messages: Mutex::new(messages),
            kinds: kinds.len(),
        }
    }

    fn messages(&self) -> MutexGuard<'_, Messages> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn nanos(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.epoch).as_nanos() as u64
    }

    /// Records a delivered or dropped frame.
    pub fn add(&self, link: Link, frame: &[u8], at: Instant, arrived: Option<Instant>, fate: Fate) {
        let mut messages = self.messages();
        // Postcard encodes the variant index first. It takes one byte, since no system has 128 message kinds.
        let kind = match frame.get(FRAME_HEADER_BYTES) {
            Some(&number) if usize::from(number) < self.kinds => number,
            _ => messages.intern_kind(UNKNOWN),
        };
        messages.push(Message {
            at: self.nanos(at),
            arrived: arrived.map(|at| self.nanos(at)),
            from: link.from,
            to: link.to,
            kind,
            fate,
        });
    }

    pub fn take(&self, begin: Instant) -> Messages {
        let mut messages = std::mem::take(&mut *self.messages());
        messages.rebase_times(self.nanos(begin));
        messages
    }
}

#[cfg(test)]
mod tests {
    use perjury_nemesis::Node;

    use super::*;

    #[test]
    fn messages_before_the_start_get_time_zero() {
        let log = LinkMessageLog::new(&["A", "B"]);
        let link = Link {
            from: Node(1),
            to: Node(2),
        };
        let now = Instant::now();
        for number in [1, 9] {
            let mut frame = [0; FRAME_HEADER_BYTES + 1];
            frame[FRAME_HEADER_BYTES] = number;
            log.add(link, &frame, now, Some(now), Fate::Delivered);
        }
        let messages = log.take(now + std::time::Duration::from_secs(1));
        assert_eq!(messages.kinds, ["A", "B", UNKNOWN]);
        let kept: Vec<_> = messages
            .kept()
            .map(|message| (message.at, message.kind))
            .collect();
        assert_eq!(kept, [(0, 1), (0, 2)]);
    }
}
