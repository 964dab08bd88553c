//! Coverage marks: the rare code paths that a campaign should reach.

use crate::marks::marks;

marks! {
    SecondRefused = "second-proposal-refused": "a backup rejects a second proposal for a sequence number in one view",
    ForgedRequestRefused = "forged-request-refused": "a backup rejects a request with an invalid MAC",
    LieOutvoted = "lie-outvoted": "a client gets f + 1 matching replies after a different one",
    Joined = "joined-view-change": "a replica leaves its view because f + 1 others have",
    ViewUnproven = "new-view-unproven": "a backup cannot verify a new view's certificate",
    ViewUndecided = "new-view-undecided": "a quorum of view-change messages is not enough for a decision",
    CarriedOver = "carried-over": "a new view begins with a batch that was prepared in an earlier one",
    GapFilled = "gap-filled": "a new view begins with a null batch",
    LearnedFromOthers = "learned-from-others": "a replica learns from f + 1 others that a batch is committed",
    BatchFetched = "batch-fetched": "a replica fetches a committed batch that it never received",
    StateInstalled = "state-installed": "a fetched checkpoint replaces a replica's state",
    StateRefused = "state-refused": "a fetched checkpoint has the wrong digest",
    DuplicateSkipped = "duplicate-skipped": "a request is committed a second time, and not executed",
}
