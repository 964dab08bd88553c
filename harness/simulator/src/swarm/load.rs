//! Generates unusual client load: long periods without writes, and transactions that fail halfway.

use perjury_nemesis::stream;
use perjury_runner::Lull;
use perjury_systems::registry;

use crate::setup::Setup;
use crate::world::{TriggeredFault, chance_percent, draw_below, pick};

/// Workloads that stay valid if generated writes are never invoked.
const MAY_SKIP_WRITES: [&str; 9] = [
    "register",
    "cas",
    "append",
    "counter",
    "set",
    "txn-append",
    "txn-register",
    "bank",
    "long-fork",
];

/// Inserts a lull into some runs. Faults that are active at its start last until its end, or later faults fall into it.
pub(super) fn draw_lull(setup: &mut Setup) {
    let rng = &mut stream(setup.options.seed, "lull");
    if !MAY_SKIP_WRITES.contains(&&*setup.workload.name) {
        return;
    }
    // A node that is cut from its leader can win an election only if it has missed no write.
    let restarts = setup
        .triggers
        .iter()
        .any(|trigger| trigger.strike == TriggeredFault::RestartPeers);
    if restarts && chance_percent(rng, 60) {
        let until_ms = setup.options.time_limit_ms;
        setup.options.lull = Some(Lull {
            from_ms: 0,
            until_ms,
            reads: true,
            ends_at_failover: true,
        });
        return;
    }
    if !chance_percent(rng, 15) {
        return;
    }
    let reads = chance_percent(rng, 50);
    let lasts_ms = match reads {
        true => (pick(rng, &[300e3, 1_000e3]) / setup.options.rate.max(50.0)) as u64,
        // Idle time costs only heartbeats.
        false => pick(rng, &[2_000, 6_000, 20_000]),
    };
    let limit_ms = setup.options.time_limit_ms;
    let from_ms = draw_below(rng, limit_ms);
    let overlap_ms = pick(rng, &[0, (limit_ms - from_ms) / 2]);
    let faults = setup.plan.steps.iter_mut().map(|step| &mut step.at_ms);
    let triggers = setup.triggers.iter_mut().map(|trigger| &mut trigger.after_ms);
    for at_ms in faults.chain(triggers).filter(|at_ms| **at_ms >= from_ms) {
        *at_ms += lasts_ms;
    }
    setup.options.time_limit_ms += lasts_ms;
    let until_ms = from_ms + lasts_ms + overlap_ms;
    setup.options.lull = Some(Lull {
        from_ms,
        until_ms,
        reads,
        ends_at_failover: chance_percent(rng, 30),
    });
}

/// Makes some transactions fail in half of the runs that have any.
pub fn draw_failing_transactions(setup: &mut Setup) {
    let rng = &mut stream(setup.options.seed, "failing-transactions");
    let has_store =
        registry::find_system(&setup.system).is_some_and(|system| system.workloads.contains(&"txn-append"));
    if has_store && super::TRANSACTIONS.contains(&&*setup.workload.name) && chance_percent(rng, 50) {
        setup.failing_txn_percent = pick(rng, &[5, 20]);
    }
}
