//! Runs of the bundled protocols as processes.

use serde_json::json;

use crate::framework::plans::{fault, once, partition, plan};
use crate::framework::row::Expected::Invalid;
use crate::framework::row::{Row, VALID};
use crate::size::size;

pub fn rows() -> impl Iterator<Item = Row> {
    mutants().into_iter().chain(correct_protocols())
}

/// The full size has the default number of nodes and the default rate.
fn cluster() -> &'static str {
    size("--nodes 3 --rate 40", "")
}

#[rustfmt::skip]
fn correct_protocols() -> Vec<Row> {
    let short = |name: String, arguments: &str, nemesis: &str| {
        Row::new(&name, VALID, 4, &format!("{arguments} {}", cluster())).nemesis(&format!("{nemesis} --interval 1s"))
    };
    let mut rows = vec![
        Row::new("pbft::traitors", VALID, 7, "--system pbft --nodes 4 --traitor n1=equivocate --rate 40").nemesis("traitors,partition,kill"),
        Row::new("raft::membership", VALID, 4, "--nodes 4 --rate 40").nemesis("membership --interval 1s"),
    ];
    // The simulator tests every combination. Here each injector and each workload's requests occur once.
    for (nemesis, workload) in [("partition", "set"), ("kill", "append"), ("pause", "counter"), ("clock", "register"), ("packets", "cas"), ("disk", "cas"), ("swarm", "cas")] {
        rows.push(short(format!("raft::{nemesis}"), &format!("-w {workload}"), nemesis));
    }
    for system in ["2pc", "saga"] {
        rows.push(short(format!("{system}::partition"), &format!("--system {system}"), "partition"));
    }
    // Every kind of fault has to take effect.
    for system in ["raft", "basic-paxos", "paxos", "zab", "nwr"] {
        rows.push(Row::new(&format!("{system}::all"), VALID, 10, &format!("--system {system} {}", cluster())).nemesis("all"));
    }
    rows
}

#[rustfmt::skip]
fn mutants() -> [Row; 5] {
    let mutant = |name: &str, kind, seconds, arguments: &str| {
        Row::new(&format!("mutant::{name}"), Invalid(kind), seconds, &format!("--mutant {name} {arguments}"))
    };
    let all_nodes = size("n1,n2,n3", "n1,n2,n3,n4,n5");
    let isolated_leader = plan([(2000, 5000, partition(json!({"alone": {"leader": {"otherwise": "n1"}}})))]);
    let isolated_n1 = plan([(500, 3500, partition(json!({"alone": {"nodes": ["n1"]}})))]);
    [
        mutant("raft/ack-before-commit", "lost write", 6, &format!("-w set {}", cluster()))
            .nemesis("partition-leader,kill --interval 3s").plan(isolated_leader),
        mutant("raft/corruption-treated-as-end-of-log", "lost write|invariant", 4, &format!("-w set {}", cluster()))
            .nemesis("disk-flipped-bit --target majority").plan(once(fault("disk", all_nodes, json!({"defect": "flipped-bit"})))),
        mutant("paxos/read-at-any-replica", "stale read", 4, &format!("--system paxos -w register {}", cluster()))
            .nemesis("partition --interval 2s").plan(isolated_n1.clone()),
        mutant("zab/prepares-on-committed-state", "incompatible order|lost|invariant", 3, "--system zab -w txn-append --nodes 3 --keys 1 --rate 200").nemesis("none"),
        mutant("nwr/sloppy-counts-hints", "^quorum evidence", 4, "--system nwr --nodes 5 --keys 10 --set hint-after-ms=20 --rate 50")
            .nemesis("partition --interval 2s").plan(isolated_n1),
    ]
}
