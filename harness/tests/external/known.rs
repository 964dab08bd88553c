//! Hunts with known failures, settings and earlier hunts, and the data that a failed run keeps.

use std::os::unix::fs::PermissionsExt;

use perjury_results::hunt::HuntFolder;

use super::system::{NO_FAILOVER, store};
use crate::framework::{Outcome, Sandbox, USAGE};

tests! {
    []: only_new_failures_fail_a_hunt, errors_in_the_hunt_table_are_reported, a_hunt_varies_the_number_of_nodes,
        a_hunt_without_faults_continues_with_a_new_seed;
}

const HUNT: &str = "hunt --system ./mykv.toml --seed 1 -w register";

/// n2 panics once, shortly after the fault `arm`. With the message `twice`, it then also dies without a word.
const WRAPPER: &str = r#"data=$1 node=$2 message=$3; shift 3
    [ "$message" = twice ] && [ -e "$data/crashed" ] && mkdir "$data/again" 2>/dev/null && kill -KILL $$
    [ "$node" = n2 ] && [ ! -e "$data/crashed" ] || exec "$@"
    "$@" &
    until [ -e "$data/../armed" ]; do sleep 0.1; done
    echo kept > "$data/crashed"; echo "$TOKEN" > "$data/config"; head -c 2000000 /dev/urandom > "$data/large"
    kill $!; wait; echo "panic: $message"; exit 1"#;

fn hunt(sandbox: &Sandbox, bug: &str, table: &str, options: &str) -> Outcome {
    store(sandbox, bug)
        .prefix("{{ data }} {{ name }} {{ message|default('none') }}")
        .wrap(WRAPPER)
        .env("TOKEN={{ password }}")
        .node(NO_FAILOVER)
        .append("[fault.arm]\ndo = 'touch {{ data }}/../armed'\n[hunt]")
        .append(table);
    sandbox.run(&format!("{HUNT} -t 4s --runs 1 -n arm {options}"))
}

fn latest_hunt(sandbox: &Sandbox) -> HuntFolder {
    let hunts = HuntFolder::all(&sandbox.path("results/runs"));
    hunts.into_iter().next().expect("a hunt")
}

fn only_new_failures_fail_a_hunt(sandbox: &Sandbox) {
    let settings = "settings.message = ['torn']";
    let table = format!("{settings}\nknown = 'node crashed'");
    let summary = [
        "node crashed: panic torn: 1 run",
        "--set message=torn",
        "report: ",
    ];
    hunt(sandbox, "none", &table, "--keep-data 1").expect(1, &summary);
    let data = sandbox.path("results/runs/latest/node-data");
    assert_eq!(data.metadata().expect("data").permissions().mode() & 0o777, 0o700);
    let kept = ["crashed", "config", "large"].map(|name| data.join("n2").join(name).exists());
    assert_eq!(kept, [true, false, false]);
    let omitted = sandbox.read("results/runs/latest/node-data/omitted.txt");
    assert!(omitted.contains("n2/large: it does not fit"));

    let first = latest_hunt(sandbox);
    let options = format!("--baseline '{}' --continue --keep-data 0", first.path().display());
    hunt(sandbox, "none", settings, &options).expect(0, &["no new failure"]);
    let record = latest_hunt(sandbox).read().expect("a record");
    assert_eq!((record.known, record.coverage.settings["message=torn"]), (1, 2));
    let kind = record.findings[0].kind.clone();
    assert_eq!(record.previous_findings, Some(vec![kind]));
    assert!(!data.exists());
    sandbox.expect("show", 0, &["every node recovered"]);

    let panic = "node crashed: panic twice";
    hunt(
        sandbox,
        "loses-writes",
        "known = '/panic/'",
        "--set message=twice",
    )
    .expect(1, &[&format!("known: {panic}")])
    .expect(1, &["\nnode crashed: signal SIGKILL: 1 run", "\nlinearizability"]);

    let shrink = |kind: &str| sandbox.run(&format!("shrink --for 1s --jobs 1 --kind '{kind}'"));
    shrink("panic").expect(USAGE, &["expected one of", panic]);
    let heading = format!("shrinking \"{panic}\"");
    shrink(panic).expect(0, &[&heading, "1 of 1 run", "exited with code 1"]);
}

fn errors_in_the_hunt_table_are_reported(sandbox: &Sandbox) {
    for (table, options, message) in [
        ("skip = ['kil']", "", "did you mean \"kill\""),
        ("nodes = 3", "", "must be a list"),
        ("nodes = [0, 3]", "", "from 1 to 15"),
        ("settings.mesage = ['a']", "", "has no effect"),
        ("", "--baseline wrap.sh", "wrap.sh"),
    ] {
        hunt(sandbox, "none", table, options).expect(USAGE, &[message]);
    }
}

fn a_hunt_varies_the_number_of_nodes(sandbox: &Sandbox) {
    let file = store(sandbox, "none").append("[hunt]\nnodes = [2, 1]");
    file.node("init = 'touch size-{{ all|length }}'");
    let output = sandbox.run(&format!("{HUNT} -t 3s --runs 2")).output;
    let started = [1, 2, 3].map(|size| sandbox.path(&format!("size-{size}")).exists());
    assert_eq!(started, [true, true, false], "{output}");
}

fn a_hunt_without_faults_continues_with_a_new_seed(sandbox: &Sandbox) {
    store(sandbox, "none");
    let seed = || {
        let outcome = sandbox.run(&format!("{HUNT} -t 1s -n none --runs 1 --continue"));
        let mut lines = outcome.stdout.lines().chain(outcome.stderr.lines());
        let run = lines.find_map(|line| line.split_once(", register without faults"));
        run.expect(&outcome.output).0.to_owned()
    };
    assert_ne!(seed(), seed());
}
