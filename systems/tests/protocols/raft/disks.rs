//! Crashes and disk loss. Correct Raft passes each schedule, and the mutant violates an invariant.

use perjury_systems::raft::Timer;

use super::Bed;

/// Runs a schedule with the correct Raft and with a mutant, which must break the invariant.
fn check(mutant: &str, invariant: &str, schedule: impl Fn(Option<&str>) -> Bed) {
    let correct = schedule(None);
    assert_eq!(
        correct.invariant_violation, None,
        "the correct Raft, in {mutant}'s schedule"
    );
    let mutated = schedule(Some(mutant));
    assert_eq!(
        mutated.broken(),
        Some(invariant),
        "{mutant}: {:?}",
        mutated.invariant_violation
    );
}

#[test]
fn crash_during_truncation_leaves_no_hole() {
    let schedule = |mutant: Option<&str>| {
        let mut s = Bed::new(3, 0, &[("prevote", "off"), ("check-quorum", "off")], mutant);
        s.elect(1, &[2]);
        for value in 0..4 {
            s.write(1, "x", value);
        }
        s.packets.clear();
        s.elect(2, &[3]);
        if !s.leads(2) {
            s.elect(2, &[3]);
        }
        s.beat(2, &[3]);
        s.hold_disk(1);
        s.fire(2, Timer::Heartbeat);
        for _ in 0..4 {
            s.deliver(2, 1);
            // Only the new term is synced before the truncation.
            if s.replica(1).log().last().index < 5 {
                break;
            }
            s.sync(1);
            s.deliver(1, 2);
        }

        s.crash_keeping(1, 3);
        s.start(1);
        s
    };
    check("truncate-front-to-back", "R-I3", schedule);
}

/// A voter's disk is replaced by an empty one under the same id.
#[test]
fn an_empty_disk_under_a_known_id_does_not_vote() {
    let schedule = |mutant: Option<&str>| {
        let settings = [
            ("prevote", "off"),
            ("check-quorum", "off"),
            ("identity", "register"),
        ];
        let mut s = Bed::new(3, 0, &settings, mutant);
        s.settle(&[1, 2, 3]);
        s.elect(1, &[2]);
        let written = s.write(1, "x", 5);
        s.beat(1, &[2]);
        assert!(s.answers[&written].result.is_ok());
        s.wipe(2);
        s.settle(&[2, 3]);
        s.elect(3, &[2]);
        if !s.leads(3) {
            s.elect(3, &[2]);
        }
        s
    };
    check("amnesiac-rejoins-as-voter", "R-I1", schedule);
}
