//! Every test that starts a process or a simulated cluster. They are one program, so that waiting overlaps with computing.
//!
//! CONTRIBUTING.md describes the sizes and the variables.

#[macro_use]
mod framework;

mod browser;
mod bundled;
mod check;
mod commands;
mod conformance;
mod external;
#[cfg(target_os = "linux")]
mod inject;
mod maelstrom;
mod project;
mod quick;
mod runner;
mod scenarios;
mod simulator;
#[path = "../../checker/tests/suite/size.rs"]
mod size;

use std::process::ExitCode;

use libtest_mimic::Arguments;

use framework::{Test, rates, schedule};

fn main() -> ExitCode {
    if let Some(code) = run_role() {
        return code;
    }
    let mut arguments = Arguments::from_args();
    if std::env::var_os("CONFORMANCE_COUNT").is_some() {
        return conformance::run_selection(arguments);
    }
    // At the full size, clusters have more nodes and a higher rate.
    arguments
        .test_threads
        .get_or_insert(size::size(schedule::THREADS, schedule::THREADS / 2));
    if let Ok(seeds) = std::env::var("SCENARIO_SEEDS") {
        let seeds = seeds.parse().expect("SCENARIO_SEEDS is a number");
        let passed = rates::measure(&arguments, scenarios::rows(usize::MAX).collect(), seeds);
        return ExitCode::from(u8::from(!passed));
    }
    let in_background = |tests: Vec<Test>| Vec::from_iter(tests.into_iter().map(Test::in_background));
    let groups = vec![
        conformance::tests(),
        scenarios::tests(),
        external::tests(),
        bundled::tests(),
        browser::tests(),
        maelstrom::tests(),
        #[cfg(target_os = "linux")]
        inject::tests(),
        in_background(commands::tests()),
        in_background(check::tests()),
        in_background(simulator::tests()),
        in_background(runner::tests()),
        in_background(project::tests()),
    ];
    quick::assert_current(groups.iter().flatten());
    schedule::run(&arguments, groups, quick::is_included, quick::REASON)
}

/// The tests also start this program as supervisors, nodes, drivers and checkers.
fn run_role() -> Option<ExitCode> {
    if let Some(code) = perjury_inject::run_helper(std::env::args_os().skip(1)) {
        return Some(code);
    }
    let arguments = Vec::from_iter(std::env::args().skip(1));
    #[cfg(target_os = "linux")]
    if let Some(code) = inject::run_role(&arguments) {
        return Some(code);
    }
    match arguments.split_first()? {
        (role, rest) if role == external::store::STORE => Some(external::store::main(rest)),
        (role, _) if role == bundled::orphans::ROLE => Some(bundled::orphans::panicking_control_node()),
        _ => conformance::run_role(&arguments),
    }
}
