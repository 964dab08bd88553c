//! All clients of a test.

use std::collections::VecDeque;
use std::ops::{Deref, DerefMut};

use perjury_workloads::Updates;

use super::Client;
use crate::options::Options;

/// The clients by their numbers, which of them are idle, and the ids of their attempts.
pub(crate) struct ClientPool {
    all: Vec<Client>,
    /// In the order of their turns.
    pub(crate) idle: VecDeque<usize>,
    /// How many of the first clients get turns.
    pub(crate) active: usize,
    /// How many of the others have ended their last operations.
    parked: usize,
    /// Whether an indeterminate attempt is retried.
    pub(crate) retries: bool,
    /// The number of attempts so far.
    pub(crate) attempts: u64,
    /// The number of senders that an attempt's id encodes: the clients, then one prober per node.
    slots: u64,
}

impl ClientPool {
    pub(crate) fn new(options: &Options, are_pinned: bool, retries: bool, updates: &Updates) -> Self {
        let numbers = 0..options.concurrency;
        ClientPool {
            idle: numbers.clone().collect(),
            all: numbers
                .map(|number| Client {
                    updates: updates.clone(),
                    ..Client::new(number, options, are_pinned)
                })
                .collect(),
            active: options.concurrency,
            parked: 0,
            retries,
            attempts: 0,
            slots: options.concurrency as u64 + u64::from(options.nodes),
        }
    }

    /// How many are waiting for a response or a retry.
    pub(crate) fn busy(&self) -> usize {
        self.all.len() - self.idle.len() - self.parked
    }

    /// Takes the turns from the idle clients that are not active.
    pub(crate) fn park(&mut self) {
        if self.active + self.parked < self.all.len() {
            let before = self.idle.len();
            self.idle.retain(|client| *client < self.active);
            self.parked += before - self.idle.len();
        }
    }

    pub(crate) fn next_attempt_id(&mut self, slot: usize) -> u64 {
        self.attempts += 1;
        self.attempts * self.slots + slot as u64
    }

    /// The sender of an attempt.
    pub(crate) fn slot_of(&self, attempt: u64) -> usize {
        (attempt % self.slots) as usize
    }
}

impl Deref for ClientPool {
    type Target = [Client];

    fn deref(&self) -> &[Client] {
        &self.all
    }
}

impl DerefMut for ClientPool {
    fn deref_mut(&mut self) -> &mut [Client] {
        &mut self.all
    }
}
