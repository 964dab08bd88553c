//! `replica_state` and `integrity`: the evidence that their verdicts need.

use std::cell::RefCell;
use std::collections::BTreeMap;

use super::support::{Flag, correct, count, sleep};
use crate::conformance::os::exit;
use crate::conformance::scripted::Scripted;

tests! {
    []: replicas_must_agree_once_they_have_settled,
        damage_counts_even_if_it_is_repaired,
        a_check_must_pass_on_the_healthy_cluster,
        a_crashed_node_recovers_first,
        an_interval_checks_integrity_under_load;
}

const STATE: &str = "replica_state = 'PROGRAM check {{ name }}'";
const INTEGRITY: &str = r#"integrity = ["PROGRAM check {{ name }}", "text|trim == 'ok'"]"#;
const EXIT_CODE: &str = r#"integrity = ["PROGRAM check {{ name }}", "status == 0"]"#;

/// A run of the check.
struct Check<'a> {
    node: &'a str,
    /// A fault has restarted n2.
    is_after_fault: bool,
    /// The number of this run on n2 since then, from 1. It is 0 before, and on other nodes.
    hits: u32,
}

fn checked(key: &str, check: fn(Check<'_>) -> (u8, String)) -> Scripted {
    let (marked, runs) = (Flag::default(), RefCell::new(BTreeMap::new()));
    let command = move |words: &[&str]| {
        let ["check", node] = *words else {
            marked.set(true);
            return (0, String::new());
        };
        let (mut runs, is_after_fault) = (runs.borrow_mut(), marked.is_set());
        let hits = runs.entry(node.to_owned()).or_default();
        *hits += u32::from(is_after_fault && node == "n2");
        check(Check {
            node,
            is_after_fault,
            hits: *hits,
        })
    };
    correct()
        .with_node(&format!("start_timeout = '3s'\n{key}"))
        .with_lines("[fault.own]\nstopped = true\ndo = 'PROGRAM mark'")
        .with_command(command)
        .own_fault("n2", true, 700)
}

/// Prints the first text if the condition holds.
fn either(condition: bool, first: &str, second: &str) -> (u8, String) {
    (0, if condition { first } else { second }.to_owned())
}

fn replicas_must_agree_once_they_have_settled() {
    checked(STATE, |check| either(check.hits == 1, "old", "new")).gets(0, &["valid replica state"]);
    checked(STATE, |check| either(check.hits > 0, "a", "a\nb"))
        .gets(1, &["divergence"])
        .prints(&["not on n2; b"]);
    checked(STATE, |check| (0, check.hits.to_string()))
        .gets(2, &["unknown replica state"])
        .prints(&["had not settled"]);
    checked(STATE, |check| (u8::from(check.hits > 0), "a".into()))
        .gets(2, &["unknown replica state"])
        .prints(&["failed on n2"]);
}

fn damage_counts_even_if_it_is_repaired() {
    checked(INTEGRITY, |_| (0, "ok".into())).gets(0, &["valid integrity"]);
    checked(INTEGRITY, |check| either(check.hits == 1, "bad page", "ok"))
        .gets(1, &["invalid integrity"])
        .prints(&["bad page"]);
    let one_after_another = |check: Check<'_>| match check.hits {
        0 => either(check.is_after_fault, &format!("{} bad index", check.node), "ok"),
        _ => (0, "bad page".into()),
    };
    checked(INTEGRITY, one_after_another)
        .gets(1, &["invalid integrity"])
        .prints(&["bad index"]);
    checked(EXIT_CODE, |check| (u8::from(check.hits > 0), String::new())).gets(1, &["invalid integrity"]);
    checked(INTEGRITY, |check| {
        if check.hits > 0 {
            (1, String::new())
        } else {
            (0, "ok".into())
        }
    })
    .gets(2, &["unknown integrity"])
    .prints(&["could not run on n2"]);
}

fn a_check_must_pass_on_the_healthy_cluster() {
    checked(STATE, |check| (0, check.node.into()))
        .gets(255, &["start-failed"])
        .prints(&["replica_state"]);
    checked(INTEGRITY, |_| (0, "OK".into()))
        .gets(255, &["start-failed"])
        .prints(&["integrity"]);
}

/// The node repairs its data before it listens again.
fn a_crashed_node_recovers_first() {
    let (crash, torn) = (Flag::default(), Flag::default());
    let (trigger, is_torn) = (crash.clone(), torn.clone());
    correct()
        .with_node(EXIT_CODE)
        .with_lines("[fault.own]\ndo = 'PROGRAM crash'")
        .with_start(move |node| {
            let torn = torn.clone();
            if node.is_restarted {
                sleep(1000);
                torn.set(false);
            } else if node.name == "n2" {
                crash.when_set(move || {
                    torn.set(true);
                    exit(1)
                });
            }
        })
        .with_command(move |words| match words {
            ["check", node] => (u8::from(*node == "n2" && is_torn.is_set()), String::new()),
            _ => (u8::from(trigger.set(true)), String::new()),
        })
        .own_fault("n2", false, 700)
        .options("-t 1500ms --restart-crashed")
        .gets(1, &["crash", "valid integrity"]);
}

/// Only the third check of a node fails. Without an interval, there is one at the start and one at the end.
fn an_interval_checks_integrity_under_load() {
    let store = || {
        let respond = Scripted::new(|call| match call.f {
            "checks" => Some((200, count(call.node, &call.node.name).into())),
            _ => call.execute(),
        });
        respond.with_node("integrity = ['GET /checks', 'json != 3']")
    };
    store().gets(0, &["valid integrity"]);
    store()
        .with_node("integrity_interval = '20ms'")
        .gets(1, &[])
        .prints(&["integrity check failed on n. under load"]);
}
