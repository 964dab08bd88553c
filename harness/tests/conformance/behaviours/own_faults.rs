//! The faults that a system file defines, when they go wrong or end a node.

use super::support::{Flag, correct, sleep};
use crate::conformance::os::{exit, log};
use crate::conformance::scripted::{Process, Scripted};

tests! {
    []: a_command_that_fails_or_hangs_is_no_violation,
        a_fault_that_was_half_undone_is_no_violation,
        an_exit_is_a_crash_unless_the_fault_allows_it,
        a_node_has_to_start_after_a_failpoint,
        a_log_line_does_not_make_a_disk_full,
        two_different_panics_are_two_kinds_of_crash;
}

fn a_command_that_fails_or_hangs_is_no_violation() {
    for (table, code, message) in [
        ("do = 'PROGRAM true'\nundo = 'PROGRAM true'", 0, "VALID"),
        ("do = 'PROGRAM false'\nundo = 'PROGRAM false'", 2, "exit code 1"),
        (
            "do = 'PROGRAM hang'\ntimeout = '1s'",
            2,
            "still running after 1 s",
        ),
        (
            "do = 'PROGRAM true'\nundo = 'PROGRAM false'",
            255,
            "could not be healed",
        ),
    ] {
        let store = correct().with_command(|words| {
            sleep(if words == ["hang"] { 600_000 } else { 0 });
            (u8::from(words == ["false"]), String::new())
        });
        let store = store
            .with_lines(&format!("[fault.own]\n{table}"))
            .options("-n own");
        store.gets(code, &[]).prints(&[message]);
    }
}

fn a_fault_that_was_half_undone_is_no_violation() {
    let broken = Flag::default();
    let command = move |words: &[&str]| {
        if let [step @ ("break" | "repair")] = words {
            broken.set(*step == "break");
        }
        (
            u8::from(words == ["false"] || words == ["ready", "n2"] && broken.is_set()),
            String::new(),
        )
    };
    correct()
        .with_node("ready = 'PROGRAM ready {{ name }}'")
        .with_lines("[fault.own]\ndo = '''\nPROGRAM break\nPROGRAM false'''\nundo = '''\nPROGRAM false\nPROGRAM repair'''")
        .with_command(command)
        .own_fault("n2", false, 700)
        .gets(2, &["fault-not-undone"]);
}

/// The fault makes n2 log its last words and exit.
fn ended_by_fault(table: &str, last_words: &str, on_start: fn(&Process)) -> Scripted {
    let (ends, last_words) = (Flag::default(), last_words.to_owned());
    let trigger = ends.clone();
    correct()
        .with_lines(&format!("[fault.own]\n{table}"))
        .with_command(move |_| (u8::from(trigger.set(true)), String::new()))
        .with_start(move |node| {
            on_start(node);
            let last_words = last_words.clone();
            if node.name == "n2" {
                ends.when_set(move || {
                    log(&last_words);
                    exit(101)
                });
            }
        })
        .own_fault("n2", false, 700)
}

fn an_exit_is_a_crash_unless_the_fault_allows_it() {
    let allowed = ended_by_fault("do = 'PROGRAM {{ data }}'\ncrashes = true", "", |_| {}).gets(0, &[]);
    assert!(allowed.stored("report.html").contains("restarted n2"));
    ended_by_fault("do = 'PROGRAM {{ data }}'", "", |_| {}).gets(1, &["crash"]);
}

/// A command that knows the data directory may have damaged it.
fn a_node_has_to_start_after_a_failpoint() {
    for (command, code, kind) in [
        ("PROGRAM", 1, "crash"),
        ("PROGRAM {{ data }}/pid", 2, "recovery-not-shown"),
    ] {
        let store = ended_by_fault(&format!("do = '{command}'\ncrashes = true"), "", |node| {
            if node.is_restarted {
                exit(1);
            }
        });
        store.gets(code, &[kind]);
    }
}

fn a_log_line_does_not_make_a_disk_full() {
    ended_by_fault(
        "do = 'PROGRAM {{ data }}'",
        "No space left on device (os error 28)",
        |_| {},
    )
    .gets(1, &["crash"]);
}

fn two_different_panics_are_two_kinds_of_crash() {
    let kinds = |message: &str| {
        // The stack trace is longer than the lines that a failure quotes.
        let trace = String::from_iter((1..=400).map(|frame| format!("\n{frame}")));
        let store = ended_by_fault(
            "do = 'PROGRAM {{ data }}'",
            &format!("panicked: {message}{trace}"),
            |_| {},
        );
        store.gets(1, &["crash"]).failure_kinds()
    };
    let first = kinds("no entry 7");
    assert_eq!(kinds("no entry 12"), first);
    assert!(!kinds("the term went back").contains(&first[0]), "{first:?}");
}
