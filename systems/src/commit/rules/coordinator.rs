//! The coordinator's rules for deciding, announcing and forgetting.

use super::super::types::Tx;
use crate::skeleton::rules::Gate;

/// The decision, if the votes determine one: commit if every participant voted yes, abort as soon as one voted no (BHG
/// §7.2, AC3 and AC4).
pub fn verdict(yes: usize, no: usize, participants: usize) -> Option<bool> {
    match (yes, no) {
        (_, 1..) => Some(false),
        (yes, _) if yes == participants => Some(true),
        _ => None,
    }
}

/// Whether a missing vote counts as yes. It does not: the participant may have voted no, or never received the request
/// (BHG §7.4).
pub fn silence_agrees() -> bool {
    false
}

/// Whether a vote timeout decides the transaction, so that later votes change nothing. The first timeout does, because
/// a decision is never reversed (BHG §7.2, AC2).
pub fn timeout_decides(timeouts: u32) -> bool {
    timeouts >= 1
}

/// When a decision may be sent to the participants and the client: once it is durable, so that the coordinator recovers
/// it after a failure (BHG §7.4; Mohan, Lindsay and Obermarck 1986, §2).
pub fn decision_gate() -> Gate {
    Gate::Durable
}

/// Whether the coordinator may forget its decision: once all participants have acknowledged it, since none will ask
/// again (Mohan, Lindsay and Obermarck 1986, §3).
pub fn may_forget(done: usize, participants: usize) -> bool {
    done == participants
}

/// The ID of a retried transaction: a fresh one, because messages of the last attempt may still be in flight (KIP-890).
pub fn name_of_retry(last: Tx, fresh: Tx) -> Tx {
    let _ = last;
    fresh
}

/// Whether the decision is resent to participants that have not acknowledged it. It is, until they do (Mohan, Lindsay
/// and Obermarck 1986, §2; Seata #3558).
pub fn tells_again() -> bool {
    true
}
