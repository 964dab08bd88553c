//! Shrinks a failure of the workload `table` to one program. A run shrinks the program that it is given, so few runs are needed.

use perjury_nemesis::Plan;
use perjury_results::Evidence;
use perjury_workloads::table::{Step, failing_program};

use super::reduce::Trials;
use super::{Case, Shrinker};

/// The lengths of a run that only repeats its program, and of one that has time to shrink it or to wait for a compaction.
const SHORT_MS: u64 = 2_000;
const LONG_MS: u64 = 15_000;
const RESTARTING_MS: u64 = 45_000;

impl Shrinker<'_> {
    /// Returns whether a program fails on a new cluster without faults.
    pub(super) fn shrink_program(&mut self, evidence: &Evidence) -> bool {
        let mut next = self.program_of(evidence);
        while let Some(case) = next.filter(|case| self.example.is_none() || *case != self.best)
            && self.accept_if_failing(&case)
        {
            next = self.example.as_ref().and_then(|run| self.program_of(run));
        }
        if self.example.is_some() {
            self.accept_if_failing(&Case {
                time_limit_ms: SHORT_MS,
                ..self.best.clone()
            });
        }
        self.example.is_some()
    }

    fn program_of(&self, run: &Evidence) -> Option<Case> {
        let program = failing_program(
            &run.history,
            run.test.isolation_level().unwrap_or_default(),
            &self.kind,
        )?;
        Some(Case {
            plan: Plan::default(),
            time_limit_ms: if program.iter().any(Step::is_restart) {
                RESTARTING_MS
            } else {
                LONG_MS
            },
            program,
            ..self.best.clone()
        })
    }

    fn accept_if_failing(&mut self, case: &Case) -> bool {
        let fails = self.run(&[case]).is_some_and(|recurred| recurred[0]);
        if fails {
            self.accept(case);
        }
        fails
    }
}
