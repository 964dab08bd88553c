//! Turns any program that links this crate into Perjury's helper processes.
//!
//! Supervisors, the guard and the built-in clients are the running program, started again. A test binary has no `main` of its
//! own in which to recognize that, so a constructor does it before `main`.
#![allow(unsafe_code)]

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::ExitCode;

use nix::sys::signal::{SigHandler, Signal, signal};
use perjury_inject::subprocess::{self, PROGRAM, RUNNING};

// SAFETY: the loader calls each entry of this section as a C function, after the C library is initialized.
#[used]
#[cfg_attr(target_vendor = "apple", unsafe(link_section = "__DATA,__mod_init_func"))]
#[cfg_attr(not(target_vendor = "apple"), unsafe(link_section = ".init_array"))]
static BEFORE_MAIN: extern "C" fn() = before_main;

extern "C" fn before_main() {
    let mut arguments = arguments().into_iter();
    let is_ours =
        |name: OsString| name == RUNNING || Path::new(&name).file_name() == Some(OsStr::new(PROGRAM));
    if !arguments.next().is_some_and(is_ours) {
        return;
    }
    // The Rust runtime would do this on its way to `main`.
    // SAFETY: ignoring a signal installs no handler.
    let _ = unsafe { signal(Signal::SIGPIPE, SigHandler::SigIgn) };
    // A panic must not unwind into the loader.
    match std::panic::catch_unwind(|| dispatch(arguments)) {
        Ok(None) => {}
        Ok(Some(code)) => std::process::exit(
            (0..=u8::MAX)
                .find(|number| ExitCode::from(*number) == code)
                .map_or(1, i32::from),
        ),
        Err(_) => std::process::exit(101),
    }
}

/// With musl, the standard library gets the arguments only in `main`.
fn arguments() -> Vec<OsString> {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    if !arguments.is_empty() {
        return arguments;
    }
    let line = std::fs::read("/proc/self/cmdline").unwrap_or_default();
    let words = line.strip_suffix(&[0]).unwrap_or(&line).split(|byte| *byte == 0);
    words.map(|word| OsStr::from_bytes(word).to_owned()).collect()
}

/// Runs a helper process if the arguments (without the program's name) name one.
pub fn dispatch(arguments: impl Iterator<Item = OsString>) -> Option<ExitCode> {
    let mut arguments = arguments.peekable();
    match arguments.peek()?.to_str()? {
        #[cfg(feature = "cli")]
        subprocess::NODE => Some(perjury_node::node::main()),
        subprocess::CLIENTS => Some(perjury_external::driver::built_in::main()),
        _ => perjury_inject::run_helper(arguments),
    }
}
