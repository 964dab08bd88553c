//! Coverage marks: the rare code paths that a campaign should reach.

use crate::marks::marks;

marks! {
    SplitVote = "split-vote": "a candidate's election ended without a leader, and it campaigned again",
    StaleLogRefused = "stale-log-refused": "a vote was denied because the candidate's log was behind",
    SecondVoteRefused = "second-vote-refused": "a vote was denied because it had gone to another candidate",
    LiveLeaderProtected = "live-leader-protected": "a vote was denied because the voter had recently heard from a leader",
    LateVoteIgnored = "late-vote-ignored": "a vote from an earlier term arrived too late to count",
    QuorumLost = "quorum-lost": "a leader stepped down because no majority responded",
    OldLeaderRefused = "old-leader-refused": "an append from an earlier term was rejected",
    PrevMissing = "prev-missing": "an append was rejected because the follower's log was too short",
    PrevDiffers = "prev-differs": "an append was rejected because the previous entry had a different term",
    SuffixRemoved = "conflicting-suffix-removed": "entries that conflict with a new leader's log were truncated",
    AppendRepeated = "append-repeated": "an append contained no new entries",
    LateAnswerIgnored = "late-answer-ignored": "a response to an append from an earlier term was ignored",
    OldTermWaits = "old-term-waits": "a majority held an entry of an earlier term, and it was not committed by counting",
    SnapshotInstalled = "snapshot-installed": "a leader's snapshot replaced the state",
    SuffixKept = "suffix-kept": "entries after an installed snapshot were kept",
    OldSnapshotRefused = "old-snapshot-refused": "a snapshot of already committed entries was ignored",
    ReadByLease = "read-by-lease": "a read was served under a lease",
    ReadByRound = "read-by-round": "a read was confirmed by a round of heartbeats",
    ReadWaitsForTerm = "read-waits-for-term": "a read waited for an entry of the leader's term to be committed",
    ReadWaitsForApply = "read-waits-for-apply": "a read waited until its index was applied",
    DuplicateAnswered = "duplicate-answered": "a retried request got its cached response and was not applied again",
    JointEntered = "joint-entered": "a joint configuration was appended",
    JointLeft = "joint-left": "a joint configuration was left",
    SingleChange = "single-change": "one voter changed without a joint configuration",
    ChangeTooEarly = "change-too-early": "a membership change waited for a committed entry of the current term",
    ChangeRolledBack = "change-rolled-back": "a configuration was rolled back when its entry was truncated",
    LeaderRemoved = "leader-removed": "a leader that was removed stepped down",
    HandoverCampaign = "handover-campaign": "a node campaigned because of a leadership transfer",
}
