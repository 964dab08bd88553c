//! The rules of elections.

use std::time::Duration;

use super::super::types::{Position, Term};
use crate::replica::NodeId;

/// Whether a node may vote for this candidate: if `votedFor` is null or the candidate (paper, figure 2, RequestVote 2).
pub fn may_vote_for(voted_for: Option<NodeId>, candidate: NodeId) -> bool {
    voted_for.is_none_or(|earlier| earlier == candidate)
}

/// Whether the candidate's log is at least as up to date as the voter's. "If the logs have last entries with different
/// terms, then the log with the later term is more up to date. If the logs end with the same term, then
/// whichever log is longer" (paper §5.4.1).
pub fn log_up_to_date(candidate: Position, voter: Position) -> bool {
    (candidate.term, candidate.index) >= (voter.term, voter.index)
}

/// The last entry that a voter compares with: its current one (paper §5.4.1).
pub fn voters_last_entry(now: Position, at_last_tick: Position) -> Position {
    let _ = at_last_tick;
    now
}

/// Whether a vote response counts: only in the term of its request (paper §5.1, figure 2).
pub fn counts_vote_reply(reply_term: Term, term: Term) -> bool {
    reply_term == term
}

/// The number of votes that one voter's responses count as: one, even if duplicated (paper §5.2: "at most one").
pub fn votes_of(answers: usize) -> usize {
    answers.min(1)
}

/// A node's term after a pre-vote request: unchanged (thesis §9.6).
pub fn term_after_pre_vote(term: Term, asked: Term) -> Term {
    let _ = asked;
    term
}

/// Whether a node should refuse to elect another leader: if it heard from one within the minimum election timeout
/// (paper §6, thesis §4.2.3 and §9.6).
pub fn leader_is_alive(heard_within_timeout: bool) -> bool {
    heard_within_timeout
}

/// The number of votes that elect a leader: more than half of the voters (paper §5.2).
pub fn election_quorum(voters: usize) -> usize {
    voters / 2 + 1
}

/// A node's vote in a term that it has just adopted: none (paper §5.1).
pub fn vote_in_new_term(earlier: Option<NodeId>) -> Option<NodeId> {
    let _ = earlier;
    None
}

/// Whether a leader resumes its term after a restart. It does not, because it has lost track of what it sent in that
/// term: servers "start up as followers" (paper §5.2).
pub fn leads_after_restart(led_durable_term: bool) -> bool {
    let _ = led_durable_term;
    false
}

/// Whether a node counts towards a majority: only a voter. "Non-voting members … are not considered for majorities"
/// (paper §6).
pub fn counts_in_majority(voter: bool) -> bool {
    voter
}

/// Whether a node that believes it is not a voter responds to candidates. It does, because its promotion may be
/// committed without its knowledge (thesis §4.2.2: "servers process incoming RPC requests without consulting their
/// current configurations").
pub fn answers_candidates(voter: bool) -> bool {
    let _ = voter;
    true
}

/// Whether a node may campaign: only a voter of its latest configuration, or of the previous one until it knows that
/// the latest is committed. "It might still be needed until the C_new entry is committed" (thesis §4.2.2).
pub fn may_campaign(voter: bool) -> bool {
    voter
}

/// Whether a leader must step down: if an election timeout passed "without a successful round of heartbeats to a
/// majority of its cluster" (thesis §6.2).
pub fn must_step_down(heard_from_majority: bool) -> bool {
    !heard_from_majority
}

/// Whether a node may vote or campaign with this disk: only if it has not voted with another. The state that is
/// "updated on stable storage before responding" (figure 2) is lost with its disk.
pub fn may_use_vote(disk_is_known: bool) -> bool {
    disk_is_known
}

/// The minimum election timeout: the configured one in every term, because randomisation alone resolves split votes
/// (paper §5.2).
pub fn shortest_timeout(configured: Duration, _term: Term) -> Duration {
    configured
}
