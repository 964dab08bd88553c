//! The rules of replica repair.

use crate::api::Tag;

/// Does a read store what it found at a write quorum? Where registers are to be atomic: else the next read may miss it (ABD).
pub fn writes_back(atomic: bool) -> bool {
    atomic
}

/// Does the read wait until that is stored? Yes: only then is it sure that the next one sees it (ABD).
pub fn awaits_write_back() -> bool {
    true
}

/// Does a reader store at a replica what it read? Where the replica held something older (Dynamo §5).
pub fn is_repaired(behind: bool) -> bool {
    behind
}

/// Under which version is a replica brought up to date? That which was read: a fresh one would put an old value above writes
/// that came in between.
pub fn repair_tag(read: Tag, fresh: Tag) -> Tag {
    let _ = fresh;
    read
}

/// Must what is kept for another node outlive a restart? Yes (Dynamo §4.6: hinted replicas are kept in a local database).
pub fn hint_is_durable() -> bool {
    true
}

/// Is a record replayed over a snapshot? All that came after it, and nothing else.
pub fn replays(record: u64, snapshot: u64) -> bool {
    record > snapshot
}

/// Does a node that starts take a record only if its checksum is right? Yes: a write that a crash tore may have its whole
/// length, with what was on the disk before in its second half (Pillai et al., OSDI 2014).
pub fn checks_records() -> bool {
    true
}

/// Does a replica take another one's version when they compare? Only if it is newer than its own.
pub fn takes_from_peer(theirs: Tag, mine: Option<Tag>) -> bool {
    mine.is_none_or(|mine| theirs > mine)
}

/// Is a replica that lags sent the result of the read, and not its own answer? Yes (Dynamo §5).
pub fn repairs_with_result() -> bool {
    true
}
