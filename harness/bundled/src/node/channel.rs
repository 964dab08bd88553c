//! A FIFO channel to another node, over frames that may be lost, duplicated or reordered.
//!
//! Each end identifies its side by an increasing number, and the pair identifies a connection. A connection's frames are
//! numbered from 0. A frame that arrives early waits briefly for the missing ones. If they do not arrive, the connection is
//! reset: the end that noticed picks a new number, and the other end learns it from the next frame. Frames of the old
//! connection are discarded on arrival.

use std::collections::BTreeMap;
use std::time::Duration;

/// How long out-of-order frames wait for the missing ones before the connection is reset.
const GAP_TIMEOUT: Duration = Duration::from_millis(100);

/// The maximum number of buffered out-of-order frames.
const MAX_EARLY_FRAMES: usize = 4096;

/// Identifies a frame's connection and its position in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    /// The id of the sender's end.
    pub from: u64,
    /// The id of the receiver's end, as the sender knows it; 0 if unknown.
    pub to: u64,
    /// The sequence number.
    pub number: u64,
}

pub(super) const STAMP_BYTES: usize = 24;

impl Stamp {
    pub fn encode(self) -> [u8; STAMP_BYTES] {
        let mut bytes = [0; STAMP_BYTES];
        for (chunk, word) in bytes.chunks_exact_mut(8).zip([self.from, self.to, self.number]) {
            chunk.copy_from_slice(&word.to_le_bytes());
        }
        bytes
    }

    pub fn decode(bytes: &[u8; STAMP_BYTES]) -> Self {
        let word = |index: usize| {
            let mut word = [0; 8];
            word.copy_from_slice(&bytes[8 * index..8 * index + 8]);
            u64::from_le_bytes(word)
        };
        Stamp {
            from: word(0),
            to: word(1),
            number: word(2),
        }
    }
}

/// The result of receiving a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Arrival<M> {
    /// The connection broke, and there is a new one.
    Broken,
    /// The next message.
    Message(M),
}

/// One end of the connections with one peer.
#[derive(Debug)]
pub(super) struct Channel<M> {
    mine: u64,
    theirs: u64,
    next_out: u64,
    next_in: u64,
    early: BTreeMap<u64, M>,
    missing_since: Option<Duration>,
}

impl<M> Channel<M> {
    /// Creates the end of a node that was started `incarnation` times before.
    pub fn new(incarnation: u64) -> Self {
        Channel {
            mine: (incarnation + 1) << 32,
            theirs: 0,
            next_out: 0,
            next_in: 0,
            early: BTreeMap::new(),
            missing_since: None,
        }
    }

    /// The stamp of the next message.
    pub fn next_stamp(&mut self) -> Stamp {
        let stamp = self.greeting_stamp();
        self.next_out += 1;
        stamp
    }

    /// The stamp of a frame without a message.
    pub fn greeting_stamp(&self) -> Stamp {
        Stamp {
            from: self.mine,
            to: self.theirs,
            number: self.next_out,
        }
    }

    fn begin(&mut self, out: &mut Vec<Arrival<M>>) {
        (self.next_out, self.next_in) = (0, 0);
        self.early.clear();
        self.missing_since = None;
        out.push(Arrival::Broken);
    }

    /// Processes a frame and its optional message at `now`, and appends the results to `out`. Returns whether the peer needs a
    /// greeting because it does not know this end.
    pub fn receive_frame(
        &mut self,
        stamp: Stamp,
        message: Option<M>,
        now: Duration,
        out: &mut Vec<Arrival<M>>,
    ) -> bool {
        if stamp.from < self.theirs {
            return false;
        }
        if stamp.from > self.theirs {
            self.theirs = stamp.from;
            self.begin(out);
        }
        if stamp.to != self.mine {
            return true;
        }
        let Some(message) = message.filter(|_| stamp.number >= self.next_in) else {
            return false;
        };
        self.early.insert(stamp.number, message);
        let before = self.next_in;
        while let Some(message) = self.early.remove(&self.next_in) {
            out.push(Arrival::Message(message));
            self.next_in += 1;
        }
        if self.early.is_empty() {
            self.missing_since = None;
            return false;
        }
        let since = match self.missing_since {
            Some(since) if before == self.next_in => since,
            _ => now,
        };
        self.missing_since = Some(since);
        if now.saturating_sub(since) < GAP_TIMEOUT && self.early.len() < MAX_EARLY_FRAMES {
            return false;
        }
        self.mine += 1;
        self.begin(out);
        true
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    type Arrived = Vec<Arrival<u64>>;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Two ends that have exchanged greetings.
    fn pair() -> (Channel<u64>, Channel<u64>) {
        let (mut one, mut other) = (Channel::new(0), Channel::new(0));
        let mut out = Vec::new();
        assert!(
            other.receive_frame(one.greeting_stamp(), None, ms(0), &mut out),
            "an unknown peer is greeted"
        );
        assert!(!one.receive_frame(other.greeting_stamp(), None, ms(0), &mut out));
        assert_eq!(out, [Arrival::Broken, Arrival::Broken]);
        (one, other)
    }

    #[test]
    fn reordered_and_duplicated_frames_arrive_once_and_in_order() {
        let (mut one, mut other) = pair();
        let stamps: Vec<Stamp> = (0..4).map(|_| one.next_stamp()).collect();
        let mut out: Arrived = Vec::new();
        for index in [0, 2, 2, 3, 1, 0] {
            other.receive_frame(stamps[index], Some(index as u64), ms(index as u64), &mut out);
        }
        assert_eq!(out, [0, 1, 2, 3].map(Arrival::Message));
    }

    #[test]
    fn lasting_gap_breaks_the_connection_at_both_ends() {
        let (mut one, mut other) = pair();
        let mut out: Arrived = Vec::new();
        let (_lost, second, third) = (one.next_stamp(), one.next_stamp(), one.next_stamp());
        assert!(!other.receive_frame(second, Some(2), ms(0), &mut out));
        assert!(
            other.receive_frame(third, Some(3), ms(101), &mut out),
            "a greeting is due"
        );
        assert_eq!(out, [Arrival::Broken]);
        // Frames sent before the sender learns of the break are discarded.
        assert!(other.receive_frame(one.next_stamp(), Some(4), ms(102), &mut out));
        out.clear();
        one.receive_frame(other.greeting_stamp(), None, ms(103), &mut out);
        assert_eq!(out, [Arrival::Broken]);
        other.receive_frame(one.next_stamp(), Some(5), ms(104), &mut out);
        assert_eq!(out, [Arrival::Broken, Arrival::Message(5)]);
    }

    #[test]
    fn restarted_peer_begins_a_new_connection() {
        let (mut one, _) = pair();
        let mut again: Channel<u64> = Channel::new(1);
        let mut out: Arrived = Vec::new();
        assert!(
            one.receive_frame(again.next_stamp(), Some(1), ms(5), &mut out),
            "a greeting is due"
        );
        again.receive_frame(one.next_stamp(), Some(7), ms(6), &mut out);
        assert_eq!(out, [Arrival::Broken, Arrival::Broken, Arrival::Message(7)]);
    }

    #[test]
    fn messages_within_a_connection_have_no_gaps_under_packet_faults() {
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let mut ends = [Channel::new(0), Channel::new(0)];
        // Frames in flight by arrival time: receiver, stamp and message.
        let mut in_flight: BTreeMap<(u64, u64), (usize, Stamp, Option<u64>)> = BTreeMap::new();
        let (mut count, mut sent, mut expects) = (0, [0; 2], [None; 2]);
        let (mut arrived, mut breaks) = (0, 0);
        for now in 0..60_000u64 {
            if now % 7 == 0 {
                let end = rng.random_range(0..2);
                let stamp = ends[end].next_stamp();
                for _ in 0..rng.random_range(1..3) {
                    let lost = rng.random_range(0..100) < 3;
                    let delay = rng.random_range(1..30);
                    count += 1;
                    if !lost {
                        in_flight.insert((now + delay, count), (1 - end, stamp, Some(sent[end])));
                    }
                }
                sent[end] += 1;
            }
            while in_flight.first_key_value().is_some_and(|((at, _), _)| *at <= now) {
                let Some((_, (end, stamp, message))) = in_flight.pop_first() else {
                    break;
                };
                let mut out = Vec::new();
                if ends[end].receive_frame(stamp, message, ms(now), &mut out) {
                    count += 1;
                    in_flight.insert((now + 1, count), (1 - end, ends[end].greeting_stamp(), None));
                }
                for arrival in out {
                    match arrival {
                        Arrival::Broken => {
                            expects[end] = None;
                            breaks += 1;
                        }
                        Arrival::Message(number) => {
                            assert!(expects[end].is_none_or(|next| next == number), "a gap");
                            expects[end] = Some(number + 1);
                            arrived += 1;
                        }
                    }
                }
            }
        }
        assert!(
            arrived > 2_000 && breaks > 20,
            "{arrived} arrived, {breaks} breaks"
        );
    }
}
