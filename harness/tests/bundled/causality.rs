//! In a run on real processes, causes are timestamped before their effects.

use perjury_checker::{Function, Outcome};
use perjury_results::RunFolder;

use crate::framework::Sandbox;

tests! {
    []: a_node_leads_before_the_first_write_is_acknowledged;
}

fn a_node_leads_before_the_first_write_is_acknowledged(sandbox: &Sandbox) {
    for system in ["raft", "paxos", "zab"] {
        let line = format!(
            "test --system {system} --nodes 3 --nemesis none --workload register --time-limit 2s --store runs"
        );
        let output = sandbox.run(&line).output;
        let evidence = RunFolder::at(sandbox.path("runs/latest"))
            .read_evidence()
            .expect(&output);

        let elections = &evidence.verdict.as_ref().expect("a verdict").elections;
        let mut writes = evidence
            .history
            .operations
            .iter()
            .filter(|one| one.f == Function::Write);
        let first = writes.find(|one| one.completion.outcome == Outcome::Ok);
        let acknowledged = first.and_then(|one| one.completion.at).expect("a write");
        assert!(elections[0].at < acknowledged.time, "{system}: {elections:?}");
        assert!(
            elections
                .iter()
                .any(|one| evidence.leader_at(one.at) == Some(one.leader)),
            "{system}: {elections:?}"
        );
    }
}
