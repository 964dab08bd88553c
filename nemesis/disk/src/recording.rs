//! The journals of a whole run, with their data.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use rangemap::RangeSet;

use crate::PAGE;
use crate::content::{Content, Source};
use crate::crash::{Crash, Outcome, crash_with_pages};
use crate::image::FileId;
use crate::journal::Journal;

/// Everything that happened to one data directory.
#[derive(Clone, Debug, Default)]
pub struct RecordedDisk {
    /// The directory's name: `n1` or `shared`.
    pub name: String,
    /// In order. The disk has no image for an instant that none of them covers.
    pub periods: Vec<Period>,
}

/// One mount of a disk, or a time between two mounts in which its directory did not change.
#[derive(Clone, Debug, Default)]
pub struct Period {
    /// The instants for which the journal gives true images.
    pub span: Range<Duration>,
    /// All of its sources are in `data`, also those of its base.
    pub journal: Journal,
    /// The bytes that the journal refers to. The periods of a disk share them.
    pub data: std::sync::Arc<Vec<u8>>,
    /// Whether a file may have been changed through a shared mapping. A kill keeps such changes that the journal lacks.
    pub has_mapped_writes: bool,
    /// When readers may have seen an overwrite that had not reached the journal yet. A kill would keep it.
    pub unrecorded_writes: RangeSet<Duration>,
}

/// A page of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Page {
    /// The index of its disk.
    pub disk: usize,
    /// Its file.
    pub file: FileId,
    /// Its offset, divided by [`PAGE`].
    pub number: u64,
}

/// A crash of all disks at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashState {
    /// Its instant, on the clock of the records.
    pub at: Duration,
    /// What it does to unsynced data.
    pub kind: Crash,
    /// The seed of its random choices.
    pub seed: u64,
    /// With [`Crash::LosePages`]: exactly the unsynced pages that are lost, instead of random ones.
    pub lost_pages: Option<BTreeSet<Page>>,
}

/// The pages of named files that await their write-back at a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnsyncedPages {
    /// All of them.
    pub all: BTreeSet<Page>,
    /// Those that the crash loses, whole or in part.
    pub lost: BTreeSet<Page>,
}

impl RecordedDisk {
    /// The period that has the images of an instant.
    pub fn period_at(&self, at: Duration) -> Option<&Period> {
        self.periods.iter().find(|period| period.span.contains(&at))
    }

    /// Removes a span from the instants that have images.
    pub fn leave_out(&mut self, gap: &Range<Duration>) {
        for period in std::mem::take(&mut self.periods) {
            let Range { start, end } = period.span;
            let (before, after) = (start..end.min(gap.start), start.max(gap.end)..end);
            if !before.is_empty() {
                let mut earlier = Period {
                    span: before,
                    ..period.clone()
                };
                earlier.journal.records.retain(|record| record.at < gap.start);
                self.periods.push(earlier);
            }
            self.periods.extend((!after.is_empty()).then_some(Period {
                span: after,
                ..period
            }));
        }
    }
}

impl Period {
    /// The bytes of one of the [parts](Content::parts) of a file.
    ///
    /// # Panics
    /// If the file is not from an image of this period.
    pub fn bytes(&self, part: &Range<u64>, source: Source) -> &[u8] {
        let Source::Journal(shift) = source else {
            panic!("a period's base must be in its data");
        };
        &self.data[part.start.wrapping_add(shift) as usize..part.end.wrapping_add(shift) as usize]
    }
}

impl CrashState {
    /// What it leaves of one disk, if that has a period at its instant.
    pub fn outcome<'a>(&self, disks: &'a [RecordedDisk], disk: usize) -> Option<(&'a Period, Outcome)> {
        let period = disks.get(disk)?.period_at(self.at)?;
        // Replicas have the same file ids, but must not lose the same pages.
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        rng.set_stream(disk as u64);
        let mut survives =
            |file, number| Some(!self.lost_pages.as_ref()?.contains(&Page { disk, file, number }));
        let outcome = crash_with_pages(&period.journal, self.at, self.kind, rng.random(), &mut survives);
        Some((period, outcome))
    }

    /// Whether every disk has an image that a real crash of this kind can leave at this instant.
    pub fn is_trusted(&self, disks: &[RecordedDisk]) -> bool {
        let lacks_writes =
            |period: &Period| period.has_mapped_writes || period.unrecorded_writes.contains(&self.at);
        disks.iter().all(|disk| {
            disk.period_at(self.at)
                .is_some_and(|period| self.kind != Crash::Kill || !lacks_writes(period))
        })
    }

    /// The unsynced pages of all disks.
    pub fn pages(&self, disks: &[RecordedDisk]) -> UnsyncedPages {
        let (mut pages, empty) = (UnsyncedPages::default(), Content::default());
        for disk in 0..disks.len() {
            let Some((period, Outcome { image, before, .. })) = self.outcome(disks, disk) else {
                continue;
            };
            let (named, mut unsynced) = (before.paths(), Vec::new());
            crash_with_pages(
                &period.journal,
                self.at,
                Crash::LosePages,
                0,
                &mut |file, number| {
                    unsynced.extend(named.contains_key(&file).then_some(Page { disk, file, number }));
                    Some(false)
                },
            );
            for of_file in unsynced.chunk_by(|one, other| one.file == other.file) {
                let file = &of_file[0].file;
                let left = image.files.get(file).map_or(&empty, |left| &left.content);
                let changed = before.files[file].content.difference(left);
                let is_lost =
                    |page: &&Page| changed.overlaps(&(page.number * PAGE..(page.number + 1) * PAGE));
                pages.lost.extend(of_file.iter().filter(is_lost));
            }
            pages.all.extend(unsynced);
        }
        pages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_instants_of_a_gap_are_left_out() {
        let span = |start, end| Duration::from_secs(start)..Duration::from_secs(end);
        let periods = [span(1, 4), span(5, 8)].map(|span| Period {
            span,
            ..Period::default()
        });
        let whole = RecordedDisk {
            periods: periods.into(),
            ..RecordedDisk::default()
        };
        for gap in (0..10).flat_map(|start| (start..10).map(move |end| span(start, end))) {
            let mut disk = whole.clone();
            disk.leave_out(&gap);
            for at in (0..10).map(Duration::from_secs) {
                let expected = whole.period_at(at).is_some() && !gap.contains(&at);
                assert_eq!(disk.period_at(at).is_some(), expected, "{at:?} without {gap:?}");
            }
        }
    }
}
