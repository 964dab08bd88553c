//! A control node that panics leaves no processes or data directories behind. `scenarios::commands::killed` kills one.

use std::process::ExitCode;

use perjury_nemesis::{Node, ResolvedFault};
use perjury_node::ProcessEnvironment;

use super::support::{Closed, Todo, config};
use crate::framework::Sandbox;

/// The argument with which this program is that control node.
pub const ROLE: &str = "panicking-control-node";

tests! {
    []: panicking_control_node_leaves_no_orphans;
}

pub fn panicking_control_node() -> ExitCode {
    let mut config = config("raft", 3, ".".as_ref());
    config.data = Some(std::env::temp_dir());
    let pause = ResolvedFault::Pause {
        nodes: [Node(2)].into(),
    };
    let mut closed = Closed::new(3, 3, vec![(0, Todo::Inject(1, pause)), (60_000, Todo::Finish)]);
    closed.listener = Some(Box::new(|_| panic!("deliberate panic")));
    closed.run(ProcessEnvironment::start(config).expect("the cluster starts"));
    ExitCode::SUCCESS
}

fn panicking_control_node_leaves_no_orphans(sandbox: &Sandbox) {
    sandbox.run_this_program(ROLE).expect(101, &["deliberate panic"]);
    sandbox.expect_no_processes();
    sandbox.expect_no_temporary_files();
}
