//! Follows the plan. Its clock stops at each wait, until the system has reacted to a fault or recovered from it.

use std::collections::VecDeque;

use perjury_nemesis::paced::{DWELL_MS, Until, Wait};
use perjury_nemesis::{Condition, ExternalFault, Fault, Plan, PlanStep, StepKind};
use perjury_workloads::{Gap, GapKind};

use crate::failover::FailoverWatch;
use crate::faults::{FaultContext, FaultSchedule};
use crate::options::External;

/// How long a fault at a failpoint or at the leader is postponed at a time.
const POLL_MS: u64 = 100;

/// The longest that a step waits for a number of writes.
const WRITES_LIMIT_MS: u64 = 15_000;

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
    /// The time that the first fault has waited for a load that the store can serve.
    held_ms: u64,
    /// How long the next step may wait for its condition, once that wait has begun.
    condition_limit_ms: Option<u64>,
    /// The time that steps have waited for their conditions. `None` if the plan has waits, and so no fixed length.
    conditions_ms: Option<u64>,
    /// Until then, clients only read.
    quiet_until_ms: u64,
    /// From this time on, a recovery ends the plan, once it has had every kind of fault, and a failover if there is a leader.
    pub(crate) early_end_ms: Option<u64>,
}

#[derive(Debug, Default)]
struct LeaderWait {
    /// The time waited since a fault last found the leader.
    current_ms: u64,
    total_ms: u64,
    /// Whether any fault found the leader; `None` until one was due.
    was_found: Option<bool>,
}

/// The parts of the runner that the plan's steps need.
pub(crate) struct PlanContext<'a> {
    pub(crate) faults: &'a mut FaultSchedule,
    pub(crate) watch: Option<&'a FailoverWatch>,
    pub(crate) external: Option<&'a External>,
    pub(crate) holds_faults: bool,
    pub(crate) out: FaultContext<'a>,
}

impl PlanContext<'_> {
    fn has_happened(&self, until: Until) -> bool {
        self.watch.is_none_or(|watch| match until {
            Until::Reaction(id) => self.faults.has_failed(id) || watch.has_reacted(self.out.now_ns, id),
            Until::End => true,
            Until::Service => self.faults.is_settled() && watch.serves_again(self.out.now_ns),
            Until::Recovery => self.faults.is_settled() && watch.has_recovered(self.out.now_ns),
        })
    }

    /// How long the next step may wait, if its condition does not hold.
    fn unmet_limit_ms(&self) -> Option<u64> {
        let (step, watch) = (self.faults.next_step()?, self.watch?);
        let unmet = step
            .after
            .filter(|after| self.faults.awaits_injection() || !watch.has_met(*after))?;
        Some(match unmet {
            Condition::Takeover => watch.wait_limit_ms(Until::Reaction(step.id)),
            Condition::Writes(_) => WRITES_LIMIT_MS,
        })
    }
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
            conditions_ms: waits.is_empty().then_some(0),
            condition_limit_ms: None,
            quiet_until_ms: 0,
            waits,
            wait_limit_ms: 0,
            held_ms: 0,
            early_end_ms: None,
            waited_ms: 0,
            waiting: false,
            leader_wait: external
                .filter(|external| external.awaits_leader)
                .map(|_| LeaderWait::default()),
        }
    }

    /// The time that steps have waited for the leader, a lower load or their conditions. It extends the main phase, so that the plan
    /// still fits.
    pub(crate) fn extension_ms(&self) -> u64 {
        let conditions_ms = self
            .conditions_ms
            .map_or(0, |ms| ms + self.condition_limit_ms.unwrap_or(0));
        self.held_ms + self.leader_wait.as_ref().map_or(0, |wait| wait.total_ms) + conditions_ms
    }

    /// Whether a step has asked the clients to only read at this time.
    pub(crate) fn is_quiet(&self, elapsed_ms: u64) -> bool {
        elapsed_ms < self.quiet_until_ms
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
            None => step_ms? + self.condition_limit_ms.unwrap_or(0),
        };
        Some(planned_ms + self.waited_ms)
    }

    pub(crate) fn into_realized(self, main_ms: u64) -> Option<(Plan, u64)> {
        self.differs.then_some((self.realized, main_ms))
    }

    /// An early stale read must not hide what a failover loses.
    fn ends_early(&self, ended: Wait, plan: &PlanContext<'_>, elapsed_ms: u64) -> bool {
        self.early_end_ms.is_some_and(|at_ms| at_ms <= elapsed_ms)
            && ended.until == Until::Recovery
            && plan
                .watch
                .is_some_and(|watch| watch.has_failed_over() || !watch.has_leader())
            && plan.faults.missing_upgrades() == 0
            && plan.faults.due_kinds(false) == plan.faults.due_kinds(true)
    }

    /// After an anomaly, a store without a leader gets no more than the least time to react.
    fn is_needless(&self, wait: Wait, plan: &PlanContext<'_>, elapsed_ms: u64) -> bool {
        self.early_end_ms.is_some()
            && plan.watch.is_some_and(|watch| !watch.has_leader())
            && elapsed_ms >= wait.at_ms + self.waited_ms + DWELL_MS
            && plan.faults.is_quiet() != matches!(wait.until, Until::Reaction(_))
    }

    /// Whether the plan has not reached its end.
    pub(crate) fn has_waits(&self) -> bool {
        !self.waits.is_empty()
    }

    /// Executes the steps that are due. Returns whether the plan has ended.
    pub(crate) fn follow(&mut self, plan: &mut PlanContext<'_>, elapsed_ms: u64) -> bool {
        loop {
            let step_ms = plan.faults.next_ms();
            let is_due = self.next_ms(step_ms).is_some_and(|at_ms| at_ms <= elapsed_ms);
            match self.wait_before(step_ms) {
                None if self.condition_limit_ms.is_some() && (is_due || plan.unmet_limit_ms().is_none()) => {
                    let late_ms = elapsed_ms - step_ms.unwrap_or_default() - self.waited_ms;
                    self.waited_ms += late_ms;
                    self.conditions_ms = self.conditions_ms.map(|ms| ms + late_ms);
                    (self.condition_limit_ms, self.differs) = (None, true);
                    self.take_step(plan, elapsed_ms);
                }
                None if is_due && plan.unmet_limit_ms().is_some() => {
                    self.condition_limit_ms = plan.unmet_limit_ms()
                }
                None if is_due && plan.holds_faults && plan.faults.records().is_empty() => {
                    self.held_ms += POLL_MS;
                    self.waited_ms += POLL_MS;
                    self.differs = true;
                }
                None if is_due && plan.faults.awaits_failpoint() => {
                    self.waited_ms = elapsed_ms + POLL_MS - step_ms.unwrap_or_default();
                }
                None if is_due => {
                    if !self.postpone_for_leader(plan) {
                        self.take_step(plan, elapsed_ms);
                    }
                }
                Some(wait) if is_due && !self.waiting => {
                    self.waiting = true;
                    self.wait_limit_ms = plan.watch.map_or(0, |watch| watch.wait_limit_ms(wait.until));
                }
                Some(wait)
                    if self.waiting
                        && (is_due
                            || plan.has_happened(wait.until)
                            || self.is_needless(wait, plan, elapsed_ms)) =>
                {
                    self.waiting = false;
                    self.waited_ms = elapsed_ms - wait.at_ms;
                    self.waits.pop_front();
                    if self.waits.is_empty() || self.ends_early(wait, plan, elapsed_ms) {
                        return true;
                    }
                }
                _ => return false,
            }
        }
    }

    /// The id and the time of the next step, if it is a custom fault, for which the clients prepare.
    pub(crate) fn next_custom_fault(&self, faults: &FaultSchedule) -> Option<(u32, u64)> {
        let step = faults.next_step()?;
        let is_custom = matches!(
            step.what,
            StepKind::Inject(Fault::External {
                action: ExternalFault::Defined(_),
                ..
            })
        );
        (is_custom && self.wait_before(Some(step.at_ms)).is_none())
            .then(|| (step.id, step.at_ms + self.waited_ms))
    }

    /// Stops the plan's clock if the next fault needs a leader that is not known yet, and returns whether it did.
    fn postpone_for_leader(&mut self, plan: &PlanContext<'_>) -> bool {
        let (Some(wait), Some(watch)) = (&mut self.leader_wait, plan.watch) else {
            return false;
        };
        // Waiting would prolong an active fault.
        let may_wait = !plan.faults.has_active() && wait.current_ms < watch.wait_limit_ms(Until::Recovery);
        let is_unsettled = !plan.faults.is_settled() || watch.is_inferring_leader();
        if !(may_wait && is_unsettled && plan.faults.next_targets_leader()) {
            return false;
        }
        wait.current_ms += POLL_MS;
        wait.total_ms += POLL_MS;
        self.waited_ms += POLL_MS;
        self.differs = true;
        true
    }

    /// The gap if faults had to hit the leader, and none did.
    pub(crate) fn missing_leader(&self, external: Option<&External>) -> Option<Gap> {
        (self.leader_wait.as_ref()?.was_found == Some(false) && external?.requires_leader).then(|| {
            Gap::new(
                GapKind::NoLeader,
                "no leader could be inferred, so faults at the leader hit their fallback nodes. That takes one node that \
                 accepts writes while the others reject or redirect them; otherwise set `leader` under [node]",
            )
        })
    }

    fn take_step(&mut self, plan: &mut PlanContext<'_>, at_ms: u64) {
        let leader = plan.watch.and_then(FailoverWatch::presumed_leader);
        if let Some(wait) = &mut self.leader_wait {
            plan.faults.see_leader(leader);
            if plan.faults.next_targets_leader() {
                wait.was_found = wait.was_found.max(Some(leader.is_some()));
                if plan.watch.is_some_and(|watch| !watch.is_inferring_leader()) {
                    wait.current_ms = 0;
                }
            }
        } else if let Some(watch) = plan.watch {
            plan.faults.see_leader(watch.leader());
        }
        if let Some(external) = plan.external {
            self.differs |= plan.faults.retarget_next(&external.spare_targets);
            let step = plan.faults.next_step().cloned();
            let quiet_ms = step.as_ref().map_or(0, |step| step.quiet_ms);
            self.quiet_until_ms = self.quiet_until_ms.max(at_ms + u64::from(quiet_ms));
            self.realized
                .steps
                .extend(step.map(|step| PlanStep { at_ms, ..step }));
        }
        plan.faults.step(leader, &mut plan.out);
    }
}
