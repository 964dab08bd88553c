//! The rules of a participant that has voted.

use super::super::types::BranchStage;
use crate::skeleton::rules::Gate;

/// Whether a participant persists its prepared state before voting yes. It does, so that it can commit after a failure
/// (BHG §7.4; Mohan, Lindsay and Obermarck 1986, §2).
pub fn vote_is_written() -> bool {
    true
}

/// When the vote may be sent: once the prepared state is durable.
pub fn vote_gate() -> Gate {
    Gate::Durable
}

/// Whether a prepared transaction's row is locked. It is until the outcome is known, as in strict two-phase locking
/// (BHG §7.1).
pub fn is_held(prepared: bool) -> bool {
    prepared
}

/// Whether a participant refuses to vote yes on a transaction that it knows has finished. It does, because the request
/// is late (KIP-890; Seata #4073).
pub fn refuses(is_over: bool) -> bool {
    is_over
}

/// Whether a duplicate commit or rollback is applied again. It is not (Seata, idempotence of TCC).
pub fn does_again(commit: bool) -> bool {
    let _ = commit;
    false
}

/// What an in-doubt participant decides alone: nothing, because another may have learned either outcome (BHG §7.3,
/// AC2). In 2PC it blocks. In 3PC it may decide together with others, but after a restart it may only ask (Skeen 1981).
pub fn decides_alone(stage: BranchStage, restarted: bool) -> Option<bool> {
    let _ = (stage, restarted);
    None
}

/// What it decides if `others` participants are also in doubt: nothing, because one that has not responded may know the
/// outcome (BHG §7.4, cooperative termination).
pub fn decides_among_the_uncertain(others: usize) -> Option<bool> {
    let _ = others;
    None
}
