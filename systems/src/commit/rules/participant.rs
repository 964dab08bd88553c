//! The rules of a participant that has voted.

use super::super::types::BranchStage;
use crate::skeleton::rules::Gate;

/// Is what a participant votes yes on written down first? Yes: it must be able to commit after a failure (BHG §7.4; Mohan,
/// Lindsay and Obermarck 1986, §2).
pub fn vote_is_written() -> bool {
    true
}

/// When may it be told? Once that is durable.
pub fn vote_gate() -> Gate {
    Gate::Durable
}

/// Is a row held that a transaction has prepared? Yes, until its outcome is known there: strict two-phase locking (BHG
/// §7.1).
pub fn is_held(prepared: bool) -> bool {
    prepared
}

/// Does a participant refuse to vote yes on a transaction that is over, as far as it knows? Yes: the request was late
/// (KIP-890; Seata #4073).
pub fn refuses(is_over: bool) -> bool {
    is_over
}

/// Does a participant that is told twice to commit, or to take back, do it twice? No (Seata, idempotence of TCC).
pub fn does_again(commit: bool) -> bool {
    let _ = commit;
    false
}

/// What does a participant decide alone that voted yes and hears no more? Nothing: any other may have learned either
/// outcome (BHG §7.3, AC2). In 2PC it is blocked; in 3PC it may decide with others, and after a restart only ask (Skeen
/// 1981).
pub fn decides_alone(stage: BranchStage, restarted: bool) -> Option<bool> {
    let _ = (stage, restarted);
    None
}

/// And if so many others answer that they do not know either? Nothing: whoever does not answer may know (BHG §7.4,
/// cooperative termination).
pub fn decides_among_the_uncertain(others: usize) -> Option<bool> {
    let _ = others;
    None
}
