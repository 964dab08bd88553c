//! Rewrites the outgoing messages of a Byzantine node.

mod parts;

use std::collections::VecDeque;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::replica::{NodeId, Output, Replica};
use crate::traitor::{FalseMessage, Lie};
use crate::vec_map::VecMap;

/// The number of earlier messages kept per kind.
const REMEMBERED_MESSAGES: usize = 8;
/// The maximum number of attempts to find a mutation that still decodes.
const MAX_TRIES: usize = 6;
/// The maximum number of false messages buffered for the environment.
const MAX_LOGGED_LIES: usize = 64;

/// The rewriter of one node's messages.
#[derive(Clone, Debug)]
pub(crate) struct Liar<R: Replica> {
    lie: Lie,
    /// The nodes that are not Byzantine.
    correct: Vec<NodeId>,
    mutator: Mutator,
    /// The last mutated message, encoded, and its mutation, so that all receivers of a broadcast get the same one.
    latest: Option<(Vec<u8>, Option<R::Message>)>,
    earlier: parts::EarlierMessages,
    pub(crate) log: VecDeque<FalseMessage<R::Message>>,
}

impl<R: Replica> Liar<R> {
    /// Creates a rewriter whose random stream is separate from the node's.
    pub(crate) fn new(lie: Lie, correct: Vec<NodeId>, node: &ChaCha8Rng) -> Self {
        let mut rng = node.clone();
        rng.set_stream(1);
        let earlier = VecMap::new();
        Liar {
            lie,
            correct,
            mutator: Mutator { rng, earlier },
            latest: None,
            earlier: Default::default(),
            log: VecDeque::new(),
        }
    }

    /// Rewrites the messages among the outputs from index `from` on.
    // Optimised crates share a generic function only if it is never inlined. This one contains a JSON reader for each protocol.
    #[inline(never)]
    pub(crate) fn rewrite_outputs(&mut self, out: &mut Vec<Output<R>>, from: usize) {
        for output in out.split_off(from) {
            match output {
                Output::Send { to, message } if !R::is_of_a_client(&message) => self.send(to, message, out),
                other => out.push(other),
            }
        }
        self.latest = None;
    }

    fn send(&mut self, to: NodeId, truth: R::Message, out: &mut Vec<Output<R>>) {
        let deceived = to.0.is_multiple_of(2);
        let strategy = match self.lie {
            Lie::Mixed => Lie::BASIC[self.mutator.rng.random_range(0..Lie::BASIC.len())],
            strategy => strategy,
        };
        let lie = match (strategy, deceived) {
            (Lie::Silent, _) | (Lie::SilentHalf, true) => return,
            (Lie::Mixed | Lie::Usurp, _) | (Lie::SilentHalf | Lie::AlterHalf | Lie::Equivocate, false) => {
                None
            }
            (Lie::Alter | Lie::AlterHalf, _) => self.mutate(&truth, Mutator::alter),
            (Lie::Repeat, _) => self.mutate(&truth, Mutator::splice),
            (Lie::RepeatParts | Lie::ReuseParts, _) => self.recycle(&truth),
            (Lie::Forge | Lie::Equivocate | Lie::Contradict, _) => match R::FORGE {
                Some(forge) => forge(&truth),
                None => self.mutate(&truth, Mutator::alter),
            },
        };
        let Some(said) = lie else {
            return out.push(Output::Send { to, message: truth });
        };
        out.push(Output::Send {
            to,
            message: said.clone(),
        });
        if strategy == Lie::Contradict {
            let message = truth.clone();
            out.insert(out.len() - usize::from(!deceived), Output::Send { to, message });
        }
        self.record(to, said, truth);
    }

    /// Sends a received message on as this node's own. Those of Byzantine nodes are left out, since they would circle forever.
    pub(crate) fn usurp(&mut self, from: NodeId, received: &R::Message, out: &mut Vec<Output<R>>) {
        if self.lie != Lie::Usurp || !self.correct.contains(&from) || R::is_of_a_client(received) {
            return;
        }
        let rng = &mut self.mutator.rng;
        let to = self.correct[rng.random_range(0..self.correct.len())];
        if to == from {
            return;
        }
        let forged = R::FORGE
            .filter(|_| rng.random_ratio(3, 4))
            .and_then(|forge| forge(received));
        let message = forged.unwrap_or_else(|| received.clone());
        self.record(to, message.clone(), received.clone());
        out.push(Output::Send { to, message });
    }

    fn record(&mut self, to: NodeId, said: R::Message, truth: R::Message) {
        if self.log.len() == MAX_LOGGED_LIES {
            self.log.pop_front();
        }
        self.log.push_back(FalseMessage {
            to,
            said,
            instead_of: truth,
        });
    }

    /// A message with repeated or reused parts. Half of the messages stay true, so that the node keeps its role.
    fn recycle(&mut self, truth: &R::Message) -> Option<R::Message> {
        let encoded = postcard::to_allocvec(truth).ok()?;
        if self.latest.as_ref().is_none_or(|(known, _)| *known != encoded) {
            let rng = &mut self.mutator.rng;
            let lie = rng.random::<bool>().then(|| {
                let changed = if self.lie == Lie::ReuseParts {
                    self.earlier.reuse(serde_json::to_value(truth).ok()?, rng)
                } else {
                    let forged = R::FORGE.filter(|_| rng.random()).and_then(|forge| forge(truth));
                    parts::repeat(serde_json::to_value(forged.as_ref().unwrap_or(truth)).ok()?, rng)
                };
                serde_json::from_value(changed?).ok()
            });
            self.latest = Some((encoded, lie.flatten()));
        }
        self.latest.as_ref()?.1.clone()
    }

    /// A well-formed message that differs from the original, if `change` finds one.
    fn mutate(
        &mut self,
        truth: &R::Message,
        change: fn(&mut Mutator, &[u8]) -> Vec<u8>,
    ) -> Option<R::Message> {
        let encoded = postcard::to_allocvec(truth)
            .ok()
            .filter(|bytes| bytes.len() > 1)?;
        if let Some((known, lie)) = &self.latest
            && *known == encoded
        {
            return lie.clone();
        }
        for _ in 0..MAX_TRIES {
            let changed = change(&mut self.mutator, &encoded);
            if changed != encoded
                && let Ok((lie, [])) = postcard::take_from_bytes::<R::Message>(&changed)
            {
                self.latest = Some((encoded, Some(lie.clone())));
                return Some(lie);
            }
        }
        None
    }
}

/// Changes to encoded messages. The first byte, which is the message's kind, stays.
#[derive(Clone, Debug)]
struct Mutator {
    rng: ChaCha8Rng,
    earlier: VecMap<u8, Vec<Vec<u8>>>,
}

impl Mutator {
    /// A random offset, biased towards the front, where terms, views and indexes are encoded.
    fn draw_position(&mut self, length: usize) -> usize {
        let last = self.rng.random_range(1..length);
        self.rng.random_range(1..=last)
    }

    /// Changes one number, flag or character, usually by one. Keeps the varint continuation bit.
    fn alter(&mut self, message: &[u8]) -> Vec<u8> {
        let mut changed = message.to_vec();
        let byte = &mut changed[self.draw_position(message.len())];
        let low = *byte & 0x7f;
        let other = match self.rng.random_range(0..5) {
            0 | 1 => low.saturating_sub(1),
            2 | 3 => low + 1,
            _ => low + self.rng.random_range(2..100),
        };
        *byte = (*byte & 0x80) | (other & 0x7f);
        changed
    }

    /// The beginning of this message with the end of an earlier one.
    fn splice(&mut self, message: &[u8]) -> Vec<u8> {
        let (cut, index) = (
            self.draw_position(message.len()),
            self.rng.random_range(0..REMEMBERED_MESSAGES),
        );
        let earlier = self.earlier.entry(message[0]).or_default();
        earlier.resize_with(REMEMBERED_MESSAGES, || message.to_vec());
        let old = std::mem::replace(&mut earlier[index], message.to_vec());
        [&message[..cut], old.get(cut..).unwrap_or_default()].concat()
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;
    use crate::raft::{Message, Raft};

    #[test]
    fn each_strategy_deceives_the_expected_nodes() {
        // Whether each message that n2 and n3 receive is true.
        let cases: [(Lie, [&[bool]; 2]); 7] = [
            (Lie::Silent, [&[], &[]]),
            (Lie::SilentHalf, [&[], &[true]]),
            (Lie::Alter, [&[false], &[false]]),
            (Lie::AlterHalf, [&[false], &[true]]),
            (Lie::Forge, [&[false], &[false]]),
            (Lie::Equivocate, [&[false], &[true]]),
            (Lie::Contradict, [&[false, true], &[true, false]]),
        ];
        let truth = Message::TimeoutNow { term: 3 };
        for (lie, expected) in cases {
            let mut liar = Liar::<Raft>::new(lie, Vec::new(), &ChaCha8Rng::seed_from_u64(7));
            let heard = [2, 3].map(|node| {
                let mut out = Vec::new();
                liar.send(NodeId(node), truth.clone(), &mut out);
                let is_true = |output| matches!(output, Output::Send { message, .. } if message == truth);
                out.into_iter().map(is_true).collect::<Vec<_>>()
            });
            assert_eq!(heard, expected, "{lie}");
        }
    }
}
