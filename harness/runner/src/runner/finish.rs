//! Turns the runner's state into the result of a test.

use perjury_nemesis::Node;
use perjury_verdict::{DoubtKind, Observations, TestFacts};
use perjury_workloads::{Coverage, Gap, GapKind, MinimumCoverage};

use super::Runner;
use super::recovery::WriteCheck;
use crate::availability::has_written;
use crate::finished::{ClusterFacts, FinishedTest};
use crate::options::MS;
use crate::step::Phase;

impl Runner {
    /// Returns the test's results. This may be called at any time, including after the environment has failed.
    pub fn finish(mut self) -> FinishedTest {
        let is_short = self.call_log.is_some();
        let checkpoints = self.take_checkpoint_source();
        let has_wrong_model = self
            .seen
            .doubts
            .iter()
            .any(|one| one.kind == DoubtKind::WrongModel);
        let mut coverage = if has_wrong_model {
            // The test never began, so other gaps would only distract.
            self.counter
                .finish(&[], &[], &MinimumCoverage::default(), self.options.nodes)
        } else if is_short {
            self.short_coverage()
        } else {
            self.full_coverage()
        };
        coverage.reduced_load = self.load_fit.reduced();
        if !is_short && self.restart.is_none() {
            self.former_leaders.report(&mut self.seen.requests);
        }
        let mut failovers = Coverage::default();
        let availability = self
            .watch
            .map(|watch| watch.report(if is_short { &mut failovers } else { &mut coverage }))
            .unwrap_or_default();
        let history = self.recorder.into_history();
        let is_external = self.options.external.is_some();
        let external = self.options.external.unwrap_or_default();
        let mut observations = Observations {
            test: TestFacts {
                nodes: self.options.nodes,
                is_external,
                is_short,
                recovery_limit_ms: self.options.recovery_limit_ms,
                reads_may_block: external.probes_with_writes,
                has_own_operations: external.has_own_operations,
                has_model: self.workload.rounds().is_some(),
                reports_leader: external.reports_leader,
                ..TestFacts::default()
            },
            operations: history.operations.len() as u64,
            coverage,
            availability,
            ..self.seen
        };
        let faults = self.faults.into_records();
        if is_external && !observations.recovery.is_empty() {
            let active = faults
                .iter()
                .filter(|fault| fault.injected_at.is_some() && fault.healed_at.is_none());
            let problems = active.map(|fault| format!("{} was not healed", fault.in_words()));
            observations.unconfirmed_heals.extend(problems);
        }
        let cluster = ClusterFacts {
            roles: match external.roles {
                roles if roles.is_empty() => vec![(1..=self.options.nodes).map(Node).collect()],
                roles => roles,
            },
            failover: external.failover,
            takes_max_outage: is_external && self.workload.steps().is_none(),
            fits_since_ns: self.load_fit.fits_since_ns,
            is_resumed: self.restart.is_some(),
            failed_write_check: self.write_check.as_ref().and_then(WriteCheck::failing),
            max_outage_ms: external.max_outage_ms,
        };
        let main = observations
            .began(Phase::Main)
            .zip(observations.began(Phase::Heal));
        FinishedTest {
            realized: main
                .and_then(|(begin, end)| self.pacing.into_realized(end.checked_sub(begin)?.div_ceil(MS))),
            history,
            fixed_keys: self.fixed_keys,
            faults,
            observations,
            cluster,
            checkpoints,
            workload: self.workload,
        }
    }

    fn full_coverage(&self) -> Coverage {
        // A plan file may be longer than the time limit. A plan with waits is checked against the steps that actually
        // ran.
        let needs_all = !self.stopping
            && self
                .options
                .external
                .as_ref()
                .is_some_and(|one| one.waits.is_empty());
        let asked = self.faults.due_kinds(needs_all);
        let mut minimum = self.workload.minimum_coverage();
        if self.options.has_traitors || self.options.external.as_ref().is_some_and(|one| one.has_stores) {
            minimum.during_each_fault = 0;
        }
        let mut coverage = self
            .counter
            .finish(self.faults.records(), &asked, &minimum, self.options.nodes);
        coverage.add_gaps(self.gaps.clone());
        let mut situations = self.workload.situations(self.recorder.history());
        if self.options.external.is_none() {
            // Only the clients of a system file are made to contend.
            situations
                .iter_mut()
                .filter(|one| one.is_contention())
                .for_each(|one| one.gap = None);
        }
        // With too few operations, every situation is rare.
        if coverage.gap_kinds.contains(&GapKind::TooFewOperations) {
            situations
                .iter_mut()
                .for_each(|one| drop(one.gap.take_if(|gap| gap.kind == GapKind::NotTried)));
        }
        coverage.add_situations(situations);
        coverage.add_gaps(self.faults.unchecked_bound(self.recorder.history()));
        let upgrades = self.faults.missing_upgrades();
        if upgrades > 0 && !self.stopping {
            let message = format!(
                "the rolling upgrade is incomplete (steps left: {upgrades}); raise or omit --time-limit"
            );
            coverage.add_gaps([Gap::new(GapKind::IncompleteUpgrade, message)]);
        }
        coverage
    }

    /// The coverage of a recording or a resumed run. Their faults only vary the data, so none has to take effect.
    fn short_coverage(&self) -> Coverage {
        let mut coverage = self.counter.finish(
            self.faults.records(),
            &[],
            &MinimumCoverage::default(),
            self.options.nodes,
        );
        coverage.add_gaps(self.gaps.clone());
        coverage.add_gaps(match &self.restart {
            Some(restart) if restart.is_complete() || !self.seen.failures.is_empty() => None,
            Some(_) => Some(Gap::new(
                GapKind::IncompleteRestart,
                "the run ended before the recovered cluster was written to and restarted",
            )),
            None if self
                .recorder
                .history()
                .operations
                .iter()
                .any(|one| has_written(one, &self.workload.updates())) =>
            {
                None
            }
            None => Some(Gap::new(GapKind::TooFewOperations, "no write succeeded")),
        });
        coverage
    }
}
