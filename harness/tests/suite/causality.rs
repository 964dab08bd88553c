//! In a run on real processes, causes are timestamped before their effects.

use std::process::Command;

use perjury_checker::{Function, Outcome};
use perjury_results::RunStore;

#[test]
fn a_node_leads_before_the_first_write_is_acknowledged() {
    for system in ["raft", "paxos", "zab"] {
        let store = tempfile::tempdir().expect("a directory");
        let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
            .args("test --nodes 3 --nemesis none --workload register --time-limit 2s --store .".split(' '))
            .args(["--system", system])
            .current_dir(store.path())
            .output()
            .expect("perjury runs");
        let folders = RunStore::at(store.path()).list_folders().expect("a store");
        let folder = folders.first().unwrap_or_else(|| panic!("{output:?}"));
        let evidence = folder.read_evidence().expect("a run");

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
