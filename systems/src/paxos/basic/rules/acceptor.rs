//! The acceptor's rules.

use std::time::Duration;

use crate::paxos::Ballot;

/// Whether an acceptor may promise this ballot: if it has not promised a higher one. Repeating a promise is allowed
/// (Paxos Made Simple §2.2, phase 1b).
pub fn may_promise(ballot: Ballot, promised: Ballot) -> bool {
    ballot >= promised
}

/// Whether it may accept in this ballot: "An acceptor can accept a proposal numbered n iff it has not responded to a
/// prepare request having a number greater than n" (Paxos Made Simple §2.2, P1a).
pub fn may_accept(ballot: Ballot, promised: Ballot) -> bool {
    ballot >= promised
}

/// Its promise after accepting: at least that ballot. A promise reports only the last vote, so that vote must be the highest.
pub fn promised_by_accepting(promised: Ballot, ballot: Ballot) -> Ballot {
    promised.max(ballot)
}

/// Whether a Prepare makes it accept a value. It does not, because the proposer may not be allowed to propose its own value.
pub fn prepare_accepts(wished: bool) -> bool {
    let _ = wished;
    false
}

/// Whether a promise reports the last vote, if there is one. It does (Paxos Made Simple §2.2, phase 1b).
pub fn reports_vote(voted: bool) -> bool {
    voted
}

/// Whether a promise is persisted before it is sent. It is: "an acceptor must remember this information even if it
/// fails and then restarts" (Paxos Made Simple §2.2, §2.5).
pub fn promise_is_written() -> bool {
    true
}

/// Whether a vote is persisted before it is sent. It is (Paxos Made Simple §2.2, §2.5).
pub fn vote_is_written() -> bool {
    true
}

/// Whether it forgets its promise and vote after being idle this long. It never does while it does not know the chosen
/// value (Paxos Made Simple §2.5).
pub fn state_expires(idle: Duration) -> bool {
    let _ = idle;
    false
}

/// Whether it may promise and vote with this disk: only if it made no promises with another. The state that "an
/// acceptor must remember" (Paxos Made Simple §2.2) is lost with its disk (Paxos Made Live §5.1).
pub fn may_use_vote(disk_is_known: bool) -> bool {
    disk_is_known
}
