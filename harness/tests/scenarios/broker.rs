//! Runs of `examples/broker`. Each fault of a system file, and each check that needs a process, has to detect its bug, and to pass
//! the correct broker.

use serde_json::json;

use crate::framework::needs::Need::{Fuse, Python};
use crate::framework::plans::{custom, external, fault, kill, once, plan};
use crate::framework::row::Expected::{self, Invalid, Valid};
use crate::framework::row::{Row, VALID};

/// Nodes that disagree about offsets cause either of these.
const OFFSETS: &str = "inconsistent offset|duplicate";

/// Each nemesis that corrupts a file, its name in a plan, and its evidence.
const CORRUPTIONS: [(&str, &str, &str); 5] = [
    ("disk-flipped-bit", "flip-bit", "flipped bit"),
    ("disk-truncate", "truncate", "kept .* bytes"),
    ("disk-copy-chunk", "copy-chunk", "copied .* from offset"),
    ("disk-stale-chunk", "stale-chunk", "restored .* of old data"),
    ("disk-delete-file", "delete", "deleted copy"),
];

pub fn rows() -> impl Iterator<Item = Row> {
    bugs().into_iter().chain(correct())
}

fn broker(name: &str, expected: Expected, seconds: u32, arguments: &str) -> Row {
    let default = |option: &str, value: &str| {
        if arguments.contains(option) {
            String::new()
        } else {
            format!("{option} {value}")
        }
    };
    let (system, rate) = (default("--system", "broker.toml"), default("--rate", "50"));
    Row::new(
        &format!("broker::{name}"),
        expected,
        seconds,
        &format!("{system} {arguments} {rate}"),
    )
    .example("broker")
    .needs(Python)
}

fn corrupt(damage: &str) -> String {
    once(external("n1", json!({"corrupt": {"damage": damage, "seed": 1}})))
}

pub fn full_disk() -> serde_json::Value {
    fault("disk", "n1", json!({"defect": "full"}))
}

/// Every run of `broker.toml` also checks its logs and assertions.
#[rustfmt::skip]
fn correct() -> Vec<Row> {
    let passes = |name: &str, properties, arguments: &str, nemesis: &str| {
        broker(&format!("correct::{name}"), Valid(properties), 4, &format!("{arguments} --concurrency 6")).nemesis(&format!("{nemesis} --interval 1500ms"))
    };
    let mut rows = vec![
        passes("wipe", &["log"], "-w kafka", "wipe").plan(once(custom("wipe", true))),
        passes("disk-full", &["log"], "-w kafka", "wipe,disk-full").plan(plan([(1000, 2500, full_disk())])).needs(Fuse),
        passes("queue", &["fifo", "logs", "assertions"], "-w queue", "kill").plan(once(kill("n1"))).checks_copy(),
        passes("unique-ids", &["unique ids"], "-w unique-ids", "membership").plan(once(fault("leave", "n1", json!({})))).prints("added it again"),
        broker("correct::checker", Valid(&["own checker"]), 5, "-w tickets").nemesis("upgrade"),
        passes("roles", &["log"], "--system roles.toml -w kafka", "lost-response,kill --target gateway")
            .plan(plan([(500, 2000, lose_responses()), (2500, 3000, kill("n4"))])),
    ];
    for (nemesis, damage, evidence) in CORRUPTIONS {
        rows.push(broker(&format!("correct::{nemesis}"), VALID, 3, "-w kafka").nemesis(nemesis).plan(corrupt(damage)).prints(evidence));
    }
    rows
}

fn lose_responses() -> serde_json::Value {
    external("n4,n5", json!({"lose-responses": {"percent": 50}}))
}

#[rustfmt::skip]
fn bugs() -> Vec<Row> {
    let lasting = |seconds, name: &str, setting: &str, kind, arguments: &str| {
        broker(&format!("bug::{name}"), Invalid(kind), seconds, &format!("--set {setting} {arguments}"))
    };
    let bug = |name: &str, setting: &str, kind, arguments: &str| lasting(3, name, setting, kind, arguments);
    let disk = |nemesis: &str, plan| lasting(7, nemesis, "bug=trusts-disk", OFFSETS, "-w kafka --keys 1 --recovery-limit 5s").nemesis(nemesis).plan(plan);
    let mut rows = vec![
        // Waiting for a failpoint excuses no crash.
        broker("bug::no-eio", Invalid("node crashed"), 16, "-w unique-ids --nodes 1 -n file-error --failpoints nothing --target all --recovery-limit 3s")
            .edits("broker.toml", "python3 ", "timeout 15 python3 ").prints("exited with code 124").needs(Fuse),
        lasting(5, "queue", "bug=acks-early", "lost write", "-w queue --recovery-limit 5s").widens("broker.py", r"Timer\(0.3", "Timer(1.5")
            .nemesis("kill").plan(once(kill("n1,n2,n3"))).checks_copy(),
        // At this rate, several locks are held at the paused nodes.
        lasting(5, "lock", "bug=expires", "two holders", "-w lock --keys 20 --concurrency 30 --rate 200").nemesis("pause --interval 1500ms --target one")
            .plan(plan([500, 3000].map(|at| (at, at + 1800, fault("pause", "n1,n2", json!({})))))).checks_copy(),
        lasting(5, "assertions", "bug=replays-twice", "^assertions", "-w unique-ids --nodes 1").nemesis("kill").plan(plan([(1000, 1100, kill("n1"))])),
        bug("checker", "bug=caches-tickets", "^own checker", "-w tickets"),
        bug("membership", "bug=outlives-removal", "unique ids: duplicate", "-w unique-ids")
            .nemesis("membership").plan(plan([(500, 2500, fault("leave", "n1", json!({})))])),
        lasting(7, "upgrade", "bug=renumbers", OFFSETS, "-w kafka").nemesis("upgrade").plan(once(external("n1", json!({"upgrade": {"release": 2}})))),
        bug("lost-response", "bug=applies-retries", "duplicate", "--system roles.toml -w kafka").nemesis("lost-response").plan(plan([(500, 2500, lose_responses())])),
        disk("wipe", once(custom("wipe", true))),
        disk("disk-full", plan([(500, 2000, full_disk())])).needs(Fuse),
    ];
    rows.extend(CORRUPTIONS.map(|(nemesis, damage, _)| disk(nemesis, corrupt(damage))));
    rows
}
