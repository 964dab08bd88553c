//! Coverage marks: the rare code paths that a campaign should reach.

use crate::marks::marks;

marks! {
    LowBallotRefused = "low-ballot-refused": "an acceptor rejects a Prepare below its promised ballot",
    AcceptRefused = "accept-refused": "an acceptor rejects an Accept below its promised ballot",
    Preempted = "preempted": "a leader sees a higher ballot and steps down",
    SuffixRecovered = "suffix-recovered": "a new leader re-proposes the values that promises reported",
    GapFilled = "gap-filled": "a new leader fills a gap with a no-op",
    LatePromise = "late-promise": "a promise arrives for a finished ballot",
    LateAccepted = "late-accepted": "a vote arrives for a finished ballot",
    WindowFull = "window-full": "a command waits because the window of open slots is full",
    NoticeTrusted = "notice-trusted": "a node learns a value from a commit notice for the ballot in which it accepted",
    NoticeDistrusted = "notice-distrusted": "a node accepted in a different ballot than the commit notice's, and fetches \
        the chosen value",
    ExecutionWaits = "execution-waits": "a chosen slot waits for one before it",
    DuplicateAnswered = "duplicate-answered": "a duplicate command gets its earlier response and is not executed again",
    LogTrimmed = "log-trimmed": "votes covered by a snapshot are trimmed",
    TrimReported = "trim-reported": "an acceptor reports to a candidate that it has trimmed the requested slots",
    CaughtUpBehindTrim = "caught-up-behind-trim": "a new leader waits for slots that other nodes have trimmed",
    SnapshotInstalled = "snapshot-installed": "another node's snapshot replaces the state",
    ReadByRound = "read-by-round": "a read is served after a round of heartbeats",
    ReadByLease = "read-by-lease": "a leader serves a read under its lease",
    ReadByReplica = "read-by-replica": "a replica serves a read under its lease",
    ReadWaitsForRecovery = "read-waits-for-recovery": "a read waits for a new leader to finish recovery",
    ChoiceWaitsForReaders = "choice-waits-for-readers": "a slot is not chosen yet because a replica with a lease has not \
        accepted it",
    LeaseRefuses = "lease-refuses": "an acceptor ignores a candidate because the leader has a lease",
    ConfigEffective = "config-effective": "a membership change takes effect",
    LeaderRemoved = "leader-removed": "a leader that is no longer a member steps down",
    AmnesiacSilent = "amnesiac-silent": "an acceptor with an unregistered disk does not respond",
    HandedOver = "handed-over": "a leader transfers its leadership",
}
