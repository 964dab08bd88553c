//! Replies and messages that are unusual, wrong or malformed.

use std::path::Path;
use std::process::Command;

/// Runs `perjury` in a folder that has the nodes of this test; checks its exit code and returns its two outputs.
#[track_caller]
pub fn run(folder: &Path, line: &str, code: i32) -> (String, String) {
    for node in ["quirks.py", "node.py"] {
        let source = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/suite/maelstrom")
            .join(node);
        std::fs::copy(source, folder.join(node)).expect("the node is copied");
    }
    let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(shlex::split(line).expect("a command"))
        .current_dir(folder)
        .env_remove("CARGO")
        .output()
        .expect("the program runs");
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    assert_eq!(output.status.code(), Some(code), "{line}\n{out}{err}");
    (out, err)
}

/// Tests a node and returns the verdict as printed. `check` has to agree with it.
#[track_caller]
fn verdict(node: &str, options: &str, code: i32) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    let line = format!("test --maelstrom 'python3 {node}' --time-limit 2s --rate 100 --seed 1 {options}");
    let (out, _) = run(folder.path(), &line, code);
    run(folder.path(), "check latest", code);
    out
}

#[test]
#[ignore = "needs Python 3"]
fn ids_beyond_64_bits_are_distinct() {
    verdict("quirks.py none", "-w unique-ids --nodes 2", 0);
}

#[test]
#[ignore = "needs Python 3"]
fn bodies_arrive_byte_for_byte_and_reads_are_sets() {
    verdict("quirks.py none", "-w broadcast --nodes 2 --set settle-ms=2000", 0);
}

#[test]
#[ignore = "needs Python 3"]
fn a_counter_must_not_apply_part_of_an_addition() {
    let out = verdict(
        "quirks.py adds-half",
        "-w g-counter --nodes 1 --set settle-ms=100",
        1,
    );
    assert!(out.contains("No subset"), "{out}");
}

#[test]
#[ignore = "needs Python 3"]
fn a_log_must_list_its_commits() {
    let out = verdict(
        "node.py forgets-commits",
        "-w kafka --nodes 1 --set settle-ms=100",
        1,
    );
    assert!(out.contains("Lost commit"), "{out}");
}

#[test]
#[ignore = "needs Python 3"]
fn followers_may_reject_requests() {
    verdict("node.py followers-reject", "-w lin-kv --nodes 3", 0);
}

#[test]
#[ignore = "needs Python 3"]
fn the_verdict_shows_the_whole_traceback() {
    let out = verdict("quirks.py crashes", "-w unique-ids --nodes 1", 1);
    assert!(
        out.contains("      Traceback") && out.contains("      KeyError: 'the root cause'\n"),
        "{out}"
    );
}

#[test]
#[ignore = "needs Python 3"]
fn a_malformed_reply_is_the_headline() {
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
        let out = verdict(
            &format!("quirks.py {quirk}"),
            "-w broadcast --nodes 1 --set settle-ms=100",
            2,
        );
        let headline = out.lines().next().unwrap_or_default();
        assert!(
            headline.contains("Malformed reply from n1 (n0 in messages)"),
            "{quirk}: {out}"
        );
        for part in [expected, quoted] {
            assert!(
                out.lines().take(2).any(|line| line.contains(part)),
                "{quirk}: {out}"
            );
        }
    }
}
