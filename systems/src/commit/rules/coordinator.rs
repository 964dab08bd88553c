//! The coordinator's rules for deciding, announcing and forgetting.

use super::super::types::Tx;
use crate::skeleton::rules::Gate;

/// What do the votes decide, if anything yet? To commit if every participant voted yes, to abort as soon as one voted no
/// (BHG §7.2, AC3 and AC4).
pub fn verdict(yes: usize, no: usize, participants: usize) -> Option<bool> {
    match (yes, no) {
        (_, 1..) => Some(false),
        (yes, _) if yes == participants => Some(true),
        _ => None,
    }
}

/// Does a participant that does not vote in time agree? No: it may have voted no, or never been asked (BHG §7.4).
pub fn silence_agrees() -> bool {
    false
}

/// Is a transaction decided when votes are late, so that a vote that comes later changes nothing? Yes, the first time: a
/// decision is never reversed (BHG §7.2, AC2).
pub fn timeout_decides(timeouts: u32) -> bool {
    timeouts >= 1
}

/// When may a decision be told, to participants and to the client? Once it is durable: the coordinator must find it again
/// after a failure (BHG §7.4; Mohan, Lindsay and Obermarck 1986, §2).
pub fn decision_gate() -> Gate {
    Gate::Durable
}

/// May the coordinator forget what it decided? Once all participants have done it: nobody asks any more (Mohan, Lindsay
/// and Obermarck 1986, §3).
pub fn may_forget(done: usize, participants: usize) -> bool {
    done == participants
}

/// What is another attempt at a transaction called? Not as the last one, of which messages may still be under way
/// (KIP-890).
pub fn name_of_retry(last: Tx, fresh: Tx) -> Tx {
    let _ = last;
    fresh
}

/// Are those told again that have not done as was decided? Yes, until they have (Mohan, Lindsay and Obermarck 1986, §2;
/// Seata #3558).
pub fn tells_again() -> bool {
    true
}
