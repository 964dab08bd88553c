//! The rules of quorums.

/// The reply of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaReply {
    /// Its versions of the key.
    Answer,
    /// A rejection: it has another view, or is not ready.
    Refusal,
    /// No response for some time.
    Silence,
}

/// When an acknowledgement may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckGate {
    /// Once what it acknowledges is durable.
    Durable,
    /// Immediately.
    AtOnce,
}

/// The response to a write that too few replicas are known to have stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartialWriteAnswer {
    /// It may take effect, now or later.
    Unknown,
    /// It definitely failed.
    Refused,
    /// It succeeded.
    Done,
}

/// The numbers of replicas that have responded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Respondents {
    /// The key's current replicas that responded in this epoch.
    pub of: usize,
    /// The key's previous replicas that responded in this epoch. Equal to `of` unless the ring is changing.
    pub before: usize,
    /// All nodes that responded, in any epoch.
    pub anybody: usize,
    /// The quorum size.
    pub need: usize,
}

/// Whether any `w` and any `r` of `n` replicas intersect: only if `w + r > n` (Gifford §2).
pub fn intersect(w: usize, r: usize, n: usize) -> bool {
    w + r > n
}

/// Whether a quorum of the key's replicas has responded under one view. During a ring change, a quorum of its previous
/// replicas is needed too, because the quorums of two rings need not intersect.
pub fn is_met(met: Respondents) -> bool {
    met.of >= met.need && met.before >= met.need
}

/// Whether a replica's repeated response counts again. It does not: the quorum counts replicas.
pub fn counts_again(counted_before: bool) -> bool {
    !counted_before
}

/// Whether a reply counts towards a read quorum: only one that reports the replica's versions. An error is not "not found".
pub fn counts_as_answer(heard: ReplicaReply) -> bool {
    heard == ReplicaReply::Answer
}

/// Whether a replica counts for a write as soon as the write is sent. It counts only after it acknowledges.
pub fn counts_when_sent() -> bool {
    false
}

/// Whether a fallback node outside the key's replicas counts for a write: only in a sloppy quorum (Dynamo §4.6), which
/// need not intersect any read quorum.
pub fn counts_stand_in(sloppy: bool) -> bool {
    sloppy
}

/// When a replica may acknowledge a write: once it is durable.
pub fn ack_gate() -> AckGate {
    AckGate::Durable
}

/// The response to a write that missed its quorum. The outcome is unknown if any replica may have stored it, because a
/// later read, repair or hint can spread it.
pub fn short_of_quorum(may_be_stored: bool) -> PartialWriteAnswer {
    if may_be_stored {
        PartialWriteAnswer::Unknown
    } else {
        PartialWriteAnswer::Refused
    }
}

/// The quorum size of a request: the one that the client asked for, or else the default.
pub fn needed(wished: Option<usize>, usual: usize) -> usize {
    wished.unwrap_or(usual)
}

/// Whether a view that lists a node as having lost its disk makes it fetch all its data again. It does not if the node
/// is already ready: its request was then delayed, and an earlier view has restored the data.
pub fn is_renewed(named: bool, answers: bool) -> bool {
    named && !answers
}

/// Whether a replica serves a request of this epoch: only its own, because the key may have other replicas in another view.
pub fn accepts_epoch(theirs: u64, mine: u64) -> bool {
    theirs == mine
}

/// Whether a key's new replicas serve reads during a ring change. They do not, because they may lack the data.
pub fn reads_from_new(changing: bool) -> bool {
    let _ = changing;
    false
}

/// Whether a ring change may end: once every member has fetched its data.
pub fn may_finish_change(all_synced: bool) -> bool {
    all_synced
}

/// Whether a page ends a data transfer: only if no key follows it.
pub fn is_last_page(has_more: bool) -> bool {
    !has_more
}

/// Whether a member must fetch its keys for a new view. Existing members must too, because they take over keys from
/// members that leave.
pub fn must_pull(joins: bool) -> bool {
    let _ = joins;
    true
}
