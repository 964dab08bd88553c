//! Tests the trace-only invariants, which check real processes, on simulated runs.

use crate::simulator::campaigns;
use crate::size::size;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use perjury_simulator::run::run_watched;
use perjury_simulator::{Invariants, RunOptions, Simulated, Swarm};
use perjury_systems::invariants::InvariantViolation;
use perjury_systems::raft::Raft;
use perjury_systems::{Lsn, NodeId, Replica, registry};

tests! {
    []: trace_invariants_have_no_false_positives,
        trace_invariants_detect_mutants;
}

/// Keeps each node's traces, as a process writes them to its file.
#[derive(Clone, Debug)]
struct TraceFiles<T>(Rc<RefCell<BTreeMap<NodeId, Vec<T>>>>);

impl<R: Replica> Invariants<R> for TraceFiles<R::Trace> {
    fn observe(
        &mut self,
        node: NodeId,
        _: &R,
        traces: &[R::Trace],
        _: Lsn,
    ) -> Result<(), InvariantViolation> {
        self.0
            .borrow_mut()
            .entry(node)
            .or_default()
            .extend_from_slice(traces);
        Ok(())
    }
}

/// Checks the traces node by node, because their interleaving must not matter.
fn check_traces<R: Simulated>(swarm: &Swarm, seed: u64) -> Result<(), InvariantViolation> {
    let setup = swarm.draw_setup(seed).expect("a setup");
    let files = TraceFiles(Rc::default());
    run_watched::<R>(&setup, &RunOptions::default(), Box::new(files.clone()), &|| false)
        .expect("a valid setup");
    let mut checker = R::trace_checker(&setup.effective_cluster()).expect("a trace checker");
    for (node, traces) in files.0.take() {
        traces.iter().try_for_each(|trace| checker.observe(node, trace))?;
    }
    checker.finish()
}

fn trace_invariants_have_no_false_positives() {
    let mut false_positives = Vec::new();
    for system in registry::SYSTEMS.iter().map(|system| system.name) {
        let campaign = campaigns::campaign(system, size(1, 25));
        for seed in 1..=campaign.runs {
            let checked =
                perjury_systems::with_system!(system, R => check_traces::<R>(&campaign.swarm, seed));
            let invariant_violation = checked.expect("a bundled system").err();
            false_positives.extend(
                invariant_violation
                    .map(|invariant_violation| format!("{system}, seed {seed}: {invariant_violation}")),
            );
        }
    }
    assert!(false_positives.is_empty(), "{false_positives:#?}");
}

fn trace_invariants_detect_mutants() {
    for (bug, invariant) in campaigns::first(
        2,
        [
            ("raft/election-quorum-half", "R-I"),
            ("raft/apply-uncommitted", "R-I5"),
            ("raft/double-vote", "R-I"),
            ("raft/vote-not-durable", "R-I7"),
            ("raft/term-not-durable", "R-I7"),
            ("raft/stale-vote-reply-counted", "R-I7"),
            ("raft/commit-old-term-by-count", "R-I9"),
            ("raft/snapshot-omits-sessions", "R-I12"),
            ("raft/no-dedup", "R-I13"),
        ],
    ) {
        let swarm = campaigns::campaign_against(bug, 1).swarm;
        let mut invariant_violations = (1..100).filter_map(|seed| check_traces::<Raft>(&swarm, seed).err());
        assert!(
            invariant_violations
                .any(|invariant_violation| invariant_violation.invariant.starts_with(invariant)),
            "{bug}"
        );
    }
}
