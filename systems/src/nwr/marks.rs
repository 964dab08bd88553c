//! Coverage marks: the rare code paths that a campaign should reach.

use crate::marks::marks;

marks! {
    OlderIgnored = "older-ignored": "a replica had a newer version than the one that it was sent",
    AnswerRepeated = "answer-repeated": "a replica responded twice and was counted once",
    ReadRepaired = "read-repaired": "a reader sent a repair to a stale replica",
    WrittenBack = "written-back": "a reader wrote its result back before returning it",
    PartialWrite = "partial-write": "a write timed out with an unknown outcome",
    Hinted = "hinted": "a hint was stored for an unresponsive replica",
    StandIn = "stand-in": "a node outside the key's replicas stored a hint",
    HandedOver = "handed-over": "a hint was delivered",
    TreesDiffer = "trees-differ": "two replicas found a difference in their Merkle trees",
    OldEpochRefused = "old-epoch-refused": "a request of an earlier epoch was rejected",
    NewEpochRefused = "new-epoch-refused": "a request of a later epoch was rejected",
    NotReady = "not-ready": "a node that had not fetched its keys did not respond",
    Amnesiac = "amnesiac": "a node learned that it lost its disk",
    ChangeBegun = "change-begun": "a change of the ring began",
    ChangeEnded = "change-ended": "a change of the ring ended",
    ChangeWaits = "change-waits": "a change of the ring waited for another one",
    CaughtUp = "caught-up": "a member fetched its keys for a new view",
    HandedOn = "handed-on": "a member dropped keys that moved to other nodes",
    SiblingKept = "sibling-kept": "a replica kept two concurrent versions",
    SiblingsRead = "siblings-read": "a reader found concurrent versions",
    Forgotten = "forgotten": "a tombstone was purged",
    AskedAnew = "asked-anew": "a reader retried because a tombstone may have been purged between two responses",
    Doubted = "doubted": "a replica received a version that may be older than a purged tombstone",
    RepairTaken = "repair-taken": "a read repair updated a replica",
}
