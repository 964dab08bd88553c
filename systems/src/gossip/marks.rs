//! Coverage marks: the rare code paths that a campaign should reach.

use crate::marks::marks;

marks! {
    OlderIgnored = "older-ignored": "a node received an older version than its own",
    TieBroken = "tie-broken": "two nodes issued versions with the same counter",
    Cooled = "cooled": "a rumour ended because enough peers already knew it",
    Mended = "mended": "anti-entropy delivered an update that no rumour had",
    Asked = "asked": "a node requested newer entries from a peer",
    Forgotten = "forgotten": "a tombstone was purged",
    Suspected = "suspected": "a node did not respond in time",
    Failed = "failed": "a node was declared dead",
    TakenBack = "taken-back": "a suspected or failed node responded again and was considered alive",
    Relayed = "relayed": "a node responded to an indirect probe",
    Refuted = "refuted": "a node refuted a suspicion with a higher incarnation",
    Met = "met": "a node was admitted by MEET",
    MemberForgotten = "member-forgotten": "a member was forgotten",
    Corrupt = "corrupt": "an entry with a wrong checksum was dropped",
    Divided = "divided": "an exchange covered only a range of keys, because they did not fit in one message",
}
