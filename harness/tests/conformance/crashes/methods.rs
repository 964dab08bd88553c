//! How the store can save, and what a search of crash states has to conclude.

use Expected::*;
use Method::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Append,
    GroupCommit,
    Dsync,
    Rename,
    Msync,
    Preallocated,
    LogAndSnapshot,
    /// It never syncs, and its file claims to survive only kills.
    UnsyncedForKills,
    /// The same through a mapping.
    MappedForKills,
    /// It saves correctly, but in its working directory.
    Outside,
    InMemory,
    RepliesBeforeWrite,
    RepliesBeforeFsync,
    RenamesWithoutFsync,
    OmitsDirectoryFsync,
    TruncatesAndRewrites,
    OverwritesInPlace,
    /// It appends after a torn record, where the next recovery stops.
    KeepsTornTail,
    RejectsTornTail,
    /// One fsync covers a record and the count of records, which is on a later page.
    CountsWithoutBarrier,
    RewritesInRecovery,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    Valid,
    /// Its images say nothing about it.
    Unknown,
    /// The fewest crashes that show it, and the mildest kinds for the last of them.
    Invalid(usize, &'static [&'static str]),
}

const TORN: &[&str] = &["tear", "lose-pages"];

pub const METHODS: [(Method, Expected); 21] = [
    (Append, Valid),
    (GroupCommit, Valid),
    (Dsync, Valid),
    (Rename, Valid),
    (Msync, Valid),
    (Preallocated, Valid),
    (LogAndSnapshot, Valid),
    (UnsyncedForKills, Valid),
    (MappedForKills, Unknown),
    (Outside, Unknown),
    (InMemory, Unknown),
    (RepliesBeforeWrite, Invalid(1, &["kill"])),
    (RepliesBeforeFsync, Invalid(1, &["lose-data"])),
    (RenamesWithoutFsync, Invalid(1, &["lose-data"])),
    (OmitsDirectoryFsync, Invalid(1, &["lose-entries"])),
    (TruncatesAndRewrites, Invalid(1, &["kill"])),
    (OverwritesInPlace, Invalid(1, TORN)),
    (KeepsTornTail, Invalid(1, TORN)),
    (RejectsTornTail, Invalid(1, TORN)),
    (CountsWithoutBarrier, Invalid(1, &["lose-pages"])),
    (RewritesInRecovery, Invalid(2, &["kill"])),
];
