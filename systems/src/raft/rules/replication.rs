//! The rules of replicating, committing, applying and answering.

use super::super::types::{Index, Position, Term};

/// What a follower does with its existing entries when new ones arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Splice {
    /// No conflict: skip the entries that are present and append the others.
    Extend,
    /// Truncate from this index, then append.
    RemoveFrom(Index),
    /// Overwrite the entries from this index on.
    Overwrite(Index),
}

/// The progress of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandStage {
    /// It is in the leader's log.
    Appended,
    /// It is committed and applied.
    Applied,
}

/// The response to a proposal whose leader stepped down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// It may or may not take effect.
    Unknown,
    /// It definitely failed.
    Refused,
}

/// Whether a leader of `term` may commit an entry that a majority has: only if the entry is from its own term. "Only
/// log entries from the leader's current term are committed by counting replicas" (paper §5.4.2, figure 8). Earlier
/// entries of any term commit with it; `oldest` is the term of the first of them.
pub fn may_commit(term: Term, entry_term: Term, oldest: Term) -> bool {
    let _ = oldest;
    entry_term == term
}

/// The number of replicas that commit an entry: more than half of the voters (paper §5.3).
pub fn commit_quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// A follower's commit index after an append whose last new entry is `last_new`: "min(leaderCommit, index of last new
/// entry)" (figure 2, AppendEntries 5). Later entries in its log may be another leader's.
pub fn follower_commit(leader_commit: Index, last_new: Index, last: Index) -> Index {
    let _ = last;
    leader_commit.min(last_new)
}

/// Where to put entries that follow `prev` in the leader's log. `mine` is the term of this node's entry there, or
/// `None` if its log, which ends at `last`, is too short. They go directly after `prev` if the terms match, and are
/// otherwise rejected: "reply false if log doesn't contain an entry at prevLogIndex whose term matches prevLogTerm"
/// (figure 2).
pub fn place_for(prev: Position, mine: Option<Term>, last: Index) -> Option<Index> {
    let _ = last;
    (mine == Some(prev.term)).then_some(prev.index + 1)
}

/// What to remove before appending entries that begin at `first`: "If an existing entry conflicts with a new one (same
/// index but different terms), delete the existing entry and all that follow it" (figure 2, AppendEntries 3). Matching
/// entries stay, because they may already be acknowledged.
pub fn splice(conflict: Option<Index>, first: Index, last: Index) -> Splice {
    let _ = (first, last);
    conflict.map_or(Splice::Extend, Splice::RemoveFrom)
}

/// Whether a snapshot that ends at `base` covers this index. A long-delayed append may begin far before it. Covered
/// entries are committed, and so match every leader's (paper §7).
pub fn is_covered(index: Index, base: Index) -> bool {
    index <= base
}

/// Whether a leader whose log ends at `last` has anything to send to a follower that needs `next`. It sends only
/// missing entries, even when idle, because heartbeats have their own timer (figure 2).
pub fn has_news(next: Index, last: Index, idle: bool) -> bool {
    let _ = idle;
    next <= last
}

/// The index that a follower acknowledges: the end of the append (prevLogIndex + entries), not the end of its log
/// (figure 2: matchIndex is what is "known to be replicated").
pub fn acked_index(last_new: Index, last: Index) -> Index {
    let _ = last;
    last_new
}

/// Whether a node accepts entries from a leader of this term: "reply false if term < currentTerm" (figure 2).
pub fn accepts_leader(message_term: Term, term: Term) -> bool {
    message_term >= term
}

/// Whether an append response counts: only in the term of its request. Entries that a follower had in an earlier term
/// may have been truncated since (paper §5.1; the specification's DropStaleResponse).
pub fn counts_append_reply(reply_term: Term, term: Term) -> bool {
    reply_term == term
}

/// A follower's match index after a response: it "increases monotonically" (figure 2), even if responses are reordered.
pub fn match_after(matched: Index, acked: Index) -> Index {
    matched.max(acked)
}

/// The index that a response acknowledges: the one that it states, not `oldest_in_flight`, because responses can be
/// lost or reordered.
pub fn acked_by_reply(acked: Index, oldest_in_flight: Option<Index>) -> Index {
    let _ = oldest_in_flight;
    acked
}

/// Whether a command may be acknowledged to its client: once it is applied (figure 2: "respond after entry applied to
/// state machine").
pub fn may_answer(stage: CommandStage) -> bool {
    stage == CommandStage::Applied
}

/// The last index that a node may apply: its commit index (paper §5.3).
pub fn apply_limit(commit: Index, last: Index) -> Index {
    let _ = last;
    commit
}

/// The response to a pending command when its leader steps down: indeterminate, because the entry is in a log and a
/// later leader may commit it (paper §8).
pub fn answer_on_step_down() -> Loss {
    Loss::Unknown
}

/// The key under which a leader tracks a proposal: index and term, because another leader's entry may commit at that
/// index (paper §5.3: an entry is identified by both).
pub fn proposal_key(index: Index, term: Term) -> (Index, Term) {
    (index, term)
}

/// The index from which the cache of recent entries is truncated: the same as the log.
pub fn cache_truncation(from: Index) -> Option<Index> {
    Some(from)
}
