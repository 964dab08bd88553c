//! Runs this program as a helper process: a node, a driver, a supervisor.

use std::ffi::OsString;
use std::process::ExitCode;

use perjury_inject::subprocess::{CLIENTS, NODE};

/// Runs a helper process if the arguments (without the program's name) name one.
pub fn dispatch(arguments: impl Iterator<Item = OsString>) -> Option<ExitCode> {
    let mut arguments = arguments.peekable();
    match arguments.peek()?.to_str()? {
        NODE => Some(perjury_node::node::main()),
        CLIENTS => Some(perjury_external::foreign::driver::built_in::main()),
        _ => perjury_inject::run_helper(arguments),
    }
}
