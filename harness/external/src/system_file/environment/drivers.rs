//! Starts the processes of drivers.

use std::process::Command;

use perjury_engine::StartError;
use perjury_inject::net::Net;

use super::logs::Log;
use crate::system_file::driver::message::Hello;
use crate::system_file::driver::{Driver, DriverOutput};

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
