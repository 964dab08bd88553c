//! Measures how often generated faults give each row's result. Plans show that a bug can be detected, and this shows that it is found.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use libtest_mimic::{Arguments, Trial};

use super::Sandbox;
use super::row::{Expected, Row};

/// Generated faults need more time than a plan that aims at the bug.
const EXTRA_SECONDS: u32 = 5;

/// The least share of runs that detect their bug, and of the other runs that have the expected verdict.
const MIN_PERCENT: u32 = 85;

/// A row without a hit gets more seeds, up to this many. All its runs count toward the rate.
const MAX_SEEDS: u32 = 12;

#[derive(Default)]
struct Rate {
    hits: AtomicU32,
    runs: AtomicU32,
}

/// Runs every row that has a nemesis with each seed, and returns whether all bounds hold.
pub fn measure(arguments: &Arguments, rows: Vec<Row>, seeds: u32) -> bool {
    let [detected, decided]: [Arc<Rate>; 2] = Default::default();
    let trial = |row: Row| -> Option<Trial> {
        let has_bug = matches!(row.expected, Expected::Invalid(_));
        let total = Arc::clone(if has_bug { &detected } else { &decided });
        let (name, needs, nemesis) = (row.name.clone(), row.needs.clone(), row.nemesis.clone()?);
        let test = test!(name, move || {
            let (hits, runs) = count_hits(&row, &nemesis, seeds);
            total.hits.fetch_add(hits, Relaxed);
            total.runs.fetch_add(runs, Relaxed);
            assert!(hits > 0, "none of {runs} seeds gave {:?}", row.expected);
        });
        Some(test.needs(&needs).into_trial())
    };
    let mut passed =
        !libtest_mimic::run(arguments, rows.into_iter().filter_map(trial).collect()).has_failed();
    for (name, rate) in [("bugs detected", detected), ("other runs as expected", decided)] {
        let (hits, runs) = (rate.hits.load(Relaxed), rate.runs.load(Relaxed));
        println!("{name}: {hits} of {runs}; the minimum is {MIN_PERCENT} %");
        passed &= hits * 100 >= runs * MIN_PERCENT;
    }
    passed
}

/// Returns the numbers of hits and runs.
/// A run may miss its bug or be unknown. A false positive, a harness error or a pass that had to be unknown is an error.
fn count_hits(row: &Row, nemesis: &str, seeds: u32) -> (u32, u32) {
    let tolerated: &[i32] = match row.expected {
        Expected::Valid(_) => &[0, 2],
        Expected::Invalid(_) => &[0, 1, 2],
        Expected::Unknown(_) => &[2],
    };
    let (mut hits, mut seed) = (0, 0);
    while seed < seeds || (hits == 0 && seed < MAX_SEEDS) {
        seed += 1;
        let sandbox = Sandbox::new();
        row.prepare(&sandbox);
        let outcome = row.run(&sandbox, nemesis, seed, row.seconds + EXTRA_SECONDS);
        let exit = outcome
            .exit
            .filter(|exit| tolerated.contains(exit))
            .expect(&outcome.output);
        match exit == row.expected.exit_code() && row.check(&sandbox, &outcome).is_ok() {
            true => hits += 1,
            false => println!("miss: {}, seed {seed}, exit {exit}", row.name),
        }
        sandbox.expect_no_processes();
    }
    (hits, seed)
}
