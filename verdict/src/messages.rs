//! The messages between nodes that an environment observed. The report draws its space-time diagram from them.

use std::collections::VecDeque;

use perjury_nemesis::Node;
use serde::{Deserialize, Serialize};

/// What happened to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// It was delivered normally.
    Delivered,
    /// It never arrived: a fault or the network dropped it, or the receiver was down.
    Dropped,
    /// It was delayed, and may have been overtaken by later messages.
    Delayed,
    /// It is an extra copy of another message.
    Duplicated,
}

impl Fate {
    /// All fates, in the order of the counters.
    pub const ALL: [Fate; 4] = [Fate::Delivered, Fate::Dropped, Fate::Delayed, Fate::Duplicated];

    /// The fate's name in reports.
    pub fn word(self) -> &'static str {
        match self {
            Fate::Delivered => "delivered",
            Fate::Dropped => "dropped",
            Fate::Delayed => "delayed",
            Fate::Duplicated => "duplicated",
        }
    }
}

/// One message between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message {
    /// When it was sent, in nanoseconds since the start.
    pub at: u64,
    /// When it arrived; `None` if it never did.
    pub arrived: Option<u64>,
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
    /// The message's kind, as an index into [`Messages::kinds`].
    pub kind: u8,
    /// The fate.
    pub fate: Fate,
}

/// The messages of a run. All are counted, and the most recent are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Messages {
    /// The names of the kinds.
    pub kinds: Vec<String>,
    /// For each kind, the number of messages with each fate, in the order of [`Fate::ALL`].
    pub counts: Vec<[u64; 4]>,
    kept: VecDeque<Message>,
    capacity: usize,
    forgotten: u64,
}

impl Messages {
    /// An empty log that keeps at most `most` messages, at 32 bytes each.
    pub fn new(most: usize) -> Self {
        Messages {
            capacity: most,
            ..Messages::default()
        }
    }

    /// Returns the index of a kind in [`Messages::kinds`], adding it if necessary. Kinds beyond the range of `u8` share the
    /// last index.
    pub fn intern_kind(&mut self, name: &str) -> u8 {
        let place = self.kinds.iter().position(|known| known == name);
        let place = place.unwrap_or_else(|| {
            if self.kinds.len() <= usize::from(u8::MAX) {
                self.kinds.push(name.to_owned());
            }
            self.kinds.len() - 1
        });
        place as u8
    }

    /// Records a message and returns its number, for [`Messages::mark_lost`].
    pub fn push(&mut self, message: Message) -> u64 {
        let kind = usize::from(message.kind);
        if self.counts.len() <= kind {
            self.counts.resize(kind + 1, [0; 4]);
        }
        self.counts[kind][message.fate as usize] += 1;
        self.kept.push_back(message);
        if self.kept.len() > self.capacity {
            self.kept.pop_front();
            self.forgotten += 1;
        }
        self.forgotten + self.kept.len() as u64 - 1
    }

    /// Marks a message in flight as dropped, because the receiver was down.
    pub fn mark_lost(&mut self, number: u64) {
        let Some(place) = number.checked_sub(self.forgotten) else {
            return;
        };
        if let Some(message) = self.kept.get_mut(place as usize) {
            let counts = &mut self.counts[usize::from(message.kind)];
            counts[message.fate as usize] -= 1;
            counts[Fate::Dropped as usize] += 1;
            message.fate = Fate::Dropped;
            message.arrived = None;
        }
    }

    /// The messages that were kept, in the order in which they were sent.
    pub fn kept(&self) -> impl ExactSizeIterator<Item = &Message> + Clone + '_ {
        self.kept.iter()
    }

    /// The number of older messages that were discarded.
    pub fn count_forgotten(&self) -> u64 {
        self.forgotten
    }

    /// Makes all times relative to `start`, which is in nanoseconds on the same clock.
    pub fn rebase_times(&mut self, start: u64) {
        for message in &mut self.kept {
            message.at = message.at.saturating_sub(start);
            message.arrived = message.arrived.map(|at| at.saturating_sub(start));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(at: u64) -> Message {
        Message {
            at,
            arrived: Some(at + 5),
            from: Node(1),
            to: Node(2),
            kind: 0,
            fate: Fate::Delivered,
        }
    }

    #[test]
    fn the_newest_messages_are_kept_and_all_are_counted() {
        let mut messages = Messages::new(2);
        assert_eq!(messages.intern_kind("Append"), 0);
        let numbers: Vec<u64> = (0..4).map(|at| messages.push(message(at))).collect();
        assert_eq!(numbers, [0, 1, 2, 3]);
        assert_eq!(
            messages.kept().map(|message| message.at).collect::<Vec<_>>(),
            [2, 3]
        );
        messages.mark_lost(0);
        messages.mark_lost(3);
        assert_eq!(messages.counts, [[3, 1, 0, 0]]);
        let last = messages.kept().last().expect("a message");
        assert_eq!((last.fate, last.arrived), (Fate::Dropped, None));
    }
}
