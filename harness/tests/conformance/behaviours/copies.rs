//! `perjury check` on the histories of simulated runs.

use libtest_mimic::Failed;

use super::messaging::{Bug, broker, refusing_lock};
use super::service::{example, race, serve};
use super::support::correct;
use super::{fresh_keys, ranges};
use crate::conformance::folder::{OUTPUT, RUNS};
use crate::conformance::scripted::{Finished, Scripted};

/// A name, a store and its exit code.
type Case = (&'static str, fn() -> Scripted, u8);

const CASES: &[Case] = &[
    ("fresh_keys", fresh_keys::forgetful, 1),
    ("kafka_txn", || broker("kafka-txn", None), 0),
    ("aborted_read", || broker("kafka-txn", Some(Bug::KeepsAborted)), 1),
    (
        "torn_transaction",
        || {
            broker("kafka-txn", Some(Bug::Tears))
                .options("--nodes 1")
                .kill(1500, &["n1"])
        },
        1,
    ),
    ("lock", || broker("lock", None), 0),
    ("fencing", || broker("lock", Some(Bug::LocalTokens)), 1),
    ("refused_lock", refusing_lock, 0),
    ("watch", || broker("watch", None), 0),
    ("missed_event", || broker("watch", Some(Bug::Coalesces)), 1),
    ("model", || example("bounded-queue", serve), 0),
    ("model_with_a_race", || example("bounded-queue", race), 1),
    ("txn_scan", || ranges::store(false, "-w txn-scan"), 0),
    ("lost_keys", ranges::forgetful, 1),
    (
        "txn_register",
        || ranges::store(false, "-w txn-register --deletes 30%"),
        0,
    ),
    (
        "ignored_deletes",
        || ranges::store(true, "-w txn-register --deletes 30%"),
        1,
    ),
];

tests! {
    []: a_run_with_a_truncated_history_is_not_valid;
    ..CASES.iter().map(|&(name, store, exit_code)| test!(name, move || has_the_verdict_of_its_run(store(), exit_code)));
}

/// A history's header says how it is checked.
fn has_the_verdict_of_its_run(store: Scripted, exit_code: u8) -> Result<(), Failed> {
    let finished = store.run()?.expect(exit_code, &[]);
    finished
        .folder
        .write("copy.jsonl", finished.stored("history.jsonl"))?;
    check(&finished, "copy.jsonl", exit_code, "")
}

fn a_run_with_a_truncated_history_is_not_valid() -> Result<(), Failed> {
    let (finished, run) = (correct().gets(0, &[]), format!("{RUNS}/latest"));
    check(&finished, &run, 0, "")?;
    let lines = String::from_iter(finished.stored("history.jsonl").split_inclusive('\n').take(50));
    finished.folder.write(&format!("{run}/history.jsonl"), lines)?;
    check(&finished, &run, 2, "the history has only")
}

fn check(Finished { folder, .. }: &Finished, path: &str, exit_code: u8, message: &str) -> Result<(), Failed> {
    folder.write(OUTPUT, "")?;
    let status = folder.command()?.args(["check", path]).status()?;
    let output = folder.read(OUTPUT);
    assert!(
        status.code() == Some(exit_code.into()) && output.contains(message),
        "{status}:\n{output}"
    );
    Ok(())
}
