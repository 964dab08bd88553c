//! Applies the load options to the clients of a system file.

mod support;

use perjury_runner::{Failure, PROBE_KEY};
use perjury_workloads::{Coverage, Gap, GapKind};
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

/// Values up to this size do not explain a timeout or a full store.
const SMALL_VALUE_SIZE: u32 = 4096;

/// Chooses how each request of a run is sent.
#[derive(Debug)]
pub struct Deliveries {
    load: Load,
    rng: ChaCha8Rng,
}

impl Deliveries {
    /// The choices for the run with this seed.
    pub fn new(load: Load, seed: u64) -> Self {
        Deliveries {
            load,
            rng: perjury_nemesis::stream(seed, "deliveries"),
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
            delivery.variant = self.rng.random_range(0..=operation.alternatives.len());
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

/// With large values, a correct system may reach its quota or be too slow for a final read. The run is then unknown.
pub(super) fn excuse_size_limits(load: Load, failures: &mut Vec<Failure>, coverage: &mut Coverage) {
    let is_excused = |failure: &mut Failure| {
        load.value_size > Some(SMALL_VALUE_SIZE)
            && matches!(
                failure,
                Failure::FinalReadsFailed { .. } | Failure::NoWriteAccepted { .. }
            )
    };
    for failure in failures.extract_if(.., is_excused) {
        let message = format!(
            "{failure}; large values may be the cause, so lower --value-size or raise --request-timeout"
        );
        coverage.add_gaps([Gap::new(GapKind::RecoveryNotShown, message)]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_that_large_values_may_have_filled_has_not_failed() {
        for (value_size, expected) in [(None, (1, 0)), (Some(100), (1, 0)), (Some(1 << 20), (0, 1))] {
            let mut failures = vec![Failure::NoWriteAccepted {
                limit_ms: 1,
                error: String::new(),
            }];
            let mut coverage = Coverage::default();
            excuse_size_limits(
                Load {
                    value_size,
                    ..Load::default()
                },
                &mut failures,
                &mut coverage,
            );
            assert_eq!((failures.len(), coverage.gap_kinds.len()), expected);
        }
    }
}
