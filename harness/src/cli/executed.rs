//! The end of a test, which is the same in every environment.

use perjury_checker::Finding;
use perjury_results::{BreachRecord, Election, GossipRecord, MutantSeen};
use perjury_runner::{FinishedTest, Messages, Runner};
use perjury_simulator::{Comparison, ReplayCase};

use super::CommandError;
use super::interrupt::InterruptGuard;
use perjury_node::environment::Summary;
use perjury_engine::event_loop::Step;

/// What Ctrl-C is answered with.
pub const INTERRUPTED: &str = "interrupted: healing faults, stopping, and checking the history so far; press Ctrl-C again to quit at once";

/// The results of a test, before they are judged.
pub struct ExecutedTest {
    /// What clients saw, and what became of everything.
    pub finished: FinishedTest,
    /// What is known besides: the protocol's invariants.
    pub environment_findings: Vec<Finding>,
    /// The steps behind one of these findings.
    pub breach: Option<BreachRecord>,
    /// When nodes began to lead, if they know better than the control node.
    pub elections: Vec<Election>,
    /// The planted bug at work.
    pub mutant: Option<MutantSeen>,
    /// The messages between nodes.
    pub messages: Option<Messages>,
    /// How updates spread and who believed whom dead, if nodes gossip.
    pub gossip: Option<GossipRecord>,
    /// In simulation: everything that the run depends on with what it came to, and how this compares with what was
    /// expected of it.
    pub case: Option<(ReplayCase, Comparison)>,
}

impl ExecutedTest {
    /// What a run left of which nothing else is known.
    pub fn of(finished: FinishedTest) -> Self {
        ExecutedTest {
            finished,
            environment_findings: Vec::new(),
            breach: None,
            elections: Vec::new(),
            mutant: None,
            messages: None,
            gossip: None,
            case: None,
        }
    }

    /// A run whose cluster did not start.
    pub fn not_started(runner: Runner, error: &dyn std::fmt::Display) -> Self {
        let mut finished = runner.finish();
        let error = error.to_string();
        let lines: Vec<&str> = error.lines().map(str::trim).collect();
        finished
            .trouble
            .push(format!("the cluster did not start: {}", lines.join(" | ")));
        ExecutedTest::of(finished)
    }
}

/// Lets the runner drive a cluster to the end of its test; Ctrl-C calls `interrupt` meanwhile.
pub fn drive_to_end(
    mut runner: Runner,
    interrupt: impl Fn() + Send + 'static,
    run: impl FnOnce(Step<'_>) -> Summary,
) -> Result<(FinishedTest, Summary), CommandError> {
    let _armed = InterruptGuard::new(move || {
        say!("{INTERRUPTED}");
        interrupt();
    })?;
    let summary = run(&mut |now, input, out| runner.step(now, input, out));
    Ok((runner.finish(), summary))
}
