//! Follows the plan. Its clock stops at each wait, until the system has reacted to a fault or recovered from it.

use std::collections::VecDeque;

use perjury_nemesis::paced::{Until, Wait};
use perjury_nemesis::{ExternalFault, Fault, Plan, PlanStep, StepKind};
use perjury_workloads::GapKind;

use crate::failover::FailoverWatch;
use crate::options::{External, MS};
use crate::runner::Runner;
use crate::step::Action;

/// How long a fault at a failpoint or at the leader is postponed at a time.
const POLL_MS: u64 = 100;

/// The plan's clock. Times are milliseconds since the main phase began.
#[derive(Debug)]
pub(crate) struct Pacing {
    waits: VecDeque<Wait>,
    /// The limit of the wait that has begun.
    wait_limit_ms: u64,
    /// How far the plan's clock is behind.
    waited_ms: u64,
    /// Whether the first of the waits has begun.
    waiting: bool,
    /// The steps so far with their real times and targets, for an external system.
    realized: Plan,
    /// Whether those may differ from the plan.
    differs: bool,
    /// Only if faults wait for an inferred leader.
    leader_wait: Option<LeaderWait>,
}

#[derive(Debug, Default)]
struct LeaderWait {
    /// The time waited since a fault last found the leader.
    current_ms: u64,
    total_ms: u64,
    /// Whether any fault found the leader; `None` until one was due.
    was_found: Option<bool>,
}

impl Pacing {
    pub(crate) fn new(external: Option<&External>, plan: &Plan) -> Self {
        let waits: VecDeque<Wait> = external
            .iter()
            .flat_map(|external| external.waits.clone())
            .collect();
        Pacing {
            realized: Plan::default(),
            differs: !waits.is_empty() || plan.faults().any(|(_, fault)| fault.failpoint().is_some()),
            waits,
            wait_limit_ms: 0,
            waited_ms: 0,
            waiting: false,
            leader_wait: external
                .filter(|external| external.awaits_leader)
                .map(|_| LeaderWait::default()),
        }
    }

    /// The time that faults have waited for the leader. It extends the main phase, so that the plan still fits.
    pub(crate) fn extension_ms(&self) -> u64 {
        self.leader_wait.as_ref().map_or(0, |wait| wait.total_ms)
    }

    /// The wait that precedes the step planned for `step_ms`.
    fn wait_before(&self, step_ms: Option<u64>) -> Option<Wait> {
        let wait = *self.waits.front()?;
        step_ms.is_none_or(|step_ms| wait.at_ms < step_ms).then_some(wait)
    }

    /// The latest time at which the plan continues, if its next step is planned for `step_ms`.
    pub(crate) fn next_ms(&self, step_ms: Option<u64>) -> Option<u64> {
        let planned_ms = match self.wait_before(step_ms) {
            Some(wait) if self.waiting => wait.at_ms + self.wait_limit_ms,
            Some(wait) => wait.at_ms,
            None => step_ms?,
        };
        Some(planned_ms + self.waited_ms)
    }

    pub(crate) fn into_realized(self, main_ms: u64) -> Option<(Plan, u64)> {
        self.differs.then_some((self.realized, main_ms))
    }
}

impl Runner {
    /// Executes the steps that are due. Returns whether the last wait has ended.
    pub(crate) fn follow_plan(&mut self, out: &mut Vec<Action>) -> bool {
        let elapsed_ms = (self.now_ns - self.phase_began_ns()) / MS;
        loop {
            let step_ms = self.faults.next_ms();
            let is_due = self
                .pacing
                .next_ms(step_ms)
                .is_some_and(|at_ms| at_ms <= elapsed_ms);
            match self.pacing.wait_before(step_ms) {
                None if is_due && self.faults.awaits_failpoint() => {
                    self.pacing.waited_ms = elapsed_ms + POLL_MS - step_ms.unwrap_or_default();
                }
                None if is_due => {
                    if !self.postpone_for_leader() {
                        self.take_step(elapsed_ms, out);
                    }
                }
                Some(wait) if is_due && !self.pacing.waiting => {
                    self.pacing.waiting = true;
                    self.pacing.wait_limit_ms = self
                        .watch
                        .as_ref()
                        .map_or(0, |watch| watch.wait_limit_ms(wait.until));
                }
                Some(wait) if self.pacing.waiting && (is_due || self.has_happened(wait.until)) => {
                    self.pacing.waiting = false;
                    self.pacing.waited_ms = elapsed_ms - wait.at_ms;
                    self.pacing.waits.pop_front();
                    if self.pacing.waits.is_empty() {
                        return true;
                    }
                }
                _ => return false,
            }
        }
    }

    /// Lets the clients prepare for the next step, if it is a custom fault.
    pub(crate) fn note_maintenance(&mut self) {
        if let Some(step) = self.faults.next_step()
            && let StepKind::Inject(Fault::External { action, .. }) = step.what
            && matches!(action, ExternalFault::Defined(_))
            && self.pacing.wait_before(Some(step.at_ms)).is_none()
        {
            let due_ns = (step.at_ms + self.pacing.waited_ms).saturating_mul(MS);
            let due_ns = self.phase_began_ns().saturating_add(due_ns);
            self.pace.shaper.note_maintenance(step.id, due_ns, self.now_ns);
        }
    }

    /// Stops the plan's clock if the next fault needs a leader that is not known yet, and returns whether it did.
    fn postpone_for_leader(&mut self) -> bool {
        let (Some(wait), Some(watch)) = (&mut self.pacing.leader_wait, &self.watch) else {
            return false;
        };
        // Waiting would prolong an active fault.
        let may_wait = !self.faults.has_active() && wait.current_ms < watch.wait_limit_ms(Until::Recovery);
        let is_unsettled = !self.faults.is_quiet() || watch.is_inferring_leader();
        if !(may_wait && is_unsettled && self.faults.next_targets_leader()) {
            return false;
        }
        wait.current_ms += POLL_MS;
        wait.total_ms += POLL_MS;
        self.pacing.waited_ms += POLL_MS;
        self.pacing.differs = true;
        true
    }

    /// Adds a gap if faults had to hit the leader, and none did.
    pub(crate) fn report_missing_leader(&mut self) {
        if self
            .pacing
            .leader_wait
            .as_ref()
            .is_some_and(|wait| wait.was_found == Some(false))
            && self
                .options
                .external
                .as_ref()
                .is_some_and(|one| one.requires_leader)
        {
            self.add_gap(
                GapKind::NoLeader,
                "no leader could be inferred, so faults at the leader hit their fallback nodes. That takes one node that \
                 accepts writes while the others reject or redirect them; otherwise set `leader` under [node]",
            );
        }
    }

    fn take_step(&mut self, at_ms: u64, out: &mut Vec<Action>) {
        let leader = self.watch.as_ref().and_then(FailoverWatch::presumed_leader);
        if let Some(wait) = &mut self.pacing.leader_wait {
            self.faults.see_leader(leader);
            if self.faults.next_targets_leader() {
                wait.was_found = wait.was_found.max(Some(leader.is_some()));
                if self
                    .watch
                    .as_ref()
                    .is_some_and(|watch| !watch.is_inferring_leader())
                {
                    wait.current_ms = 0;
                }
            }
        } else if let Some(watch) = &self.watch {
            self.faults.see_leader(watch.leader());
        }
        if let Some(external) = &self.options.external {
            self.pacing.differs |= self.faults.retarget_next(&external.spare_targets);
            let step = self.faults.next_step().cloned();
            self.pacing
                .realized
                .steps
                .extend(step.map(|step| PlanStep { at_ms, ..step }));
        }
        self.with_faults(out, |faults, out| faults.step(leader, out));
    }

    fn has_happened(&self, until: Until) -> bool {
        self.watch.as_ref().is_none_or(|watch| match until {
            Until::Reaction(id) => self.faults.has_failed(id) || watch.has_reacted(self.now_ns, id),
            Until::Service => self.faults.is_quiet() && watch.serves_again(self.now_ns),
            Until::Recovery => self.faults.is_quiet() && watch.has_recovered(self.now_ns),
        })
    }
}
