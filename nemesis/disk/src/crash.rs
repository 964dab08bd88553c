//! The kinds of crashes, and the image that each leaves.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cache::{ALL, CachedFile};
use crate::image::{FileId, Image, Name};
use crate::journal::{Journal, Operation};
use crate::replay::{Position, Replay};
use crate::{Content, Record};
use crate::{PAGE, SECTOR};

/// The probabilities with which a page survives. Some bugs need all pages but one, others only one.
const PAGE_SURVIVAL: [f64; 4] = [0.2, 0.5, 0.5, 0.8];

/// A kind of crash. All but the first are power failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Crash {
    /// The processes die. Only the pages that a failed fsync dropped are lost.
    Kill,
    /// All unsynced data is lost. Metadata survives up to the last change of a name or of attributes.
    LoseData,
    /// All unsynced data and all uncommitted metadata is lost.
    LoseEntries,
    /// Each file keeps the first half of its unsynced range, up to a sector boundary.
    TearInHalf,
    /// Each file keeps its unsynced data up to a random sector boundary. The rest of that page is old or zeros.
    TearAtSector,
    /// Each file keeps a random subset of its unsynced pages.
    LosePages,
}

/// The result of a crash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The disk after the crash.
    pub image: Image,
    /// What programs saw just before it.
    pub before: Image,
    /// The names whose creation, replacement or removal was lost, the latest first.
    pub lost_names: Vec<Name>,
    /// The number of unsynced bytes that survived.
    pub kept_bytes: u64,
    /// The number of records whose changes of metadata survived.
    pub committed: usize,
}

/// The disk after a crash at an instant. Records with exactly that time precede the crash.
pub fn crash(journal: &Journal, at: Duration, kind: Crash, seed: u64) -> Outcome {
    crash_with_pages(journal, at, kind, seed, &mut |_, _| None)
}

/// With [`Crash::LosePages`], `survives` gets each unsynced page, and can replace the random choice.
pub(crate) fn crash_with_pages(
    journal: &Journal,
    at: Duration,
    kind: Crash,
    seed: u64,
    survives: &mut dyn FnMut(FileId, u64) -> Option<bool>,
) -> Outcome {
    let records = &journal.records[..journal.records.partition_point(|record| record.at <= at)];
    let ended = ended_syncs(records);
    let mut committed = Position {
        records: records.len(),
        at,
    };
    let mut replay = Replay::until(journal, committed, &ended);
    let before = replay.image(|file| &file.cached);

    // Every write-back is also a commit, so nothing after the last commit is durable.
    if matches!(kind, Crash::LoseData | Crash::LoseEntries) {
        committed = replay.last_commit;
        if kind == Crash::LoseData
            && let Some(last) = records
                .iter()
                .rposition(|record| record.operation.changes_name_or_attributes())
        {
            committed = committed.max(Position {
                records: last + 1,
                at: records[last].at,
            });
        }
        replay = Replay::until(journal, committed, &ended);
        replay.commit();
    }

    let mut kept_bytes = 0;
    for (id, file) in replay.cache.iter_mut() {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(id.0);
        kept_bytes += match kind {
            Crash::Kill => {
                file.extend_to(u64::MAX);
                file.write_back(&ALL)
            }
            Crash::LoseData | Crash::LoseEntries => 0,
            Crash::TearInHalf => keep_half(file),
            Crash::TearAtSector => keep_sectors(file, &mut rng),
            Crash::LosePages => keep_pages(file, &mut rng, |page| survives(*id, page)),
        };
    }
    let lost = records[committed.records..].iter().rev();
    Outcome {
        image: replay.image(|file| &file.durable),
        before,
        lost_names: lost
            .filter_map(|record| record.operation.name().cloned())
            .collect(),
        kept_bytes,
        committed: committed.records,
    }
}

fn ended_syncs(records: &[Record]) -> BTreeSet<u64> {
    BTreeSet::from_iter(records.iter().filter_map(|record| match record.operation {
        Operation::SyncEnd(id) => Some(id),
        _ => None,
    }))
}

/// The data of a file that is only in the page cache.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unsynced {
    /// The file.
    pub file: FileId,
    /// The time of its oldest unsynced write.
    pub since: Duration,
    /// Its content on the device.
    pub durable: Content,
    /// The writes that turn that into its current content.
    pub dirty: Vec<Range<u64>>,
}

/// The files that have unsynced data after all records and a commit, with their paths.
pub fn unsynced(journal: &Journal, at: Duration) -> Vec<(PathBuf, Unsynced)> {
    let mut replay = Replay::until(
        journal,
        Position {
            records: journal.records.len(),
            at,
        },
        &ended_syncs(&journal.records),
    );
    replay.commit();
    let of_file = |(file, path)| {
        let (cached, since) = (replay.cache.get(&file)?, replay.dirty_since(file)?);
        let is_whole = cached.dirty.last()?.end.max(cached.durable.length()) == cached.cached.length();
        is_whole.then(|| {
            (
                path,
                Unsynced {
                    file,
                    since,
                    durable: cached.durable.clone(),
                    dirty: cached.dirty.iter().cloned().collect(),
                },
            )
        })
    };
    replay
        .image(|file| &file.cached)
        .paths()
        .into_iter()
        .filter_map(of_file)
        .collect()
}

fn keep_half(file: &mut CachedFile) -> u64 {
    let Some((first, last)) = file.dirty.first().zip(file.dirty.last()) else {
        return 0;
    };
    file.write_back(&(0..first.start.midpoint(last.end) / SECTOR * SECTOR))
}

fn keep_sectors(file: &mut CachedFile, rng: &mut ChaCha8Rng) -> u64 {
    let Some(last) = file.dirty.last() else { return 0 };
    // The sectors that start in the middle of unsynced bytes.
    let mut inner = file
        .dirty
        .iter()
        .flat_map(|bytes| bytes.start / SECTOR + 1..bytes.end.div_ceil(SECTOR));
    let count: u64 = file
        .dirty
        .iter()
        .map(|bytes| (bytes.end - 1) / SECTOR - bytes.start / SECTOR)
        .sum();
    let sector = inner.nth(rng.random_range(0..count.max(1)) as usize);
    let cut = sector.unwrap_or(last.start / SECTOR) * SECTOR;
    // ext4 does not end a file in the middle of a page that it was writing.
    if !cut.is_multiple_of(PAGE) || rng.random_bool(0.5) {
        file.extend_to((cut + 1).next_multiple_of(PAGE));
    }
    file.write_back(&(0..cut))
}

fn keep_pages(
    file: &mut CachedFile,
    rng: &mut ChaCha8Rng,
    mut survives: impl FnMut(u64) -> Option<bool>,
) -> u64 {
    let survival = PAGE_SURVIVAL[rng.random_range(0..PAGE_SURVIVAL.len())];
    let mut pages = Vec::from_iter(
        file.dirty
            .iter()
            .flat_map(|bytes| bytes.start / PAGE..bytes.end.div_ceil(PAGE)),
    );
    pages.dedup();
    pages.retain(|page| survives(*page).unwrap_or_else(|| rng.random_bool(survival)));
    pages
        .into_iter()
        .map(|page| file.write_back(&(page * PAGE..(page + 1) * PAGE)))
        .sum()
}
