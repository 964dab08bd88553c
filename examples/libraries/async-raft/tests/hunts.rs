use perjury_sim::{Result, Simulation, Tokio};
use simulated_async_raft::Node;

/// Liveness is not checked, because a restarted node waits 30 s before it starts an election.
fn simulation() -> Simulation<Tokio<Node>> {
    Simulation::new()
        .nodes(3)
        .liveness(false)
        .seed(1)
        .runs(8)
        .shrink(false)
}

/// The control for the tests below. Longer hunts find other bugs in the library.
#[test]
fn a_short_hunt_is_valid_with_the_workaround() -> Result<()> {
    simulation().set("apply", "log").hunt()?.assert_valid();
    Ok(())
}

#[test]
fn the_log_needs_an_fsync() -> Result<()> {
    simulation()
        .set("apply", "log")
        .set("fsync", "off")
        .hunt()?
        .assert_invalid();
    Ok(())
}

#[test]
fn the_library_skips_committed_entries() -> Result<()> {
    simulation().hunt()?.assert_invalid();
    Ok(())
}
