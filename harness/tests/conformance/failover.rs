//! Cases in which the nodes elect their leader.

use crate::conformance::case::{Bug, Case, Ending, Fault, Workload};
use crate::conformance::habit::Habit;
use crate::conformance::load::Load;
use crate::conformance::random::{Random, Stream};

/// The further habits of a legal case, with their probabilities in percent.
pub const HABITS: &[(Habit, u64)] = &[
    (Habit::ShortTerms, 25),
    (Habit::HandoverInRecovery, 35),
    (Habit::HandoverInFinalReads, 50),
    (Habit::ReportsLeader, 40),
    (Habit::NoReadyCheck, 40),
];

/// Replaces a case if its seed belongs to one of these.
pub fn replace(case: &Case) -> Option<Case> {
    use Fault::{GeneratedPartitions, Kill, Partition, Pause, ThreeFailovers};
    use Habit::*;
    let mut random = Random::new(case.seed, Stream::Failover);
    let (round, slot) = (case.seed as usize / 50, case.seed as usize % 50);
    let mut case = Case {
        workload: random.pick(Bug::DeposedLeaderReads.workloads()),
        habits: [Elections].into(),
        bug: None,
        target: 1,
        fault_at_ms: 400,
        heal_at_ms: 1_700,
        ending: Ending::TimeLimit,
        ..case.clone()
    };
    let rejection = random.pick(&[RejectingFollowers, RejectingFollowers, UnavailableFollowers]);
    match slot {
        26 | 27 => case.habits.extend([rejection]),
        28 => case.habits.extend([rejection, FollowersServeExistingKeys]),
        29 | 30 => {
            case.workload = random.pick(Workload::ALL);
            case.habits
                .insert(random.pick(&[rejection, rejection, RedirectingFollowers]));
        }
        31 => {
            // Followers forward requests, which keeps clients on both sides of the partition.
            (case.bug, case.heal_at_ms) = (Some(Bug::DeposedLeaderReads), 2_400);
            case.fault = [Partition, Partition, GeneratedPartitions][round % 3];
            case.habits.insert(ReportsLeader);
            return Some(case);
        }
        _ => return None,
    }
    let faults = [
        ThreeFailovers,
        GeneratedPartitions,
        Kill,
        Partition,
        Fault::None,
        Pause,
    ];
    case.fault = faults[(round + slot) % faults.len()];
    if case.fault == ThreeFailovers {
        case.time_limit_ms = 3 * case.heal_at_ms + case.fault_at_ms;
    }
    let chosen = HABITS.iter().filter(|(_, percent)| random.percent(*percent));
    case.habits.extend(chosen.map(|(habit, _)| habit));
    if Load::Deletes.applies_to(&case) {
        case.load.insert(Load::Deletes);
    }
    Some(case)
}

/// Lets the nodes of some ordinary cases elect a leader, so that partitions affect them.
pub fn add_elections(case: &mut Case) {
    let mut random = Random::new(case.seed, Stream::Failover);
    // A leader would hide the first bug, and a kill the second.
    let hides_bug = matches!(case.bug, Some(Bug::NoReplication | Bug::Crash));
    if !random.percent(15) || hides_bug || case.ending == Ending::Hunt {
        return;
    }
    case.habits.insert(Habit::Elections);
    if matches!(case.fault, Fault::None | Fault::Generated | Fault::Pause) {
        case.fault = random.pick(&[Fault::Partition, Fault::GeneratedMix, Fault::GeneratedMix]);
        case.heal_at_ms += 500;
        case.time_limit_ms += 1_000;
    }
}
