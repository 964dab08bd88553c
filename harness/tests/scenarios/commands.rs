//! Scenarios for usage errors, `perjury try`, signals, and the scripts in `examples/shards`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use libtest_mimic::{Failed, Trial};
use nix::sys::signal::Signal;

use crate::needs::Need::{self, Parallel, Python};
use crate::sandbox::{Outcome, Sandbox, example};
use crate::scenario;
use crate::size::size;

const CAMPAIGN: &str = "3 hunt --nodes 1 --nemesis none --runs 4 --seed 1";
const MERGED: &str = "no violation in 4 runs";

pub fn trials() -> Vec<Trial> {
    vec![
        exits("usage::wrong-flag", &[], "test --nemesys partition", 254),
        exits("usage::wrong-nemesis", &[], "test --nemesis partitoin", 254),
        exits("usage::missing-file", &[], "check nothing", 254),
        exits("usage::help", &[], "--help", 0),
        exits("broker::try", &[Python], "try broker.toml", 0),
        exits("broker::try-roles", &[Python], "try roles.toml", 0),
        scenario("signal::interrupted", &[], interrupted),
        scenario("signal::killed", &[], killed),
        scenario("shards::slurm", &[], slurm),
        scenario("shards::parallel", &[Parallel], parallel),
    ]
}

fn exits(name: &str, needs: &[Need], arguments: &'static str, exit: i32) -> Trial {
    scenario(name, needs, move |sandbox| {
        sandbox.perjury(arguments)?.expect(exit, &[])
    })
}

fn interrupted(sandbox: &Sandbox) -> Result<(), Failed> {
    signal_during(sandbox, "partition", Signal::SIGINT)?.expect(130, &[])
}

/// Even paused nodes end with the control node, and the history can still be checked.
fn killed(sandbox: &Sandbox) -> Result<(), Failed> {
    signal_during(sandbox, "pause", Signal::SIGKILL)?;
    sandbox.expect_no_processes()?;
    let history = history(sandbox).ok_or("the run has no history")?;
    sandbox
        .run(
            sandbox
                .command("perjury", "check --model cas-register")
                .arg(history),
        )?
        .expect(0, &[])
}

/// Signals the control node once its run has a history and the fault is active.
fn signal_during(sandbox: &Sandbox, fault: &str, signal: Signal) -> Result<Outcome, Failed> {
    let cluster = size("--nodes 3 --rate 25 --seed 1", "");
    let arguments =
        format!("test -n {fault} --interval 2s --time-limit 5m --store runs --name signal {cluster}");
    let mut processes = Vec::new();
    let outcome = sandbox.signal_when(&arguments, signal, || {
        processes = sandbox.processes();
        let history = history(sandbox).and_then(|path| fs::read_to_string(path).ok());
        let log = sandbox.log();
        let count = |prefix| log.matches(&format!("{prefix} {fault} ")).count();
        history.is_some_and(|text| text.lines().count() >= size(50, 2000)) && count("s ") > count("healed:")
    })?;
    // Otherwise the check for leftover processes would prove nothing.
    for role in ["perjury node", "perjury guard"] {
        let is_visible = processes.iter().any(|process| process.contains(role));
        assert!(
            is_visible || !cfg!(target_os = "linux"),
            "no `{role}` in {processes:?}"
        );
    }
    Ok(outcome)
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

fn slurm(sandbox: &Sandbox) -> Result<(), Failed> {
    let sbatch = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scenarios/sbatch");
    symlink(sbatch, sandbox.path("bin/sbatch"))?;
    sandbox
        .run(&mut sandbox.command(example("shards/slurm.sh"), CAMPAIGN))?
        .expect(0, &[])?;
    let log = fs::read_to_string(find_in_subfolders(&sandbox.path("."), "merge.log").ok_or("no merge.log")?)?;
    assert!(log.contains(MERGED), "{log}");
    Ok(())
}

fn parallel(sandbox: &Sandbox) -> Result<(), Failed> {
    sandbox
        .run(&mut sandbox.command(example("shards/parallel.sh"), CAMPAIGN))?
        .expect(0, &[MERGED])
}
