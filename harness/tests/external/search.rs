//! `hunt` and `shrink` on real processes.

use nix::sys::signal::{Signal, kill};
use perjury_results::RunStore;
use perjury_search::hunt::earlier_hunts;
use regex::Regex;

use super::system::{NO_FAILOVER, store};
use crate::framework::{HARNESS, Outcome, Sandbox, USAGE, eventually};

tests! {
    []: a_hunt_keeps_one_run_of_a_kind_which_shrinks, every_run_of_a_hunt_has_the_options_of_test,
        faults_that_cannot_be_injected_are_named, shards_of_a_correct_system_pass_and_keep_nothing,
        shards_of_different_tests_do_not_merge, a_hunt_without_a_verdict_is_not_a_pass,
        a_job_that_a_scheduler_cancels_leaves_no_data;
}

fn prepare(sandbox: &Sandbox, bug: &str) {
    let version = "version = 'echo mykv *7* on {{ name }}'";
    store(sandbox, bug).node(version).node(NO_FAILOVER);
}

fn hunt(sandbox: &Sandbox, options: &str) -> Outcome {
    let hunt = "hunt --system ./mykv.toml --seed 1 --time-limit 4s --workload register";
    sandbox.run(&format!("{hunt} {options}"))
}

/// The number of stored runs. Fails if anything temporary is left.
fn stored_runs(sandbox: &Sandbox) -> usize {
    let runs = sandbox.path("results/runs");
    for entry in runs.read_dir().expect("a store").flatten() {
        let name = entry.file_name();
        assert!(name == ".gitignore" || !name.to_string_lossy().starts_with('.'));
    }
    RunStore::at(runs).list_folders().expect("a store").len()
}

/// Shrinks the latest run, and presses Ctrl-C once a line of the progress begins with this prefix.
fn shrink_until(sandbox: &Sandbox, prefix: &str) -> Outcome {
    sandbox
        .start("shrink --json --output small.json")
        .until(|output| output.lines().any(|line| line.starts_with(prefix)))
        .stop(Signal::SIGINT)
}

fn a_hunt_keeps_one_run_of_a_kind_which_shrinks(sandbox: &Sandbox) {
    // Its final reads miss the later writes, even in a run with few operations.
    prepare(sandbox, "reads-a-cache");
    sandbox.write("perjury.toml", "[test]\nrequest-timeout = '2s'");
    let summary = ["linearizability: lost write: 2 runs", "rerun: ", "shrink: "];
    let found = hunt(sandbox, "--nemesis pause --runs 2").expect(1, &summary);
    // The second run is kept only if it has a further anomaly.
    let folders = found.output.lines().filter(|line| line.contains("saved in"));
    let kept = std::collections::BTreeSet::from_iter(folders).len();
    assert_eq!(stored_runs(sandbox), kept);

    // Remove the spec, to imitate a run stored by an earlier version.
    let path = "results/runs/latest/test.json";
    let mut record = sandbox.read_json(path);
    let fields = record.as_object_mut().expect("an object");
    let spec = fields.remove("spec").expect("a spec");
    assert_eq!([&spec["request_timeout"], &spec["nemesis"]], ["2s", "pause"]);
    let newer_options = Regex::new(r" --(cold-keys|fresh-keys|reconnects) \S+").expect("a pattern");
    let command = record["command"].as_str().expect("a command");
    record["command"] = newer_options.replace_all(command, "").into_owned().into();
    sandbox.write(path, record.to_string());

    // The bug needs no fault.
    let result = shrink_until(sandbox, "best so far: 0 faults")
        .expect(0, &[])
        .json();
    assert_eq!(result["after"]["faults"], 0);
    let text = sandbox.read("small.md");
    assert!(text.contains(r"Version: mykv \*7\* on n1"), "{text}");
    assert!(text.contains("not measured"), "{text}");

    let again = result["again"].as_str().expect("a command");
    let (_, options) = again.split_once(" test ").expect(again);
    sandbox.expect(&format!("test {options}"), 1, &["0 faults"]);
    assert_eq!(stored_runs(sandbox), kept + 1);

    let earlier = "{\"steps\": [\n],\n\"program\": []}";
    sandbox.write("small.json", earlier);
    shrink_until(sandbox, "from ").expect(2, &[]);
    assert_eq!(sandbox.read("small.json"), earlier);

    // The user has not named the bug report, and has added to it.
    sandbox.write("small.md", format!("My analysis\n{text}"));
    let line = "shrink --for 1s --output small.json --regression new/a.json";
    sandbox.expect(line, USAGE, &["small.md: already exists"]);
    assert!(!sandbox.path("new").exists());
}

fn every_run_of_a_hunt_has_the_options_of_test(sandbox: &Sandbox) {
    prepare(sandbox, "loses-writes");
    let options = [
        "--rate 77",
        "--concurrency 4",
        "--keys 2",
        "--interval 1s500ms",
        "--target one",
        "--request-timeout 2s",
        "--cold-keys 3",
        "--restart-crashed",
    ];
    let line = format!("-n pause --runs 1 --reads 10% {}", options.join(" "));
    let progress = ["ignoring --reads", "0 of 1 done, 0 failed | register under pause"];
    hunt(sandbox, &line).expect(1, &options).expect(1, &progress);
    let runs = sandbox.path("results/runs");
    let stored = earlier_hunts(&runs, "mykv.toml").next().expect("a hunt");
    assert!(stored.command.contains("--rate=77"), "{}", stored.command);
    hunt(sandbox, "-n pause --isolation serializable").expect(USAGE, &["isolation"]);
}

fn faults_that_cannot_be_injected_are_named(sandbox: &Sandbox) {
    prepare(sandbox, "none");
    let system = "--system ./mykv.toml --network proxies --seed 1";
    for line in [
        format!("hunt {system} --for 1s --shard 1/1"),
        "merge".to_owned(),
        format!("test {system} -n packets -t 1s"),
    ] {
        sandbox.write("summary.md", "");
        let outcome = sandbox.run(&format!("GITHUB_STEP_SUMMARY=summary.md {line}"));
        for text in [outcome.stderr, sandbox.read("summary.md")] {
            assert!(text.contains("cannot inject packets-loss"), "{line}: {text}");
            assert!(!text.contains("clock-drift"), "{line}: {text}");
        }
    }
}

fn shards_of_a_correct_system_pass_and_keep_nothing(sandbox: &Sandbox) {
    prepare(sandbox, "none");
    hunt(sandbox, "--nemesis none --runs 2 --shard 1/2").expect(0, &["seed 1,"]);
    sandbox.expect("merge", 2, &["missing shards: 2"]);
    // The hunt's time limit shortens this run, which is still valid.
    hunt(sandbox, "--nemesis none --runs 2 --shard 2/2 --for 3s").expect(0, &["seed 2,"]);
    sandbox.expect("merge", 0, &["no violation in 2 runs"]);
    assert_eq!(stored_runs(sandbox), 0);
}

/// No run fits into one second, so the verdict of a successful merge is unknown.
fn shards_of_different_tests_do_not_merge(_: &Sandbox) {
    for (variable, settings, exit) in [
        ("S", "sync=always,api_token=hunter-2 --jobs 1", 2),
        ("S", "sync=never,api_token=hunter-1", USAGE),
        ("S", "sync=always,api_token=hunter-1 --nodes 1", USAGE),
        ("S", "sync=always,api_token=hunter-1 --rate 200", USAGE),
        ("SYNC", "sync=always,api_token=hunter-1", USAGE),
    ] {
        let sandbox = &Sandbox::new();
        let shard = |number: u32, settings: &str| {
            let options = format!("--nemesis none --for 1s --shard {number}/2 --set {settings}");
            hunt(sandbox, &options).expect(2, &[]);
        };
        let file = store(sandbox, "none").env("S={{ sync }} T={{ api_token }}");
        shard(1, "sync=always,api_token=hunter-1");
        file.replace("S=", &format!("{variable}="));
        shard(2, settings);
        sandbox.expect("merge", exit, &[]);
    }
}

fn a_hunt_without_a_verdict_is_not_a_pass(sandbox: &Sandbox) {
    prepare(sandbox, "none");
    hunt(sandbox, "--nemesis none --for 1s").expect(2, &["no run finished"]);
    hunt(sandbox, "--nemesis upgrade").expect(USAGE, &["releases"]);
    store(sandbox, "none").prefix("false");
    hunt(sandbox, "--nemesis none").expect(HARNESS, &["harness error: 3 runs", "did not start"]);
    assert_eq!(stored_runs(sandbox), 1);
}

fn a_job_that_a_scheduler_cancels_leaves_no_data(sandbox: &Sandbox) {
    prepare(sandbox, "none");
    let temporary = sandbox.path("tmp");
    std::fs::create_dir(&temporary).expect("a folder");
    let has_data = || temporary.read_dir().expect("a folder").next().is_some();
    let line = "test --system ./mykv.toml --time-limit 5m";
    let test = sandbox.start(&format!("TMPDIR='{}' {line}", temporary.display()));
    let test = test.until(|output| output.contains("clients start"));
    assert!(has_data());
    for (pid, command) in sandbox.processes() {
        if !command.contains(line) {
            // It may have ended with its parent.
            let _ = kill(pid, Signal::SIGTERM);
        }
    }
    test.stop(Signal::SIGKILL);
    assert!(eventually(|| !has_data()));
}
