//! Coverage marks: the rare code paths that a campaign should reach.

use crate::marks::marks;

marks! {
    LaterRound = "later-round": "a node adopted a later election round and discarded the votes of its own",
    OldRoundAnswered = "old-round-answered": "a vote from an earlier round was ignored, and its sender was told the \
        current round",
    BetterVoteInTime = "better-vote-in-time": "a better vote arrived during the final wait of an election",
    Joined = "joined": "a node joined a leader that a quorum already follows",
    ClaimNotConfirmed = "claim-not-confirmed": "a node did not join a leader that had not confirmed its leadership",
    OldEpochRefused = "old-epoch-refused": "a learner left a leader whose epoch was older than its accepted epoch",
    LaterEpochHeard = "later-epoch-heard": "a leader stepped down because a learner had accepted a later epoch",
    SecondAckNotCounted = "second-ack-not-counted": "a server's second acceptance of an epoch was not counted",
    Outdated = "outdated-leader": "a leader stepped down because a follower had a more recent history",
    SyncedByDiff = "synced-by-diff": "a learner received the transactions that it lacked",
    SyncedByTrunc = "synced-by-trunc": "a learner truncated transactions that the leader does not have",
    SyncedBySnap = "synced-by-snap": "a learner received the whole state",
    SnapAcrossEpochs = "snap-across-epochs": "a learner received the whole state because its last transaction was from \
        another epoch",
    SyncedWithOutstanding = "synced-with-outstanding": "a learner was synchronised while proposals were outstanding",
    HeardWhileSyncing = "heard-while-syncing": "a learner got a proposal between NEWLEADER and UPTODATE",
    HalfStateDropped = "half-state-dropped": "a partial state transfer was discarded",
    EpochBeforeServing = "epoch-before-serving": "a learner lost its leader after it had adopted the epoch and before it served",
    NoQuorum = "no-quorum": "a leader stepped down because it had not heard from a quorum",
    CounterExhausted = "counter-exhausted": "the counter reached its limit, and the leader stepped down for a new epoch",
    UncommittedHistory = "uncommitted-history": "a leader began with transactions that it did not know to be committed",
    Forwarded = "forwarded": "a follower forwarded a request",
    Informed = "informed": "an observer was informed of a transaction",
    SyncConfirmed = "sync-confirmed": "a sync was confirmed by a quorum",
    ReadWaited = "read-waited": "a read waited until its transaction was applied",
    ReadLocally = "read-locally": "a read was served from local state",
    BehindClient = "behind-client": "a read was rejected because the client had seen a newer state than the server's",
    DuplicateAnswered = "duplicate-answered": "a retried request got its cached response and was not executed again",
    FuzzySnapshot = "fuzzy-snapshot": "a snapshot was written while the state kept changing",
    ReplayedFuzzy = "replayed-fuzzy": "a log was replayed over a snapshot that already included part of it",
}
