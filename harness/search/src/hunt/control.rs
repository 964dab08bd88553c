//! Repeats a failed run without its faults, to learn whether the failure needs any.

use std::collections::BTreeSet;
use std::time::Duration;

use perjury_engine::TestSpec;

use super::RunLine;

const TIME_LIMIT: Duration = Duration::from_secs(10);

/// At most one run for each kind of failure.
#[derive(Default)]
pub(super) struct Controls {
    kinds: BTreeSet<String>,
    due: Vec<TestSpec>,
}

impl Controls {
    pub fn learn(&mut self, spec: &TestSpec, line: &RunLine) {
        let mut is_due = false;
        for failure in line.failures.iter().filter(|one| !one.is_known) {
            if let Some(faults) = line
                .traits
                .get(&failure.kind)
                .and_then(|traits| traits.faults.as_ref())
            {
                is_due |= self.kinds.insert(failure.kind.clone()) && !faults.is_empty();
            }
        }
        self.due.extend(is_due.then(|| spec.clone()));
    }

    pub fn next(&mut self, seed: u64) -> Option<TestSpec> {
        let mut failed = self.due.pop()?;
        failed.clear_fault_options();
        Some(TestSpec {
            nemesis: "none".to_owned(),
            plan: None,
            time_limit: failed.time_limit.map(|limit| limit.min(TIME_LIMIT)),
            seed,
            ..failed
        })
    }
}
