//! Replies and messages that are unusual, wrong or malformed.

use super::write_nodes;
use crate::framework::Sandbox;

tests! {
    [Python]: ids_beyond_64_bits_are_distinct,
        bodies_arrive_byte_for_byte_and_reads_are_sets,
        a_counter_must_not_apply_part_of_an_addition,
        a_log_must_list_its_commits,
        followers_may_reject_requests,
        the_verdict_shows_the_whole_traceback,
        a_malformed_reply_is_the_headline;
}

/// Tests a node and returns the verdict as printed. `check` has to agree with it.
#[track_caller]
fn verdict(sandbox: &Sandbox, node: &str, options: &str, exit: i32) -> String {
    write_nodes(sandbox);
    let line = format!("test --maelstrom 'python3 {node}' --time-limit 2s --rate 100 --seed 1 {options}");
    let tested = sandbox.expect(&line, exit, &[]);
    sandbox.expect("check latest", exit, &[]);
    tested.stdout
}

fn ids_beyond_64_bits_are_distinct(sandbox: &Sandbox) {
    verdict(sandbox, "quirks.py none", "-w unique-ids --nodes 2", 0);
}

fn bodies_arrive_byte_for_byte_and_reads_are_sets(sandbox: &Sandbox) {
    let options = "-w broadcast --nodes 2 --set settle-ms=2000";
    verdict(sandbox, "quirks.py none", options, 0);
}

fn a_counter_must_not_apply_part_of_an_addition(sandbox: &Sandbox) {
    let options = "-w g-counter --nodes 1 --set settle-ms=100";
    let out = verdict(sandbox, "quirks.py adds-half", options, 1);
    assert!(out.contains("No subset"), "{out}");
}

fn a_log_must_list_its_commits(sandbox: &Sandbox) {
    let options = "-w kafka --nodes 1 --set settle-ms=100";
    let out = verdict(sandbox, "node.py forgets-commits", options, 1);
    assert!(out.contains("Lost commit"), "{out}");
}

fn followers_may_reject_requests(sandbox: &Sandbox) {
    verdict(sandbox, "node.py followers-reject", "-w lin-kv --nodes 3", 0);
}

fn the_verdict_shows_the_whole_traceback(sandbox: &Sandbox) {
    let out = verdict(sandbox, "quirks.py crashes", "-w unique-ids --nodes 1", 1);
    assert!(out.contains("      Traceback"), "{out}");
    assert!(out.contains("      KeyError: 'the root cause'\n"), "{out}");
}

fn a_malformed_reply_is_the_headline(sandbox: &Sandbox) {
    let options = "-w broadcast --nodes 1 --set settle-ms=100";
    let headline = "Malformed reply from n1 (n0 in messages)";
    for (quirk, expected, quoted) in [
        ("strings", "`messages` as a list of integers", r#""messages": [""#),
        ("wrong-type", "the type read_ok", r#""type": "read""#),
        ("unmatched-init", "`in_reply_to`", r#""type": "init_ok""#),
        ("unmatched-read", "`in_reply_to`", r#""type": "read_ok""#),
        (
            "unmatched-broadcast",
            "`in_reply_to`",
            r#""type": "broadcast_ok""#,
        ),
    ] {
        let out = verdict(sandbox, &format!("quirks.py {quirk}"), options, 2);
        for (part, lines) in [(headline, 1), (expected, 2), (quoted, 2)] {
            let is_found = out.lines().take(lines).any(|line| line.contains(part));
            assert!(is_found, "{quirk} lacks {part}: {out}");
        }
    }
}
