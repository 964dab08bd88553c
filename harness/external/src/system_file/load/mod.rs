//! Applies the load options to the clients of a system file.

pub mod fresh_keys;
mod support;
mod variants;

use perjury_runner::PROBE_KEY;
pub use perjury_workloads::{Load, LoadOption};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::driver::meaning::is_read;
use super::driver::message::{Delivery, Request};
use super::schema::SystemFile;
pub(super) use support::missing_padding;
pub use support::{obstacle, validate};

/// One in this many transactions pauses, so that many others overlap it.
const PAUSE_PERIOD: u32 = 20;

/// Chooses how each request of a run is sent.
#[derive(Debug)]
pub struct Deliveries {
    load: Load,
    rng: ChaCha8Rng,
    /// The choice among equivalent requests.
    pub(super) variants: variants::Variants,
}

impl Deliveries {
    /// The choices for the run with this seed.
    pub fn new(load: Load, seed: u64) -> Self {
        Deliveries {
            load,
            rng: perjury_nemesis::stream(seed, "deliveries"),
            variants: Default::default(),
        }
    }

    /// Probes, and requests after the main phase, show whether the system recovers. They are never aborted or delayed.
    pub(super) fn choose(
        &mut self,
        system_file: &SystemFile,
        request: &Request,
        is_ending: bool,
    ) -> Delivery {
        let mut delivery = Delivery {
            value_size: self.load.value_size.unwrap_or(0),
            ..Delivery::default()
        };
        if request.key == PROBE_KEY || request.value[0][1] == PROBE_KEY {
            return delivery;
        }
        if let Some(operation) = system_file.clients.operations.get(&request.f) {
            let random = self.rng.random_range(0..=operation.alternatives.len());
            delivery.variant = self.variants.choose(
                request,
                operation.alternatives.len() + 1,
                (!is_ending).then_some(random),
            );
        }
        if is_ending {
            return delivery;
        }
        delivery.reconnects = self.happens(self.load.reconnects);
        if let Some(steps) = request.value.as_array().filter(|_| request.f == "txn") {
            delivery.aborts = !steps.iter().all(is_read) && self.happens(self.load.aborts);
            if self.rng.random_ratio(1, PAUSE_PERIOD) {
                delivery.pause_ms = self.load.txn_pause_ms.unwrap_or(0);
            }
        }
        delivery
    }

    /// The maximum size of values, if the control node pads them for a driver.
    pub(super) fn driver_value_size(&self, system_file: &SystemFile) -> Option<u32> {
        self.load
            .value_size
            .filter(|size| *size > 0 && system_file.clients.pads)
    }

    fn happens(&mut self, permille: Option<u32>) -> bool {
        permille.is_some_and(|permille| self.rng.random_range(0..1000) < permille)
    }
}
