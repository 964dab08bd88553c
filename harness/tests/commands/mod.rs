//! The command line end to end: arguments, exit code, stdout and stderr.

mod harness_error;
mod histories;
mod init;
mod matrix;
mod options;
mod outputs;
mod probe;
mod recorder;
mod runs;
mod shards;
mod simulation;
mod traitors;
mod transactions;
mod usage;

use std::process::Stdio;

use crate::framework::{Sandbox, USAGE};

tests! {
    ..harness_error::tests();
    ..histories::tests();
    ..init::tests();
    ..matrix::tests();
    ..options::tests();
    ..outputs::tests();
    ..probe::tests();
    ..recorder::tests();
    ..runs::tests();
    ..shards::tests();
    ..simulation::tests();
    ..traitors::tests();
    ..transactions::tests();
    ..usage::tests();
}

#[track_caller]
fn assert_contains(text: &str, strings: &[&str]) {
    for string in strings {
        assert!(text.contains(string), "{string:?} is missing from:\n{text}");
    }
}

/// Expects a usage error with this message on stderr.
#[track_caller]
fn expect_usage_error(sandbox: &Sandbox, line: &str, message: &str) {
    assert_contains(&sandbox.expect(line, USAGE, &[]).stderr, &[message]);
}

/// Runs `perjury` in an empty folder. Expects a usage error, `strings` on stderr, and no other output or new files.
#[track_caller]
fn rejects(line: &str, strings: &[&str]) {
    let sandbox = Sandbox::new();
    let outcome = sandbox.expect(line, USAGE, strings);
    assert_eq!(outcome.stdout, "", "errors go to standard error");
    let left = Vec::from_iter(sandbox.folder().read_dir().expect("the folder"));
    assert!(left.is_empty(), "wrong usage leaves nothing behind: {left:?}");
}

/// The writing end of a pipe that nobody reads.
fn closed_pipe() -> Stdio {
    std::io::pipe().expect("a pipe").1.into()
}
