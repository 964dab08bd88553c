//! `RUNS` and `FIRST_SEED` change the hunts, as for the figures in `examples/libraries/README.md`.

use perjury_sim::{Result, Simulation};
use simulated_omnipaxos::Node;

fn simulation(runs: u64) -> Simulation<Node> {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect(name));
    Simulation::new()
        .seed(number("FIRST_SEED", 1))
        .runs(number("RUNS", runs))
}

#[test]
fn it_is_linearizable() -> Result<()> {
    simulation(50).liveness(false).hunt()?.assert_valid();
    Ok(())
}

#[test]
#[ignore = "slow without optimization"]
fn a_node_can_stay_out_after_a_restart() -> Result<()> {
    let report = simulation(5_000).hunt()?;
    println!("{} runs\n{report}", report.runs());
    report.assert_invalid();
    assert!(report.counterexample()[0].contains("did not recover"));
    Ok(())
}
