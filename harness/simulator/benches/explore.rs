//! Measures the model checker's states per CPU second and bytes per state:
//! `cargo bench -p perjury-simulator --bench explore`.
//!
//! Explores the bundled Raft with three nodes on one thread, checking invariants and the client history in every state.
//! States are distinct. Steps exclude no-ops but include those to visited states. "Allocated" is the tables' capacity,
//! and "resident" the growth of the whole process. Arguments after `--` filter the cases by name.

use std::fs;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use perjury_simulator::explore::{Bounds, ClientOperation, DiskModel, Exploration, Limits, explore};

/// The state limit per case.
const MAX_STATES: u64 = 10_000_000;

/// This thread's CPU time.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID)
        .expect("threads' time is counted")
        .into()
}

/// The resident set size, or 0 if it is unavailable.
fn resident_bytes() -> u64 {
    let statm = fs::read_to_string("/proc/self/statm").ok();
    let pages = statm.and_then(|text| text.split_whitespace().nth(1)?.parse::<u64>().ok());
    pages.unwrap_or(0) * 4096
}

fn measure(name: &str, bounds: &Bounds, symmetry: bool) {
    let exploration = Exploration {
        symmetry,
        limits: Limits {
            states: MAX_STATES,
            bytes: 4 << 30,
        },
        ..Exploration::new("raft", bounds.clone())
    };
    let (before, began) = (resident_bytes(), cpu_time());
    let (mut resident, mut last_sampled) = (before, 0);
    let result = explore(&exploration, &mut |seen| {
        if seen.states >= last_sampled + 1_000_000 {
            last_sampled = seen.states;
            resident = resident.max(resident_bytes());
        }
        true
    })
    .expect("it can be explored");
    let seconds = (cpu_time() - began).as_secs_f64();
    assert!(result.violation.is_none(), "{name}: {:?}", result.violation);
    let seen = result.seen;
    let per_state = |bytes: u64| bytes as f64 / seen.states as f64;
    println!(
        "{name:<44} symmetry {:<3} {:>10} states, {:>11} steps, depth {:>2}, {}: {:>5.2} M states/s, {:>5.2} M steps/s, {:>5.1} B a \
         state allocated, {:>5.1} resident  ({seconds:.1} s; {} states of a node, {} messages, {} inboxes)",
        if symmetry { "on" } else { "off" },
        seen.states,
        seen.steps,
        seen.depth,
        if result.exhausted { "all" } else { "cut" },
        seen.states as f64 / 1e6 / seconds,
        seen.steps as f64 / 1e6 / seconds,
        per_state(seen.bytes),
        per_state(resident - before),
        seen.distinct.nodes,
        seen.distinct.messages,
        seen.distinct.inboxes,
    );
}

fn main() {
    let bounds = |elections, operations: &[ClientOperation]| Bounds {
        elections,
        operations: operations.to_vec(),
        ..Bounds::default()
    };
    let cases = [
        ("one election, a write", bounds(1, &[ClientOperation::Write])),
        ("two elections", bounds(2, &[])),
        ("two elections, a write", bounds(2, &[ClientOperation::Write])),
        (
            "two elections, a write and a read",
            bounds(2, &[ClientOperation::Write, ClientOperation::Read]),
        ),
        (
            "two elections, a crash",
            Bounds {
                crashes: 1,
                disk: DiskModel::Later,
                ..bounds(2, &[])
            },
        ),
    ];
    let wanted: Vec<String> = std::env::args()
        .skip(1)
        .filter(|word| !word.starts_with("--"))
        .collect();
    for (name, bounds) in cases {
        if wanted.is_empty() || wanted.iter().any(|word| name.contains(word.as_str())) {
            for symmetry in [true, false] {
                measure(name, &bounds, symmetry);
            }
        }
    }
}
