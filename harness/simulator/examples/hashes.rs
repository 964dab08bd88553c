//! Prints trace hashes, with which `.ci/builds` compares two builds of the simulator. `hashes SEEDS` prints the event
//! count and trace hash of each of the first seeds, `hashes of SEED` prints the hash after every event, and
//! `hashes around SEED EVENT` describes one event.

use std::io::{self, BufWriter, Write};

use perjury_runner::Options;
use perjury_simulator::{Outcome, RunOptions, Setup, Swarm, run};

fn run_seed(seed: u64, wanted: RunOptions) -> Result<Outcome, String> {
    let options = Options {
        recovery_limit_ms: 20_000,
        ..Options::default()
    };
    let swarm = Swarm::new(Setup::new("raft", "cas", options));
    let setup = swarm.draw_setup(seed).map_err(|error| error.to_string())?;
    run(&setup, &wanted).map_err(|error| error.to_string())
}

fn print_hashes(args: &[&str], out: &mut impl Write) -> Result<(), String> {
    let number =
        |text: &str| -> Result<u64, String> { text.parse().map_err(|_| format!("{text} is no number")) };
    let write_error = |error: io::Error| error.to_string();
    match args {
        ["of", seed] => {
            let wanted = RunOptions {
                hashes: true,
                ..RunOptions::default()
            };
            for hash in run_seed(number(seed)?, wanted)?.hashes {
                writeln!(out, "{hash:016x}").map_err(write_error)?;
            }
        }
        ["around", seed, event] => {
            let event = number(event)?;
            let wanted = RunOptions {
                transcript: Some((event, event + 1)),
                ..RunOptions::default()
            };
            for line in run_seed(number(seed)?, wanted)?.transcript {
                writeln!(out, "{line}").map_err(write_error)?;
            }
        }
        [seeds] => {
            for seed in 1..=number(seeds)? {
                let outcome = run_seed(seed, RunOptions::default())?;
                let violations = outcome.violations.len();
                writeln!(
                    out,
                    "{seed} {} {:016x} {violations}",
                    outcome.events, outcome.hash
                )
                .map_err(write_error)?;
            }
        }
        _ => return Err("usage: hashes SEEDS | hashes of SEED | hashes around SEED EVENT".to_owned()),
    }
    out.flush().map_err(write_error)
}

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    if let Err(problem) = print_hashes(&args, &mut BufWriter::new(io::stdout().lock())) {
        eprintln!("hashes: {problem}");
        std::process::exit(1);
    }
}
