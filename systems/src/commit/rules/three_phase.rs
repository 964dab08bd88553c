//! The commit and abort quorums of 3PC.

/// Does the coordinator wait until participants know that all voted yes, before it commits? Yes: nobody may be about to
/// abort while somebody commits (Skeen 1981, "no committable state next to one that may abort").
pub fn awaits_pre_commits() -> bool {
    true
}

/// How many participants have to be ready to commit? A majority (Skeen 1982).
pub fn commit_quorum(participants: usize) -> usize {
    participants / 2 + 1
}

/// And how many to abort? So many that there are not enough of both: V_c + V_a > V (Skeen 1982).
pub fn abort_quorum(participants: usize, to_commit: usize) -> usize {
    participants + 1 - to_commit
}
