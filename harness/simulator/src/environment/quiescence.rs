//! The quiet period after the last response, in which the healed, idle cluster must converge as its invariants require.
//!
//! This period is not part of the recorded run: without invariant checking, a run has the same events and the same
//! trace hash.

use perjury_runner::Phase;
use perjury_systems::replica::Replica;

use super::{Alarm, Environment};
use crate::world::{EventResult, MILLISECOND};

const POLL_INTERVAL: u64 = 100 * MILLISECOND;

/// More events than any cluster needs to converge.
const MAX_EVENTS: u64 = 2_000_000;

impl<R: Replica> Environment<R> {
    /// Waits for the cluster to converge, and records an invariant violation if it misses its time bound.
    pub(super) fn wait_for_rest(&mut self) {
        let whole = self.phase == Phase::Done && self.script.is_none() && self.all_up();
        let Some(within) = self.world.rests_within().filter(|_| whole) else {
            return;
        };
        let (events, hash) = (self.world.events, self.world.hash);
        let pause = self.network_profile.scale_time(POLL_INTERVAL);
        let limit = u64::try_from(within.as_nanos()).unwrap_or(u64::MAX);
        let until = self
            .world
            .now()
            .saturating_add(self.network_profile.scale_time(limit));
        self.world.set_alarm(self.world.now(), Alarm::Rest);
        while self.world.invariant_violation.is_none()
            && self.world.events < events + MAX_EVENTS
            && self.all_up()
        {
            if let Some(EventResult::Alarm(Alarm::Rest)) = self.world.next() {
                match self.world.is_at_rest() {
                    Ok(()) => break,
                    Err(invariant_violation) if self.world.now() >= until => {
                        self.world.invariant_violation = Some(invariant_violation)
                    }
                    Err(_) => self.world.set_alarm(self.world.now() + pause, Alarm::Rest),
                }
            }
            self.world.notes.clear();
        }
        (self.world.events, self.world.hash) = (events, hash);
    }

    fn all_up(&self) -> bool {
        self.world.nodes().all(|node| self.world.is_up(node))
    }
}
