//! Counterexamples are short and begin with the violation.

use crate::simulator::campaigns;

tests! {
    []: counterexample_starts_with_the_violation_and_fits_40_lines,
        counterexamples_match_the_golden_file,
        a_digest_has_one_name_in_the_violation_and_in_the_steps;
}

/// Mutants, and the strings expected in the first lines of their counterexamples.
const STORIES: [(&str, &[&str]); 11] = [
    ("raft/double-vote", &["n1: voted (term 2, candidate n1)"]),
    (
        "raft/term-not-durable",
        &["restarted in term 1", "n3: term changed (term 2)"],
    ),
    ("raft/torn-record-taken", &["R-I"]),
    ("raft/install-keeps-conflicting-suffix", &["R-I3"]),
    (
        "raft/silence-taken-for-a-leader",
        &["did not become available", "cannot be elected"],
    ),
    (
        "raft/vote-never-counts",
        &["did not become available", "until its disk is registered"],
    ),
    ("raft/read-local-at-any-node", &["R-I11"]),
    ("paxos/execute-past-holes", &["P-I"]),
    ("zab/commit-on-half", &["Z-I"]),
    (
        "nwr/ring-owner-passed-over",
        &["H-I1", "these members place it on"],
    ),
    ("nwr/wish-ignored", &["required only 1 replicas"]),
];

fn counterexample_starts_with_the_violation_and_fits_40_lines() {
    for (name, wanted) in campaigns::first(2, STORIES) {
        let lines = campaigns::counterexample_of(name);
        println!("\n{name}\n{}", lines.join("\n"));
        assert!(lines.len() <= 40, "{name}: {}", lines.len());
        let beginning = lines[..lines.len().min(10)].join("\n");
        for words in wanted {
            assert!(
                beginning.contains(words),
                "{name}: {words:?} is not in\n{beginning}"
            );
        }
    }
}

fn counterexamples_match_the_golden_file() {
    campaigns::assert_counterexamples(STORIES.map(|(bug, _)| bug), "stories.txt");
}

fn a_digest_has_one_name_in_the_violation_and_in_the_steps() {
    let story = campaigns::counterexample_of("pbft/second-preprepare-accepted");
    let digest = story[0].split("digest ").nth(1).expect("a digest");
    assert!(story[1..].concat().contains(&digest[..8]), "{story:#?}");
}
