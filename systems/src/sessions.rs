//! Client sessions: a request that is sent twice is applied once (Raft thesis §6.3).
//!
//! The session table is part of the replicated state: it changes only when the log is applied, and snapshots include
//! it. It keeps every client's highest applied sequence number forever (16 bytes per client), and the matching response
//! for the most recently active clients. A response can therefore be evicted, but a request is never applied twice.
//! Eviction depends only on the log.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::api::{Failure, Reply, Session};
use crate::digest::digest;

/// A response as the table stores it.
pub type Outcome = Result<Reply, Failure>;

/// The state of a client's session.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SessionState {
    /// The highest sequence that was applied.
    pub sequence: u64,
    /// The position of the client's last request.
    pub touched: u64,
    /// The response to that sequence number, unless it was evicted.
    pub answer: Option<Outcome>,
}

/// The decision about a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The request is new: apply it, then [`Sessions::record`] the response.
    New,
    /// The request was already applied: return this response without applying it again.
    Answered(Outcome),
}

/// A client's entry in the table.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SessionEntry {
    known: SessionState,
    /// This entry's contribution to the table's hash.
    share: u64,
}

impl SessionEntry {
    /// Whether the client's last request was at `position` and its response is still cached.
    fn answered_at(&self, position: u64) -> bool {
        self.known.touched == position && self.known.answer.is_some()
    }
}

/// The slack of stale entries in `activity` before it is compacted.
const MAX_STALE_ENTRIES: usize = 64;

/// The table.
#[derive(Clone, Debug, Default)]
pub struct Sessions {
    clients: BTreeMap<u64, SessionEntry>,
    /// The eviction queue of (position, client), oldest first. An entry is stale if the client has a later request or
    /// no cached response. Stale entries are removed in batches.
    activity: VecDeque<(u64, u64)>,
    /// The number of cached responses.
    answered: usize,
    hash: u64,
}

impl PartialEq for Sessions {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash && self.clients == other.clients
    }
}

impl Eq for Sessions {}

impl Sessions {
    /// A hash of the table, kept up to date with every change.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// How many clients are known.
    pub fn len(&self) -> usize {
        self.clients.len()
    }

    /// Whether no client is known.
    pub fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    /// The highest sequence of a client that was applied.
    pub fn last_sequence(&self, client: u64) -> Option<u64> {
        self.clients.get(&client).map(|kept| kept.known.sequence)
    }

    /// Decides how to handle a request, given its client's `last` applied sequence number from [`Sessions::last_sequence`].
    ///
    /// An older request was superseded by its own client. Whether it was applied is no longer known, so the response
    /// must not report a definite failure.
    pub fn admit_request(&self, session: Session) -> Admission {
        let Some(SessionEntry { known, .. }) = self.clients.get(&session.client) else {
            return Admission::New;
        };
        if session.sequence > known.sequence {
            return Admission::New;
        }
        let forgotten = |reason: &str| {
            Admission::Answered(Err(Failure::Indefinite {
                reason: reason.to_owned(),
            }))
        };
        if session.sequence < known.sequence {
            return forgotten("the client has sent a later request; what came of this one is forgotten");
        }
        match &known.answer {
            Some(answer) => Admission::Answered(answer.clone()),
            None => forgotten("it was applied, and the answer is forgotten"),
        }
    }

    /// Stores the response to a request that was applied at `position`. Responses beyond `capacity` are evicted, oldest
    /// first.
    pub fn record(&mut self, session: Session, position: u64, answer: Outcome, capacity: usize) {
        let known = SessionState {
            sequence: session.sequence,
            touched: position,
            answer: Some(answer),
        };
        self.put(session.client, known);
        while self.answered > capacity {
            let Some((position, client)) = self.activity.pop_front() else {
                break;
            };
            self.evict_response(client, position);
        }
        if self.activity.len() > 2 * self.answered + MAX_STALE_ENTRIES {
            let clients = &self.clients;
            self.activity.retain(|(position, client)| {
                let kept = clients.get(client);
                kept.is_some_and(|kept| kept.answered_at(*position))
            });
        }
    }

    /// Drops every client whose last request was before `position`. The correct system never does this, because a later
    /// retry would be applied again.
    pub fn expire_before(&mut self, position: u64) {
        let old: Vec<u64> = self
            .clients
            .iter()
            .filter(|(_, kept)| kept.known.touched < position)
            .map(|(client, _)| *client)
            .collect();
        for client in old {
            self.remove(client);
        }
    }

    /// Every client that is known, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&u64, &SessionState)> {
        self.clients.iter().map(|(client, kept)| (client, &kept.known))
    }

    /// Evicts a client's response if its last request was at `position`.
    fn evict_response(&mut self, client: u64, position: u64) {
        let kept = self.clients.get_mut(&client);
        if let Some(kept) = kept.filter(|kept| kept.answered_at(position)) {
            self.answered -= 1;
            kept.known.answer = None;
            let share = digest(&(client, &kept.known));
            let lost = std::mem::replace(&mut kept.share, share);
            self.hash = self.hash.wrapping_sub(lost).wrapping_add(share);
        }
    }

    fn put(&mut self, client: u64, known: SessionState) {
        let share = digest(&(client, &known));
        self.hash = self.hash.wrapping_add(share);
        if known.answer.is_some() {
            self.answered += 1;
            // Positions arrive in increasing order, except when a table is restored from a snapshot.
            let later = self
                .activity
                .iter()
                .rev()
                .take_while(|(at, _)| *at > known.touched);
            let place = self.activity.len() - later.count();
            self.activity.insert(place, (known.touched, client));
        }
        if let Some(old) = self.clients.insert(client, SessionEntry { known, share }) {
            self.subtract_entry(&old);
        }
    }

    fn remove(&mut self, client: u64) {
        if let Some(old) = self.clients.remove(&client) {
            self.subtract_entry(&old);
        }
    }

    fn subtract_entry(&mut self, old: &SessionEntry) {
        self.hash = self.hash.wrapping_sub(old.share);
        self.answered -= usize::from(old.known.answer.is_some());
    }
}

impl FromIterator<(u64, SessionState)> for Sessions {
    fn from_iter<I: IntoIterator<Item = (u64, SessionState)>>(clients: I) -> Self {
        let mut sessions = Sessions::default();
        for (client, known) in clients {
            sessions.put(client, known);
        }
        sessions
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session(client: u64, sequence: u64) -> Session {
        Session { client, sequence }
    }

    fn answer(version: u64) -> Outcome {
        Ok(Reply {
            version,
            ..Reply::default()
        })
    }

    #[test]
    fn retry_gets_the_cached_response() {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.admit_request(session(1, 1)), Admission::New);
        sessions.record(session(1, 1), 10, answer(10), 8);
        assert_eq!(
            sessions.admit_request(session(1, 1)),
            Admission::Answered(answer(10))
        );
        assert_eq!(sessions.admit_request(session(1, 2)), Admission::New);
    }

    #[test]
    fn superseded_request_gets_an_indefinite_failure() {
        let mut sessions = Sessions::default();
        sessions.record(session(1, 5), 10, answer(10), 8);
        let Admission::Answered(Err(Failure::Indefinite { .. })) = sessions.admit_request(session(1, 4))
        else {
            panic!("an old sequence must get an indefinite answer");
        };
    }

    #[test]
    fn request_is_not_reapplied_after_its_response_is_evicted() {
        let mut sessions = Sessions::default();
        for client in 1..=3 {
            sessions.record(session(client, 1), client * 10, answer(client), 2);
        }
        let Admission::Answered(Err(Failure::Indefinite { .. })) = sessions.admit_request(session(1, 1))
        else {
            panic!("eviction must drop the response but keep the sequence number");
        };
        assert_eq!(
            sessions.admit_request(session(2, 1)),
            Admission::Answered(answer(2))
        );
        assert_eq!(sessions.admit_request(session(1, 2)), Admission::New);
    }

    #[test]
    fn eviction_is_lru_and_its_queue_stays_bounded() {
        let mut sessions = Sessions::default();
        for position in 1..=1_000 {
            sessions.record(session(position % 3, position), position, answer(position), 3);
            assert!(
                sessions.activity.len() <= 2 * 3 + MAX_STALE_ENTRIES,
                "stale entries must be removed"
            );
        }
        sessions.record(session(7, 1), 1_001, answer(1_001), 3);
        let has_answer = |client: u64| {
            let mut found = sessions.iter().filter(|(known, _)| **known == client);
            found.next().is_some_and(|(_, known)| known.answer.is_some())
        };
        // Positions 998 to 1000 belong to clients 2, 0 and 1, so client 2 is evicted.
        assert_eq!([0, 1, 2, 7].map(has_answer), [true, true, false, true]);
    }

    #[test]
    fn restored_table_evicts_in_the_same_order() {
        let mut one = Sessions::default();
        for client in [3, 1, 2] {
            one.record(session(client, 1), client * 10, answer(client), 3);
        }
        let mut two: Sessions = one
            .iter()
            .map(|(client, known)| (*client, known.clone()))
            .collect();
        assert_eq!(one, two);
        for sessions in [&mut one, &mut two] {
            sessions.record(session(4, 1), 40, answer(4), 3);
        }
        assert_eq!(one.hash(), two.hash());
        assert_eq!(one, two);
    }
}
