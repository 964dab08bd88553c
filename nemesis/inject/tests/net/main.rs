//! Tests of the networks for external programs: small peer processes communicate while faults affect their links.

#[cfg(target_os = "linux")]
mod holds;
#[cfg(target_os = "linux")]
mod host_faults;
mod peer;
#[cfg(target_os = "linux")]
mod scenes;
#[cfg(target_os = "linux")]
mod syncs;

use std::process::ExitCode;

fn main() -> ExitCode {
    // The tests also start this program as supervisors, helpers and peers.
    if let Some(code) = perjury_inject::run_helper(std::env::args_os().skip(1)) {
        return code;
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == peer::PEER) {
        return peer::main(&arguments[1..]);
    }
    #[cfg(target_os = "linux")]
    if arguments.first().is_some_and(|first| first == scenes::CONTROL) {
        return scenes::control();
    }
    let mut arguments = libtest_mimic::Arguments::from_args();
    // The tests mostly wait, so there are more of them than cores.
    arguments.test_threads.get_or_insert(4);
    #[cfg(target_os = "linux")]
    let trials = [
        scenes::trials(),
        holds::trials(),
        host_faults::trials(),
        syncs::trials(),
    ]
    .into_iter()
    .flatten()
    .collect();
    #[cfg(not(target_os = "linux"))]
    let trials = Vec::new();
    libtest_mimic::run(&arguments, trials).exit_code()
}
