//! Runs the `perjury` program as its users do: correct systems must pass, and bugs must be detected.
//!
//! `table.rs` lists the runs. `PERJURY_FULL_TESTS=1` makes them longer and adds seeds, and `SCENARIO_PERJURY` selects
//! another build of the program. `SCENARIO_EXAMPLES` names a copy of `examples/`.

mod clients;
mod commands;
mod needs;
mod retries;
mod row;
mod sandbox;
mod table;

use std::process::ExitCode;
use std::sync::Arc;

use libtest_mimic::{Arguments, Completion, Failed, Trial};

use needs::Need;
use retries::Retries;
use sandbox::Sandbox;

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // The runs mostly wait, so the number of cores does not matter.
    arguments.test_threads.get_or_insert(4);
    libtest_mimic::run(&arguments, trials()).exit_code()
}

fn trials() -> Vec<Trial> {
    let retries = Arc::new(Retries::default());
    let mut trials = commands::trials();
    trials.extend(clients::trials());
    trials.extend(
        table::rows()
            .into_iter()
            .chain(clients::rows())
            .map(|row| row.into_trial(Arc::clone(&retries))),
    );
    trials
}

/// A test that is ignored unless its needs are met, and fails if it leaves a process behind.
fn scenario(
    name: &str,
    needs: &[Need],
    test: impl FnOnce(&Sandbox) -> Result<(), Failed> + Send + 'static,
) -> Trial {
    let needs = needs.to_vec();
    Trial::ignorable_test(format!("scenario::{name}"), move || {
        if let Some(reason) = needs.iter().find_map(|need| need.check().err()) {
            return Ok(Completion::ignored_with(reason));
        }
        let sandbox = Sandbox::new()?;
        test(&sandbox)?;
        sandbox.expect_no_processes()?;
        Ok(Completion::Completed)
    })
}

/// Selects the value for the default size or for the full one.
fn sized<T>(small: T, full: T) -> T {
    if std::env::var_os("PERJURY_FULL_TESTS").is_some_and(|value| value == "1") {
        full
    } else {
        small
    }
}
