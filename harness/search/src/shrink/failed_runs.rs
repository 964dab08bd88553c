//! Keeps one failing run of each case, until it is clear which case is the result.

use perjury_verdict::regression::RequiredCoverage;

use super::Case;
use crate::launcher::ScratchRun;

pub(super) struct FailedRun {
    pub case: Case,
    pub run: ScratchRun,
    /// The least coverage of the case's measured failures; `None` if it failed only in the search.
    pub coverage: Option<RequiredCoverage>,
    /// Whether its rerun command names the output file, and not a temporary plan.
    pub has_lasting_plan: bool,
}

#[derive(Default)]
pub(super) struct FailedRuns(Vec<FailedRun>);

impl FailedRuns {
    /// Prefers a measured run, and then one that can be rerun.
    pub fn add(&mut self, mut one: FailedRun) {
        if let Some(mut other) = self.take(&one.case) {
            let rank = |run: &FailedRun| (run.coverage.is_some(), run.has_lasting_plan);
            if rank(&other) >= rank(&one) {
                std::mem::swap(&mut one, &mut other);
            }
            if let Some((least, covered)) = one.coverage.as_mut().zip(other.coverage) {
                least.include(covered);
            }
        }
        self.0.push(one);
    }

    pub fn take(&mut self, case: &Case) -> Option<FailedRun> {
        let index = self.0.iter().position(|one| one.case == *case)?;
        Some(self.0.swap_remove(index))
    }

    /// Deletes the unmeasured runs of all other cases, and returns the run of this one.
    pub fn narrow_to(&mut self, case: &Case) -> Option<&ScratchRun> {
        self.0.retain(|one| one.case == *case || one.coverage.is_some());
        self.0.iter().find(|one| one.case == *case).map(|one| &one.run)
    }
}
