//! The rules of quorums.

/// The reply of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaReply {
    /// What it holds.
    Answer,
    /// That it does not answer: another view, or not ready.
    Refusal,
    /// Nothing yet, though it was asked some time ago.
    Silence,
}

/// When an acknowledgement may leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckGate {
    /// Once what it acknowledges is durable.
    Durable,
    /// At once.
    AtOnce,
}

/// The answer to a write that too few replicas are known to have stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartialWriteAnswer {
    /// It may take effect, now or later.
    Unknown,
    /// It surely takes no effect.
    Refused,
    /// It succeeded.
    Done,
}

/// The replicas that have answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Respondents {
    /// Of the key's replicas, in this epoch.
    pub of: usize,
    /// Of those that it had before, in this epoch; as many as of the others when the ring does not change.
    pub before: usize,
    /// Anybody, in any epoch.
    pub anybody: usize,
    /// How many have to.
    pub need: usize,
}

/// Do any `w` and any `r` of `n` replicas have one in common? Only if together they are more than `n` (Gifford §2).
pub fn intersect(w: usize, r: usize, n: usize) -> bool {
    w + r > n
}

/// Have enough replicas answered? Enough of the key's replicas under one view; while the ring changes, also enough of those
/// that it had before: quorums of two rings need not meet.
pub fn is_met(met: Respondents) -> bool {
    met.of >= met.need && met.before >= met.need
}

/// Does a replica count that was counted before? No: what is counted is replicas, not answers.
pub fn counts_again(counted_before: bool) -> bool {
    !counted_before
}

/// Does this count as an answer to a read? Only what a replica says that it holds: an error is not "not found".
pub fn counts_as_answer(heard: ReplicaReply) -> bool {
    heard == ReplicaReply::Answer
}

/// Does a replica count for a write as soon as it was sent there? No: once it says that it stored it.
pub fn counts_when_sent() -> bool {
    false
}

/// Does a stand-in outside the key's replicas count for a write? Only in a sloppy quorum (Dynamo §4.6), which need not meet
/// any read quorum.
pub fn counts_stand_in(sloppy: bool) -> bool {
    sloppy
}

/// When may a replica acknowledge a write? Once it is durable.
pub fn ack_gate() -> AckGate {
    AckGate::Durable
}

/// What is a client told of a write that did not reach its quorum in time? That nobody knows, once any replica may have
/// stored it: any later read, repair or hint may spread it.
pub fn short_of_quorum(may_be_stored: bool) -> PartialWriteAnswer {
    if may_be_stored {
        PartialWriteAnswer::Unknown
    } else {
        PartialWriteAnswer::Refused
    }
}

/// How many replicas have to answer a request? As many as its client wishes, or else as many as usual.
pub fn needed(wished: Option<usize>, usual: usize) -> usize {
    wished.unwrap_or(usual)
}

/// Does a view that names a node as one that lost its disk bring it everything anew? Not if it answers already: then it asked
/// for that view before the last one brought it everything, and the request was long under way.
pub fn is_renewed(named: bool, answers: bool) -> bool {
    named && !answers
}

/// Does a replica serve a request of this epoch? Only of its own: under another view the key may have other replicas.
pub fn accepts_epoch(theirs: u64, mine: u64) -> bool {
    theirs == mine
}

/// Are reads served by a key's new replicas while the ring changes? No: they may not have the data yet.
pub fn reads_from_new(changing: bool) -> bool {
    let _ = changing;
    false
}

/// May a change of the ring end? Once every member holds what it has to.
pub fn may_finish_change(all_synced: bool) -> bool {
    all_synced
}

/// Must a member fetch what it has to hold under a new view? Yes, also one that was a member before: when others leave, it
/// takes over some of their keys.
pub fn must_pull(joins: bool) -> bool {
    let _ = joins;
    true
}
