//! Chooses among an operation's equivalent requests. After the main phase they take turns at each node, and a read that failed is
//! retried with the same one, so that a request that works cannot hide one that does not.

use std::collections::HashMap;

use perjury_clients::message::Request;

/// The node, function, key and argument of a request.
type Identity = [String; 4];

#[derive(Debug, Default)]
pub struct Variants {
    /// The requests in flight that had a choice, by id.
    sent: HashMap<u64, (usize, Option<Identity>)>,
    turns: HashMap<(String, String), usize>,
    failed: HashMap<Identity, Vec<usize>>,
}

impl Variants {
    /// The index of the request to send, out of `count`. `random` is the choice during the main phase.
    pub fn choose(&mut self, request: &Request, count: usize, random: Option<usize>) -> usize {
        if count == 1 {
            return 0;
        }
        let Request {
            id,
            node,
            f,
            key,
            value,
            ..
        } = request;
        let identity = random
            .is_none()
            .then(|| [node.clone(), f.clone(), key.clone(), value.to_string()]);
        let retried = || self.failed.get_mut(identity.as_ref()?)?.pop();
        let variant = random.or_else(retried).unwrap_or_else(|| {
            let turn = self.turns.entry((node.clone(), f.clone())).or_default();
            std::mem::replace(turn, (*turn + 1) % count)
        });
        self.sent.insert(*id, (variant, identity));
        variant
    }

    /// Records the end of a request, and returns its index.
    pub fn finish(&mut self, id: u64, succeeded: bool) -> usize {
        let (variant, identity) = self.sent.remove(&id).unwrap_or_default();
        if let Some(identity) = identity.filter(|_| !succeeded) {
            self.failed.entry(identity).or_default().push(variant);
        }
        variant
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn final_requests_rotate_through_variants_and_repeat_a_failed_one() {
        let mut variants = Variants::default();
        let sent = [true, false, false, true, true].map(|succeeds| {
            variants.choose(&Request::default(), 2, None);
            variants.finish(0, succeeds)
        });
        assert_eq!(sent, [0, 1, 1, 1, 0]);
    }
}
