//! Plans in which one fault begins inside another. Each pair follows as soon as the cluster serves again.
//!
//! ```text
//!  outer  ──┤ migrate ├── … ──┤ partition     ├── … ──┤ kill ├┄recovers┄── …
//!  inner     ┤ kill ├              ┤ migrate ├                 ┤ pause ├
//! ```

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

use super::{Builder, Until, isolates};
use crate::ExternalSort;
use crate::faults::ExternalFault;
use crate::faults::catalogue::FaultSort;
use crate::faults::enums::Fault;
use crate::faults::failpoint::During;
use crate::plan::StepKind;
use crate::situation::Situation;
use crate::target::Target;

const DURATIONS_MS: [u64; 4] = [500, 1_000, 2_000, 3_000];

/// How long after an injection or a heal the inner fault begins. Actions and recoveries take anything from 1 ms to seconds.
const DELAYS_MS: [u64; 6] = [1, 5, 20, 60, 200, 600];

/// The same for a failpoint inside a custom fault, whose commands wait a little longer for it to be armed.
const ARMING_DELAY_MS: u64 = 10;

/// Whether the fault makes the system do work that another fault can interrupt.
fn is_operation(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Leave { .. }
            | Fault::External {
                action: ExternalFault::Defined(_),
                ..
            }
    )
}

impl Builder<'_> {
    pub(super) fn add_overlaps(&mut self, mut needs_failover: bool) {
        self.add_wait(Until::Service);
        while self.now_ms <= self.options.time_limit_ms && !self.is_too_long() {
            let kinds = self.by_kind(|_| true);
            // Every kind occurs in the first pairs, because waits may use up the time limit.
            let all = (0..kinds.len()).flat_map(|one| (one + 1..kinds.len()).map(move |other| (one, other)));
            let mut pairs: Vec<(usize, usize)> = all.chain((kinds.len() == 1).then_some((0, 0))).collect();
            pairs.shuffle(self.rng);
            pairs.sort_by_key(|(one, other)| one + 1 != *other || one % 2 == 1 && other + 1 < kinds.len());
            for (one, other) in pairs {
                let is_custom =
                    |kind: usize| matches!(kinds[kind][..], [FaultSort::External(ExternalSort::Defined(_))]);
                let must_serve = is_custom(one) || is_custom(other);
                let faults = [one, other].map(|kind| self.fault_of(&kinds[kind], must_serve));
                self.add_pair(faults);
                self.add_upgrade();
            }
            if std::mem::take(&mut needs_failover) {
                self.add_failover();
            }
        }
        while self.upgrades.len() > 0 {
            self.add_upgrade();
        }
    }

    pub(super) fn fault_of(&mut self, parts: &[FaultSort], must_serve: bool) -> Fault {
        loop {
            let part = *parts.choose(self.rng).expect("a kind has a part");
            let fault = self.generator().draw_fault(part);
            // An election at a failpoint needs all nodes for itself.
            if fault.failpoint().is_none_or(|fault| {
                fault.during == During::Service || fault.during == During::Rejoin && !must_serve
            }) {
                return fault;
            }
        }
    }

    /// Whether `outer` leaves `inner` a target.
    fn fits_inside(&self, outer: &Fault, inner: &Fault) -> bool {
        let mut situation = Situation::external(self.options.nodes);
        let outer = situation.resolve(outer);
        let file = self.options.file.as_ref();
        if file.is_some_and(|file| file.shared_disk) && inner.uses_disk() {
            return !outer.properties().stops_node;
        }
        situation.inject(0, outer);
        let mut inner = inner.clone();
        let spares = self.options.spare_targets(&inner);
        situation.retarget(&mut inner, &spares);
        !situation.resolve(&inner).is_empty()
    }

    fn add_pair(&mut self, mut faults: [Fault; 2]) {
        faults.shuffle(self.rng);
        let is_aimed = faults.iter().any(is_operation)
            && faults
                .iter()
                .filter_map(Fault::failpoint)
                .any(|fault| !fault.effect.is_series());
        if is_operation(&faults[1]) && (is_aimed || self.rng.random_bool(0.5)) {
            faults.reverse();
        }
        if !self.fits_inside(&faults[0], &faults[1]) {
            faults.reverse();
        }
        let fits = self.fits_inside(&faults[0], &faults[1]);
        let [mut outer, mut inner] = faults;
        // The node that does the work is the one to interrupt.
        if let Some(Target::Nodes(nodes)) = outer.target_mut()
            && nodes.len() == 1
            && self.options.targets.is_empty()
            && self
                .options
                .spare_targets(&inner)
                .iter()
                .any(|node| nodes.contains(node))
            && (is_aimed || self.rng.random_bool(0.5))
            && let Some(target) = inner.target_mut()
        {
            *target = Target::Nodes(nodes.clone());
        }
        let mut choose = |times_ms: &[u64]| *times_ms.choose(self.rng).expect("a time");
        let (outer_ms, inner_ms, delay_ms) =
            (choose(&DURATIONS_MS), choose(&DURATIONS_MS), choose(&DELAYS_MS));
        if !fits {
            self.add_spans([(outer, 0, outer_ms)]);
            return self.add_spans([(inner, 0, inner_ms)]);
        }
        let stops_node = Situation::external(self.options.nodes)
            .resolve(&outer)
            .properties()
            .stops_node;
        let from_ms = if stops_node && self.rng.random_bool(0.5) {
            outer_ms + delay_ms
        } else if is_aimed {
            ARMING_DELAY_MS
        } else if is_operation(&outer) {
            delay_ms.min(outer_ms / 2)
        } else {
            self.rng.random_range(1..outer_ms)
        };
        self.add_spans([(outer, 0, outer_ms), (inner, from_ms, from_ms + inner_ms)]);
    }

    /// Adds faults with the times of their injection and healing from now, and a wait for service.
    fn add_spans(&mut self, spans: impl IntoIterator<Item = (Fault, u64, u64)>) {
        let (mut steps, began_ms) = (Vec::new(), self.now_ms);
        for (id, (fault, from_ms, to_ms)) in (self.next_id()..).zip(spans) {
            steps.extend([
                (from_ms, id, StepKind::Inject(fault)),
                (to_ms, id, StepKind::Heal),
            ]);
        }
        steps.sort_by_key(|(at_ms, ..)| *at_ms);
        for (at_ms, id, what) in steps {
            self.now_ms = began_ms + at_ms;
            self.add_step(id, what);
        }
        self.add_wait(Until::Service);
    }

    /// Isolates the leader until it is replaced, if one of the faults can, and runs the custom faults meanwhile.
    fn add_failover(&mut self) {
        if self.parts.iter().copied().any(isolates) {
            let fault = self.long_faults().swap_remove(0);
            self.add_long_fault(fault);
            self.add_wait(Until::Service);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::file_options::{DefinedFault, FileOptions};
    use crate::paced::{Pace, paced_plan};
    use crate::{FaultName, Nemesis, Node, Options, stream};

    /// Follows a plan as the runner does. Returns the kinds that began inside each other, as (outer, inner).
    fn nested_kinds(nodes: u16, seed: u64) -> BTreeSet<(&'static str, &'static str)> {
        let custom = |name, stopped: bool| DefinedFault {
            name: FaultName::new(name).unwrap(),
            stopped,
            class: stopped.then_some(crate::TargetClass::One),
            nodes: Vec::from_iter(stopped.then_some(Node(1))),
        };
        let file = FileOptions {
            defined: vec![custom("migrate", false), custom("wipe", true)],
            ..FileOptions::default()
        };
        let nemesis = Nemesis::parse("kill,pause,migrate,wipe,file-kill", Some(&file)).unwrap();
        let options = Options {
            file: Some(file),
            ..Options::new(nodes, 300_000)
        };
        let pace = Pace {
            overlaps: true,
            fails_over: nodes > 1,
            ..Pace::default()
        };
        let plan = paced_plan(&nemesis, &options, pace, &mut stream(seed, ""))
            .unwrap()
            .plan;
        plan.validate(nodes).unwrap();
        let first: BTreeSet<_> = plan.faults().take(6).map(|(_, fault)| fault.kind()).collect();
        assert_eq!(first.len(), 5);
        let (mut situation, mut nested) = (Situation::external(nodes), BTreeSet::new());
        for step in plan.steps {
            let StepKind::Inject(mut fault) = step.what else {
                situation.heal(step.id);
                continue;
            };
            let spares = options.spare_targets(&fault);
            situation.retarget(&mut fault, &spares);
            let resolved = situation.resolve(&fault);
            assert!(!resolved.is_empty(), "seed {seed} skips {fault:?}");
            assert!(fault.kind() != "wipe" || resolved.nodes() == Some(&[Node(1)].into()));
            nested.extend(
                situation
                    .active()
                    .values()
                    .map(|outer| (outer.kind(), fault.kind())),
            );
            situation.inject(step.id, resolved);
        }
        nested
    }

    #[test]
    fn faults_begin_inside_custom_ones_and_none_is_skipped() {
        for (nodes, seed) in [1, 3, 5].into_iter().cycle().zip(0..30) {
            let nested = nested_kinds(nodes, seed);
            assert!(nested.contains(&("migrate", "kill")) && nested.contains(&("migrate", "pause")));
        }
    }
}
