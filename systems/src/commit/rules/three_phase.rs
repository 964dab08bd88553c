//! The commit and abort quorums of 3PC.

/// Whether the coordinator waits for the participants to pre-commit before it commits. It does, so that none can abort
/// while another commits (Skeen 1981, "no committable state next to one that may abort").
pub fn awaits_pre_commits() -> bool {
    true
}

/// The number of pre-committed participants needed to commit: a majority (Skeen 1982).
pub fn commit_quorum(participants: usize) -> usize {
    participants / 2 + 1
}

/// The number of pre-aborted participants needed to abort: enough to make a commit quorum impossible, V_c + V_a > V
/// (Skeen 1982).
pub fn abort_quorum(participants: usize, to_commit: usize) -> usize {
    participants + 1 - to_commit
}
