//! Measures the parsing and checking of transactions: `cargo bench -p perjury-checker --bench transactions`.
//!
//! Prints a table in Markdown: the fastest of several runs in CPU time, and the peak memory of each row. The generated histories
//! are valid by construction, and 2 % of their outcomes are unknown.
//!
//! - `PERJURY_LARGEST`: the size of the largest history.
//! - `PERJURY_LOAD`: clients, keys and writes per key, as in `10,10,32`.
//! - `PERJURY_HISTORIES`: a folder of recorded histories, for the two in which Elle's search finds no cycle in time.
//! - `ADYA`: the program of the crate adya, a port of Elle, which then checks the same files.

#[path = "../tests/suite/support/stores.rs"]
mod stores;

use std::fs;
use std::hint::black_box;
use std::io::{BufReader, BufWriter};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use nix::time::{ClockId, clock_gettime};
use perjury_checker::transactions::{Level, Object, analyse, read};
use stores::{Load, Store};

fn cpu() -> Duration {
    Duration::from(clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("every system has this clock"))
}

/// The fastest of several runs.
fn fastest<T>(runs: usize, mut work: impl FnMut() -> T) -> (Duration, T) {
    let (mut least, mut result) = (Duration::MAX, None);
    for _ in 0..runs {
        drop(result.take());
        let before = cpu();
        result = Some(black_box(work()));
        least = least.min(cpu() - before);
    }
    (least, result.expect("at least one run"))
}

/// The peak memory of the process in megabytes, or 0 if unavailable.
fn peak_memory() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok())
        .unwrap_or(0)
        / 1024
}

fn write_history(file: &Path, load: Load) {
    let out = BufWriter::new(fs::File::create(file).expect("a temporary file"));
    load.write(out).expect("room for the history");
}

fn print_row(name: &str, file: &Path, level: &str, with_adya: bool) {
    let level: Level = level.parse().expect("a level");
    // Resets the peak of memory, on Linux.
    let _ = fs::write("/proc/self/clear_refs", "5");
    let megabytes = fs::metadata(file).expect("it was just written").len() as f64 / 1e6;
    let runs = if megabytes > 10.0 { 1 } else { 3 };
    let open = || BufReader::with_capacity(1 << 18, fs::File::open(file).expect("it was just written"));
    let (reading, history) = fastest(runs, || {
        read(open()).expect("what was written can be read").transactions
    });
    let (checking, verdict) = fastest(runs, || analyse(&history).finding(level).verdict);
    let memory = peak_memory();
    let adya = std::env::var_os("ADYA").filter(|_| with_adya).map(|program| {
        let model = match history.object() {
            Object::Lists => "list-append",
            Object::Registers => "rw-register",
        };
        let mut command = Command::new(program);
        command.args(["check", "-m", model, "-c", level.name()]).arg(file);
        measure_program(&mut command)
    });
    let [reading, checking] = [reading, checking].map(|time| time.as_secs_f64() * 1e3);
    println!(
        "| {name} | {level} | {} | {megabytes:.1} MB | {reading:.1} | {checking:.1} | {memory} MB | {verdict} | {} |",
        history.len(),
        adya.unwrap_or_default()
    );
}

/// The CPU time and the verdict of another program.
fn measure_program(command: &mut Command) -> String {
    let cpu_ms = || {
        let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("every system counts this");
        (usage.user_time() + usage.system_time()).num_milliseconds()
    };
    let before = cpu_ms();
    let verdict = match command.output().expect("ADYA names a program").status.code() {
        Some(0) => "valid",
        Some(1) => "invalid",
        Some(2) => "unknown",
        _ => "error",
    };
    format!("{}, {verdict}", cpu_ms() - before)
}

fn main() {
    let largest = std::env::var("PERJURY_LARGEST").map_or(100_000, |size| size.parse().expect("a number"));
    let file = std::env::temp_dir().join(format!("perjury-bench-{}.jsonl", std::process::id()));
    println!(
        "| history | level | transactions | file | read, CPU ms | check, CPU ms | peak memory | verdict | adya, CPU ms |"
    );
    println!("|---|---|--:|--:|--:|--:|--:|---|--:|");
    if let Some(folder) = std::env::var_os("PERJURY_HISTORIES") {
        for name in ["unfindable-100-10.jsonl", "unfindable-1000-30.jsonl.gz"] {
            let source = Path::new(&folder).join("elle/stress").join(name);
            let unpacked = Command::new("gzip")
                .arg("-dcf")
                .arg(source)
                .output()
                .expect("gzip");
            fs::write(&file, unpacked.stdout).expect("a temporary file");
            print_row(name, &file, "snapshot-isolation", true);
        }
    }
    let shape = std::env::var("PERJURY_LOAD").unwrap_or_default();
    let shape: Vec<u64> = shape
        .split(',')
        .filter_map(|number| number.parse().ok())
        .collect();
    for size in (3..)
        .map(|power| 10u64.pow(power))
        .take_while(|size| *size <= largest)
    {
        for (name, lists) in [("registers", false), ("lists", true)] {
            for store in Store::ALL {
                let mut load = Load::new(store, lists, size);
                if let [clients, keys, writes_per_key] = shape[..] {
                    (load.clients, load.keys, load.writes_per_key) = (clients, keys, writes_per_key);
                }
                write_history(&file, load);
                print_row(name, &file, store.level(), lists);
            }
        }
    }
    let _ = fs::remove_file(&file);
}
