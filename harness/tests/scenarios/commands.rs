//! Scenarios for `perjury try`, signals, and the scripts in `examples/shards`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;

use crate::framework::{Outcome, Sandbox, example};
use crate::size::size;

const CAMPAIGN: &str = "3 hunt --nodes 1 --nemesis none --runs 4 --seed 1";
const MERGED: &str = "no violation in 4 runs";

tests! {
    []: interrupted, killed, slurm;
    [Python]: try_broker, try_roles;
    [Parallel]: parallel;
}

fn try_broker(sandbox: &Sandbox) {
    sandbox.copy_example("broker");
    sandbox.expect("try broker.toml", 0, &[]);
}

fn try_roles(sandbox: &Sandbox) {
    sandbox.copy_example("broker");
    sandbox.expect("try roles.toml", 0, &[]);
}

fn interrupted(sandbox: &Sandbox) {
    signal_during(sandbox, "partition", Signal::SIGINT).expect(130, &[]);
}

/// Even paused nodes end with the control node, and the history can still be checked.
fn killed(sandbox: &Sandbox) {
    signal_during(sandbox, "pause", Signal::SIGKILL);
    sandbox.expect_no_processes();
    sandbox.expect_no_temporary_files();
    let history = history(sandbox).expect("the run has a history");
    sandbox.expect(&format!("check --model cas-register {history:?}"), 0, &[]);
}

/// Signals the control node once its run has a history and the fault is active.
fn signal_during(sandbox: &Sandbox, fault: &str, signal: Signal) -> Outcome {
    let cluster = size("--nodes 3 --rate 25 --seed 1", "");
    let line = format!("test -n {fault} --interval 2s --time-limit 5m --store runs --name signal {cluster}");
    let test = sandbox.start(&line).until(|output| {
        let history = history(sandbox).and_then(|path| fs::read_to_string(path).ok());
        let count = |prefix| output.matches(&format!("{prefix} {fault} ")).count();
        history.is_some_and(|text| text.lines().count() >= size(50, 2000)) && count("s ") > count("healed:")
    });
    // Otherwise the check for leftover processes would prove nothing.
    let processes = sandbox.processes();
    for role in ["perjury node", "perjury guard"] {
        let is_visible = processes.iter().any(|(_, line)| line.contains(role));
        assert!(
            is_visible || !cfg!(target_os = "linux"),
            "no `{role}` in {processes:?}"
        );
    }
    test.stop(signal)
}

fn history(sandbox: &Sandbox) -> Option<PathBuf> {
    find_in_subfolders(&sandbox.path("runs/signal"), "history.jsonl")
}

fn find_in_subfolders(folder: &Path, name: &str) -> Option<PathBuf> {
    let entries = fs::read_dir(folder).ok()?.flatten();
    entries
        .map(|entry| entry.path().join(name))
        .find(|path| path.exists())
}

fn run_campaign(sandbox: &Sandbox, script: &str) -> Outcome {
    sandbox
        .spawn(&mut sandbox.command(example(script), CAMPAIGN))
        .wait()
}

fn slurm(sandbox: &Sandbox) {
    let sbatch = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scenarios/sbatch");
    symlink(sbatch, sandbox.path("../bin/sbatch")).expect("a link");
    run_campaign(sandbox, "shards/slurm.sh").expect(0, &[]);
    let log = find_in_subfolders(&sandbox.folder(), "merge.log").expect("a log");
    let log = fs::read_to_string(log).expect("a log");
    assert!(log.contains(MERGED), "{log}");
}

fn parallel(sandbox: &Sandbox) {
    run_campaign(sandbox, "shards/parallel.sh").expect(0, &[MERGED]);
}
