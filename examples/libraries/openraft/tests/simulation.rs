//! `RUNS` and `FIRST_SEED` change the hunts, as for the figures in `examples/libraries/README.md`. By default, a long hunt
//! starts near its failing seed.

use perjury_sim::{Report, Result, Simulation, Tokio};
use simulated_openraft::Node;

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect(name))
}

fn simulation(first_seed: u64, runs: u64) -> Simulation<Tokio<Node>> {
    Simulation::new()
        .membership(true)
        .vary("snapshot-every", [5, 50, 5_000])
        .vary("snapshot-keep", [0, 10])
        .vary("max-batch", [1, 300])
        .vary("chunk-bytes", [16, 1 << 20])
        .seed(number("FIRST_SEED", first_seed))
        .runs(number("RUNS", runs))
}

fn failure(simulation: Simulation<Tokio<Node>>) -> Result<Report> {
    let report = simulation.hunt()?;
    println!("{} runs\n{report}", report.runs());
    report.assert_invalid();
    Ok(report)
}

/// The control for the tests below. Longer hunts find bugs in the library.
#[test]
fn a_short_hunt_is_valid() -> Result<()> {
    let report = simulation(1, 12).hunt()?;
    println!("{report}");
    report.assert_valid();
    Ok(())
}

#[test]
fn an_unsynced_vote_is_forgotten() -> Result<()> {
    let report = failure(simulation(55, 1_000).set("unsynced", "vote"))?;
    assert!(report.to_string().contains("loses an unsynced record: vote"));
    Ok(())
}

#[test]
fn an_unsynced_append_is_lost() -> Result<()> {
    let report = failure(simulation(1, 1_000).set("unsynced", "append"))?;
    assert!(report.to_string().contains("loses an unsynced record: entry"));
    Ok(())
}

#[test]
fn a_crash_between_purge_and_snapshot_prevents_the_restart() -> Result<()> {
    let compacting = simulation(256, 1_000)
        .set("snapshot-every", 5)
        .set("snapshot-keep", 0)
        .set("chunk-bytes", 1 << 20);
    let report = failure(compacting.membership(false).set("purge", "at-once"))?;
    assert!(report.to_string().contains("Raft::new failed"));
    Ok(())
}

#[test]
fn duplicated_chunks_leave_a_hole_in_a_snapshot() -> Result<()> {
    let report = failure(simulation(149, 1_000))?;
    assert!(report.to_string().contains("a received snapshot is corrupt"));
    Ok(())
}

/// A hunt repeats its first four seeds and each failing one, and compares the hashes of all events.
#[test]
#[ignore = "takes minutes"]
fn every_seed_repeats_exactly() -> Result<()> {
    let mut seed = number("FIRST_SEED", 1);
    let end = seed + number("RUNS", 1_000);
    while seed < end {
        let report = simulation(0, 0).seed(seed).runs(4).shrink(false).hunt()?;
        assert!(!report.to_string().contains("not deterministic"), "{report}");
        if let Some(violation) = report.counterexample().first() {
            println!("seed {}: {violation}", report.seed());
        }
        seed += report.runs();
    }
    Ok(())
}
