//! Usage errors, help and lists.

use serde_json::Value;

use super::{assert_contains, rejects};
use crate::framework::Sandbox;

tests! {
    []: usage_errors_exit_254_with_a_hint,
        help_shows_an_example_for_each_command,
        every_list_is_non_empty_and_has_valid_json_output,
        doctor_completions_and_man_describe_this_program;
}

fn usage_errors_exit_254_with_a_hint() {
    rejects("", &["Usage"]);
    rejects("test --nemesys kill", &["--nemesis"]);
    rejects("test --nemesis partitoin", &["did you mean \"partition\""]);
    rejects("test --workload queues", &["register"]);
    rejects("test --system mykv", &["raft"]);
    rejects("test --nodes 0", &["--nodes"]);
    rejects("test --time-limit soon", &["30s"]);
    rejects("test --mutant raft/no-such-bug", &["no-such-bug"]);
    rejects("test --mutant zab/whatever", &["--system zab"]);
    rejects("test --set heartbeat", &["NAME=VALUE"]);
    rejects("test --set heart-beat=1", &["heartbeat-ms"]);
    rejects("test --plan nowhere.json", &["nowhere.json"]);
    rejects("test --name ../elsewhere", &["invalid --name"]);
    rejects("check nowhere.jsonl", &["nowhere.jsonl"]);
    rejects("check - --model quantum", &["cas-register"]);
    rejects("check - --format xml", &["jsonl"]);
    rejects("check -", &["-:1: the input is empty"]);
    rejects("generate --model bank", &["unknown model", "set"]);
    rejects("generate --model unique-ids --values 3", &["--values"]);
    rejects("generate --format xml", &["jsonl"]);
    rejects("generate --plant typo", &["stale-read, lost-write"]);
    rejects("generate --model mutex --plant phantom", &["double-grant"]);
    rejects("generate --unknown 7", &["5%"]);
    rejects(
        "generate --model append-list --format kv-log --output x",
        &["--format kv-log cannot represent"],
    );
    rejects("generate --keys 2 --format etcd-log", &["--keys"]);
    rejects("generate --output no/such/folder", &["no/such/folder"]);
    rejects("show", &["no run"]);
}

fn help_shows_an_example_for_each_command(sandbox: &Sandbox) {
    for command in [
        "test", "check", "generate", "list", "show", "report", "replay", "matrix", "prune", "cluster",
        "hunt", "export", "play", "explore", "probe",
    ] {
        let help = sandbox.expect(&format!("{command} --help"), 0, &[]);
        assert_contains(&help.stdout, &["Example: perjury"]);
    }
}

fn every_list_is_non_empty_and_has_valid_json_output(sandbox: &Sandbox) {
    for kind in "systems settings workloads nemeses mutants models formats".split(' ') {
        let list = sandbox.expect(&format!("list {kind}"), 0, &[]);
        assert!(!list.stdout.is_empty(), "there are no {kind}");
        for line in sandbox.run(&format!("list {kind} --json")).stdout.lines() {
            let row: Value = line.parse().expect("a JSON object a line");
            assert!(row["name"].is_string(), "{line}");
        }
    }
}

fn doctor_completions_and_man_describe_this_program(sandbox: &Sandbox) {
    sandbox.expect("doctor", 0, &["listeners on loopback", "can run here"]);
    sandbox.expect("completions bash", 0, &["--nemesis", "complete -F"]);
    sandbox.expect("man", 0, &[".TH perjury", "hunt"]);
}
