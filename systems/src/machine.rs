//! The state machine that the consensus systems replicate: the store, the client sessions and the last applied position.
//!
//! A protocol supplies its type of log position ([`Place`]) and its rules for applying commands (`Conduct`). The rest
//! is shared.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::api::{Command, Failure, Reply, Request, Session, Value};
use crate::atomicity::{Atomicity, MutantState};
use crate::digest::scatter;
use crate::kv::{KvStore, Versioned, at_the_end};
use crate::sessions::{Admission, Outcome, SessionState, Sessions};

/// A command's position in a system's order: an increasing index, plus any other identifying data.
pub trait Place: Copy + Default {
    /// The index. 0 precedes the first command. It becomes the version of the keys that the command changes.
    fn index(self) -> u64;
}

impl Place for u64 {
    fn index(self) -> u64 {
        self
    }
}

/// A protocol's rules for applying commands. The defaults are correct; only mutants deviate.
pub(crate) trait Conduct {
    /// Was a request applied before, if its client's last applied sequence is `last`? (Raft thesis §6.3)
    fn was_applied(&self, last: Option<u64>, sequence: u64) -> bool {
        last.is_some_and(|last| sequence <= last)
    }

    /// Whether to expire sessions, `idle` after the last expiry by the node's own clock.
    fn expires_sessions(&self, idle: Duration) -> bool {
        let _ = idle;
        false
    }

    /// Where an appended element goes in a list of this length.
    fn list_place(&self, length: usize) -> usize {
        at_the_end(length)
    }

    /// When a transaction's micro-operations take effect: atomically (serializability; Papadimitriou, 1979).
    fn atomicity(&self) -> Atomicity {
        Atomicity::AtOnce
    }

    /// Called when a duplicate request is answered from the session table.
    fn answers_duplicate(&self) {}
}

/// The result of applying a request.
pub(crate) struct ApplyResult {
    pub(crate) outcome: Result<Reply, Failure>,
    /// The session whose request took effect.
    pub(crate) effect: Option<Session>,
}

/// The state machine.
#[derive(Clone, Debug, Default)]
pub struct StateMachine<P = u64> {
    store: KvStore,
    sessions: Sessions,
    applied: P,
    /// This node's wall clock when it last looked for idle sessions.
    expiry_checked_at: Duration,
    /// The state of an atomicity mutant, if one is active.
    aside: Option<Box<MutantState>>,
}

/// The state as snapshots hold it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MachineSnapshot {
    keys: Vec<(Arc<str>, Versioned)>,
    sessions: Vec<(u64, SessionState)>,
}

impl MachineSnapshot {
    /// A snapshot of these keys and sessions.
    pub(crate) fn of(keys: Vec<(Arc<str>, Versioned)>, sessions: Vec<(u64, SessionState)>) -> Self {
        MachineSnapshot { keys, sessions }
    }

    /// Restores a state machine whose last applied position is `applied`.
    pub(crate) fn restore<P: Place>(self, applied: P) -> StateMachine<P> {
        StateMachine {
            store: self.keys.into_iter().collect(),
            sessions: self.sessions.into_iter().collect(),
            applied,
            expiry_checked_at: Duration::ZERO,
            aside: None,
        }
    }
}

impl<P: Place> StateMachine<P> {
    /// Takes a snapshot. Only a mutant omits the sessions.
    pub(crate) fn to_snapshot(&self, with_sessions: bool) -> MachineSnapshot {
        let keys = self.store.iter();
        let sessions = self.sessions.iter().filter(|_| with_sessions);
        MachineSnapshot {
            keys: keys.map(|(key, value)| (key.clone(), value.clone())).collect(),
            sessions: sessions.map(|(client, known)| (*client, known.clone())).collect(),
        }
    }

    /// The index of the last applied command.
    pub fn applied(&self) -> u64 {
        self.applied.index()
    }

    /// The position of the last applied command.
    pub fn applied_at(&self) -> P {
        self.applied
    }

    pub(crate) fn store(&self) -> &KvStore {
        &self.store
    }

    /// The clients' sessions.
    pub(crate) fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// Marks everything up to `at` as applied.
    pub(crate) fn skip_to(&mut self, at: P) {
        self.applied = at;
    }

    /// Applies an entry whose effect is precomputed: the keys' new values and the client's response. `capacity` is the
    /// number of cached responses.
    pub(crate) fn set(
        &mut self,
        at: P,
        values: &[(Arc<str>, Value)],
        answer: Option<(Session, Outcome)>,
        capacity: usize,
    ) {
        self.applied = at;
        for (key, value) in values {
            self.store.put_at(at.index(), key, value.clone());
        }
        if let Some((session, outcome)) = answer {
            self.sessions.record(session, at.index(), outcome, capacity);
        }
    }

    /// Drops all sessions. Only a mutant does so outside the log.
    pub(crate) fn expire_sessions(&mut self) {
        self.sessions.expire_before(u64::MAX);
    }

    /// Whether any client has a session.
    pub(crate) fn has_sessions(&self) -> bool {
        !self.sessions.is_empty()
    }

    /// A hash of the store and the sessions.
    pub fn hash(&self) -> u64 {
        scatter(self.store.hash() ^ self.sessions.hash().rotate_left(32))
    }

    /// Executes a read-only command. Returns `None` for any other command.
    pub(crate) fn read(&self, command: &Command) -> Option<Reply> {
        self.store.read(command)
    }

    /// The result of a request at `index`, without applying it. `None` is a no-op entry.
    pub(crate) fn preview(&self, index: u64, request: Option<&Request>) -> Result<Reply, Failure> {
        match request {
            Some(request) => self.store.clone().apply(index, &request.command, &mut at_the_end),
            None => Ok(Reply::default()),
        }
    }

    /// Applies the next entry: a request, or `None` for a no-op. `capacity` is the number of cached responses. Only
    /// mutants depend on `wall`, the node's own clock.
    pub(crate) fn apply(
        &mut self,
        at: P,
        request: Option<&Request>,
        capacity: usize,
        wall: Duration,
        conduct: &impl Conduct,
    ) -> ApplyResult {
        let idle = wall.saturating_sub(self.expiry_checked_at);
        if self.has_sessions() && conduct.expires_sessions(idle) {
            self.expiry_checked_at = wall;
            self.sessions.expire_before(at.index());
        }
        self.applied = at;
        match request {
            Some(request) => self.execute(at.index(), request, capacity, conduct),
            None => ApplyResult {
                outcome: Ok(Reply::default()),
                effect: None,
            },
        }
    }

    fn execute(
        &mut self,
        index: u64,
        request: &Request,
        capacity: usize,
        conduct: &impl Conduct,
    ) -> ApplyResult {
        let session = request.session;
        if let Some(session) = session
            && conduct.was_applied(self.sessions.last_sequence(session.client), session.sequence)
            && let Admission::Answered(outcome) = self.sessions.admit_request(session)
        {
            conduct.answers_duplicate();
            return ApplyResult {
                outcome,
                effect: None,
            };
        }
        let mut place = |length| conduct.list_place(length);
        let outcome = match (&request.command, conduct.atomicity()) {
            (command, Atomicity::AtOnce) => self.store.apply(index, command, &mut place),
            (command, how) => {
                let mut aside = self.aside.take().unwrap_or_default();
                let left = aside.take_left();
                let outcome = match command {
                    Command::Txn(parts) if parts.len() > 1 => {
                        aside.apply_transaction(&mut self.store, index, parts, how, &mut place)
                    }
                    command => self.store.apply(index, command, &mut place),
                };
                for part in left {
                    // The transaction has already been acknowledged, so a failure cannot be reported.
                    let _ = self.store.apply_transaction(index, &[part], &mut place);
                }
                self.aside = Some(aside);
                outcome
            }
        };
        if let Some(session) = session {
            self.sessions.record(session, index, outcome.clone(), capacity);
        }
        ApplyResult {
            outcome,
            effect: session,
        }
    }
}
