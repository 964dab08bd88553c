//! Latency and loss of client requests and responses.

use perjury_systems::replica::Replica;

use super::Environment;
use crate::world::{MILLION, exponential_of, hash_uniform};

/// One direction of a client request. Its latency and loss depend only on these fields and the seed, so adding or
/// removing a request does not affect the others.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trip {
    pub(super) client: u64,
    /// The number of the client's request.
    pub(super) number: u64,
    pub(super) back: bool,
}

impl<R: Replica> Environment<R> {
    fn draw_for(&self, trip: Trip, what: u64) -> u64 {
        let Trip { client, number, back } = trip;
        hash_uniform([self.noise, client, 2 * number + u64::from(back), what])
    }

    /// Whether it is lost.
    pub(super) fn is_lost(&self, trip: Trip) -> bool {
        let ppm = u64::from(self.network_profile.client_loss_ppm);
        !self.calm && ppm > 0 && self.draw_for(trip, 0) % MILLION < ppm
    }

    /// The delay of a request that is to arrive after its timeout, in nanoseconds.
    pub(super) fn late_by(&self, trip: Trip, timeout_ns: u64) -> Option<u64> {
        let ppm = u64::from(self.network_profile.late_request_ppm?);
        let is_late = !self.calm && self.draw_for(trip, 2) % MILLION < ppm;
        is_late.then(|| timeout_ns + self.draw_for(trip, 3) % (2 * timeout_ns + 1))
    }

    /// The latency of a request or response, in nanoseconds.
    pub(super) fn travel_time(&self, trip: Trip) -> u64 {
        let drawn = self.draw_for(trip, 1);
        self.network_profile
            .client_latency(|mean| exponential_of(drawn, mean))
    }
}
