//! How the checkers of logs, queues, locks, sets and counters grow: `cargo bench -p perjury-checker --bench messaging`.
//!
//! Prints a table in Markdown, with CPU time and the memory beyond the history. `PERJURY_LARGEST` sets the largest size.

#[path = "../tests/suite/messaging/checks.rs"]
mod checks;
#[allow(dead_code, reason = "the tests use the other kinds of bugs")]
#[path = "../tests/suite/messaging/systems.rs"]
mod systems;

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use perjury_checker::Options;
use systems::{Bugs, Load};

fn cpu() -> Duration {
    Duration::from(clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("every system has this clock"))
}

/// A figure of `/proc/self/status`, in megabytes; 0 on other systems.
fn megabytes(field: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok())
        .unwrap_or(0)
        / 1024
}

/// Measures one cell, in a process of its own so that no freed memory is reused.
fn measure(index: usize, operations: usize, keys: usize) {
    let (_, kind, check) = checks::CHECKS[index];
    let load = Load {
        kind,
        operations,
        clients: 10,
        keys,
        timeouts: 0.05,
        retries: false,
        bugs: Bugs::None,
    };
    let history = load.history(1);
    // Resets the peak.
    let _ = std::fs::write("/proc/self/clear_refs", "5");
    let (before, began) = (megabytes("VmRSS:"), cpu());
    let finding = check(&history, &Options::default());
    let (took, used) = (cpu() - began, megabytes("VmHWM:").saturating_sub(before));
    print!(" {} ms, {used} MB, {} |", took.as_millis(), finding.verdict);
}

fn main() {
    let numbers: Vec<usize> = std::env::args().filter_map(|word| word.parse().ok()).collect();
    if let [index, operations, keys] = numbers[..] {
        return measure(index, operations, keys);
    }
    let largest: usize =
        std::env::var("PERJURY_LARGEST").map_or(1_000_000, |size| size.parse().expect("a number"));
    let sizes = [(largest / 10, 3), (largest, 3), (largest, largest / 20)];
    let titles = sizes.map(|(operations, keys)| format!(" {operations} operations, {keys} keys |"));
    println!("| Check |{}\n|---|---|---|---|", titles.concat());
    for (index, (name, ..)) in checks::CHECKS.iter().enumerate() {
        let cells = sizes.map(|(operations, keys)| {
            let mut cell = std::process::Command::new(std::env::current_exe().expect("this program"));
            let output = cell
                .args([index, operations, keys].map(|number| number.to_string()))
                .output();
            String::from_utf8_lossy(&output.expect("it starts").stdout).into_owned()
        });
        println!("| {name} |{}", cells.concat());
    }
}
