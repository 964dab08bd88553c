//! Smoke tests: election, writes, reads and restart.

use perjury_systems::api::Value;

use super::Bed;
use crate::bed::{read, write};

#[test]
fn a_cluster_elects_a_leader_and_serves_writes_and_reads_at_every_node() {
    for members in 1..=5 {
        let mut bed = Bed::new(members, 0, &[("identity", "register")], None);
        bed.run(1_500);
        bed.complete(bed.leader().expect("a leader"), write("x", 5));
        for node in 1..=members {
            assert_eq!(
                bed.complete(node, read("x")),
                Value::Int(5),
                "n{node} of {members}"
            );
        }
    }
}

#[test]
fn acknowledged_writes_survive_a_crash_of_all_nodes() {
    let mut bed = Bed::new(3, 0, &[("snapshot-every", "5"), ("snapshot-keep", "0")], None);
    bed.run(1_500);
    for value in 0..23 {
        bed.complete(bed.leader().expect("a leader"), write("x", value));
    }
    (1..=3).for_each(|node| bed.restart(node));
    bed.run(1_500);
    assert_eq!(bed.complete(1, read("x")), Value::Int(22));
}
