//! Follows subscriptions, whose commands have a reply for each channel.

use super::resp;
use crate::link::{Step, Stop};

const COMMANDS: [&str; 6] = [
    "SUBSCRIBE",
    "PSUBSCRIBE",
    "SSUBSCRIBE",
    "UNSUBSCRIBE",
    "PUNSUBSCRIBE",
    "SUNSUBSCRIBE",
];

/// A command that subscribes or unsubscribes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Change(usize);

impl Change {
    pub fn parse(word: &[u8]) -> Option<Self> {
        COMMANDS
            .iter()
            .position(|command| word.eq_ignore_ascii_case(command.as_bytes()))
            .map(Self)
    }
}

pub(super) enum Incoming {
    Reply,
    Unsolicited,
    /// `left` subscriptions of the same kind remain.
    Confirmation {
        change: Change,
        left: u64,
    },
}

#[derive(Default)]
pub(super) struct Subscriptions {
    /// Of channels, patterns and shard channels.
    counts: [u64; 3],
    /// In RESP2, messages look like replies.
    is_resp2: bool,
}

impl Subscriptions {
    /// Classifies the value that `input` begins with.
    pub fn receive(&mut self, input: &[u8], expects_confirmation: bool) -> Step<Incoming> {
        let kind = resp::token(input)?.kind;
        match kind {
            b'|' => return Ok(Incoming::Unsolicited),
            b'>' => {}
            b'*' if expects_confirmation || self.is_resp2 && self.counts != [0; 3] => {}
            _ => return Ok(Incoming::Reply),
        }
        let word = resp::elements(input, 1)?.pop().unwrap_or_default();
        let Some(change) = Change::parse(word) else {
            let is_message = kind == b'>' || word.ends_with(b"message");
            return Ok(if is_message {
                Incoming::Unsolicited
            } else {
                Incoming::Reply
            });
        };
        let [_, _, total] = resp::elements(input, 3)?[..] else {
            return Err(Stop::Unreadable("an unexpected Redis reply"));
        };
        // Redis reports the sum of channels and patterns.
        let index = change.0 % 3;
        let others = [self.counts[1], self.counts[0], 0][index];
        let left = resp::number(total)?.saturating_sub(others);
        self.counts[index] = left;
        self.is_resp2 = kind == b'*';
        Ok(Incoming::Confirmation { change, left })
    }
}
