//! `RUNS` and `FIRST_SEED` change the hunts, as for the figures in `examples/libraries/README.md`.

use std::time::Duration;

use perjury_sim::{Result, Simulation};
use simulated_raft_rs::Node;

fn simulation(first_seed: u64, runs: u64) -> Simulation<Node> {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect(name));
    Simulation::new()
        .seed(number("FIRST_SEED", first_seed))
        .runs(number("RUNS", runs))
}

#[test]
fn a_duplicated_read_request_causes_a_stale_read() -> Result<()> {
    let report = simulation(11_000_000, 5_000)
        .time_limit(Duration::from_secs(3_600))
        .hunt()?;
    println!("{} runs\n{report}", report.runs());
    report.assert_invalid();
    let lines = report.counterexample();
    assert!(
        lines
            .iter()
            .any(|line| line.contains("a duplicate") && line.contains("read index"))
    );
    Ok(())
}

#[test]
fn an_acknowledgement_must_wait_for_its_sync() -> Result<()> {
    let simulation = simulation(1, 1_000).duplicates(false).set("wait-for-sync", "off");
    let report = simulation.shrink(false).hunt()?;
    println!("{} runs\n{report}", report.runs());
    report.assert_invalid();
    Ok(())
}

#[test]
fn control_without_duplicates() -> Result<()> {
    simulation(1, 40).duplicates(false).hunt()?.assert_valid();
    Ok(())
}

#[test]
fn control_with_reads_only_at_the_leader() -> Result<()> {
    simulation(1, 40).set("reads", "leader").hunt()?.assert_valid();
    Ok(())
}

#[test]
fn membership_changes() -> Result<()> {
    let simulation = simulation(1, 10)
        .set("reads", "leader")
        .set("check-quorum", "on")
        .membership(true);
    simulation
        .nodes(5)
        .nemesis("membership,kill")
        .hunt()?
        .assert_valid();
    Ok(())
}
