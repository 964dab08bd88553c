//! Starts the processes of drivers.

use std::process::Command;

use perjury_engine::StartError;
use perjury_inject::net::Net;

use super::logs::Log;
use crate::driver::Hello;
use crate::driver::{Driver, DriverOutput};
use perjury_clients::message::LEADER;
use perjury_system_file::SystemFile;

/// Starts a driver. If it does not come up, the error has the end of its log.
pub(super) fn start_driver(
    net: &mut dyn Net,
    mut command: Command,
    hello: &Hello,
    log: &mut Log,
    on_output: impl Fn(DriverOutput) + Send + 'static,
) -> Result<Driver, StartError> {
    command.stderr(
        log.open()
            .map_err(|error| StartError::new(format!("cannot open its log: {error}")))?,
    );
    Driver::start(net, command, hello, on_output).map_err(|error| match log.last_lines() {
        last if last.is_empty() => error,
        last => error.reword(|why| format!("{why}\nits last output:\n{last}")),
    })
}

/// If the file sends `leader` to the driver, removes it from the driver's operations.
///
/// # Errors
/// If the driver does not list it. It might take an unknown request for a write.
pub(super) fn take_leader_query(
    system_file: &SystemFile,
    driver: Option<&mut Driver>,
) -> Result<(), StartError> {
    let mut queries = system_file
        .groups
        .iter()
        .filter_map(|group| group.leader.as_ref());
    let Some(query) = queries.find(|query| query.is_for_driver()) else {
        return Ok(());
    };
    let what = match driver {
        Some(driver) if driver.operations.iter().any(|f| f == LEADER) => {
            driver.operations.retain(|f| f != LEADER);
            return Ok(());
        }
        Some(_) => "`leader` goes to the driver, whose hello does not list \"leader\" in `ops`",
        None => {
            "`leader` goes to the driver, which a client in Rust replaces\nhint: use a command or a request"
        }
    };
    Err(StartError::new(
        system_file
            .problem_at(Some(query.text.line), what.to_owned())
            .to_string(),
    ))
}
