//! Estimates the length of the main phase. If a plan waits for failovers, its time limit is only the worst case.

use std::collections::BTreeMap;
use std::time::Duration;

use perjury_results::TestRecord;

/// Assumed for a wait until one has been seen.
const TYPICAL_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Estimate {
    pub limit: Duration,
    /// The times of the waits, and of the faults that are still to come, on the plan's clock.
    waits_ms: Vec<u64>,
    faults_ms: BTreeMap<u32, u64>,
    mean_wait: Option<Duration>,
}

impl Estimate {
    pub fn of(record: &TestRecord) -> Self {
        Estimate {
            limit: Duration::from_millis(record.time_limit_ms),
            waits_ms: record.waits.iter().map(|wait| wait.at_ms).collect(),
            faults_ms: record
                .plan
                .steps
                .iter()
                .rev()
                .map(|step| (step.id, step.at_ms))
                .collect(),
            mean_wait: None,
        }
    }

    pub fn on_fault(&mut self, id: u32, elapsed: Duration) {
        if let Some(planned_ms) = self.faults_ms.remove(&id) {
            let waits = self.waits_ms.partition_point(|at_ms| *at_ms < planned_ms);
            self.mean_wait = elapsed
                .saturating_sub(Duration::from_millis(planned_ms))
                .checked_div(waits as u32);
        }
    }

    pub fn total(&self, elapsed: Duration) -> Duration {
        let waiting = self.mean_wait.unwrap_or(TYPICAL_WAIT) * self.waits_ms.len() as u32;
        let planned = self
            .waits_ms
            .last()
            .map(|at_ms| Duration::from_millis(*at_ms) + waiting);
        planned.map_or(self.limit, |planned| planned.max(elapsed).min(self.limit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_follows_the_waits_so_far() {
        let seconds = Duration::from_secs;
        let mut estimate = Estimate {
            limit: seconds(300),
            waits_ms: vec![1_000, 10_000],
            faults_ms: [(7, 2_000)].into(),
            mean_wait: None,
        };
        assert_eq!(estimate.total(seconds(0)), seconds(12));
        estimate.on_fault(7, seconds(6));
        assert_eq!(
            [6, 25].map(|now| estimate.total(seconds(now))),
            [18, 25].map(seconds)
        );
    }
}
