//! Coverage marks: the rare code paths that a campaign should reach.

use crate::skeleton::marks::marks;

marks! {
    OlderIgnored = "older-ignored": "a node was told something older than what it holds",
    TieBroken = "tie-broken": "two nodes gave out versions with the same counter",
    Cooled = "cooled": "a rumour was known to enough others to be told no more",
    Mended = "mended": "a node learned something by comparing that no rumour had told it",
    Asked = "asked": "a node asked another one for what is newer there",
    Forgotten = "forgotten": "a removed key was forgotten",
    Suspected = "suspected": "a node did not answer in time",
    Failed = "failed": "a node was taken for dead",
    TakenBack = "taken-back": "a node that was suspected or failed answered again, and was taken back",
    Relayed = "relayed": "a node answered a probe that was sent on another one's behalf",
    Refuted = "refuted": "a node refuted a suspicion with a higher incarnation",
    Met = "met": "a node was admitted by MEET",
    MemberForgotten = "member-forgotten": "a member was forgotten",
    Corrupt = "corrupt": "an entry with a wrong checksum was dropped",
    Divided = "divided": "a comparison was about some of the keys, since there were too many for one message",
}
