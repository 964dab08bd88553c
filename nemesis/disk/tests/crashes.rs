//! Holds the model against one that keeps every byte, and checks the rules that depend on time.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use perjury_disk::{
    Crash, CrashState, FileId, Image, Journal, Name, Operation, PAGE, Period, Record, RecordedDisk, SECTOR,
    Scope, Source, crash,
};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

const FILE: FileId = FileId(1);
const FSYNC: Operation = Operation::Sync(Scope::File(FILE));
const COMMIT: Operation = Operation::Sync(Scope::File(FileId::ROOT));

fn name(name: &str) -> Name {
    Name(FileId::ROOT, name.into())
}

/// A write whose bytes all have a value, which is kept in its position.
fn write(bytes: Range<u64>, value: u8) -> Operation {
    let position = bytes.start + u64::from(value);
    Operation::Write {
        file: FILE,
        bytes,
        position,
        is_direct: false,
    }
}

fn bytes_of(image: &Image) -> Vec<u8> {
    let content = &image.files[&FILE].content;
    let mut bytes = vec![0; content.length() as usize];
    for (part, source) in content.parts(&(0..content.length())) {
        if let Some(Source::Journal(value)) = source {
            bytes[part.start as usize..part.end as usize].fill(value as u8);
        }
    }
    bytes
}

/// Operations on an empty file, each at a time in milliseconds.
fn journal(operations: impl IntoIterator<Item = (u64, Operation)>) -> Journal {
    let mut journal = Journal::default();
    journal
        .base
        .files
        .extend([FileId::ROOT, FILE].map(|id| (id, Default::default())));
    journal.base.names.insert(name("file"), FILE);
    let record = |(ms, operation)| Record {
        at: Duration::from_millis(ms),
        operation,
    };
    journal.records.extend(operations.into_iter().map(record));
    journal
}

fn left(journal: &Journal, ms: u64, kind: Crash, seed: u64) -> Vec<u8> {
    bytes_of(&crash(journal, Duration::from_millis(ms), kind, seed).image)
}

/// One file as whole pages, with a copy at each commit.
#[derive(Clone, Default)]
struct Oracle {
    cache: Vec<u8>,
    device: Vec<u8>,
    dirty: BTreeSet<u64>,
    at_sync: Vec<u8>,
    at_sync_or_link: Vec<u8>,
}

impl Oracle {
    fn write_back(&mut self, pages: Range<u64>) {
        for page in pages.filter(|page| self.dirty.remove(page)) {
            let (start, end) = (
                (page * PAGE) as usize,
                self.cache.len().min(((page + 1) * PAGE) as usize),
            );
            if start < end {
                self.device.resize(self.device.len().max(end), 0);
                self.device[start..end].copy_from_slice(&self.cache[start..end]);
            }
        }
        (self.at_sync, self.at_sync_or_link) = (self.device.clone(), self.device.clone());
    }

    fn step(&mut self, rng: &mut ChaCha8Rng, value: u8) -> Operation {
        let start = rng.random_range(0..3 * PAGE);
        let end = start + rng.random_range(1..=[50, 6000][usize::from(value % 2)]);
        let pages = start / PAGE..end.div_ceil(PAGE);
        match rng.random_range(0..11) {
            0 => {
                self.write_back(0..5);
                FSYNC
            }
            1 => {
                self.write_back(0..0);
                COMMIT
            }
            2 => {
                self.write_back(pages);
                Operation::Sync(Scope::Bytes(FILE, start..end))
            }
            3 => {
                self.at_sync_or_link = self.device.clone();
                Operation::Link(FILE, name(&value.to_string()))
            }
            4 | 5 => {
                let shrinks = (start as usize) < self.cache.len();
                self.cache.resize(start as usize, 0);
                self.device.resize(start as usize, 0);
                if shrinks {
                    let page = (start / PAGE * PAGE) as usize;
                    self.device[page..].copy_from_slice(&self.cache[page..]);
                }
                self.dirty.retain(|page| page * PAGE < start);
                Operation::Resize(FILE, start)
            }
            _ => {
                self.cache.resize(self.cache.len().max(end as usize), 0);
                self.cache[start as usize..end as usize].fill(value);
                self.dirty.extend(pages);
                write(start..end, value)
            }
        }
    }
}

/// Trailing zeros are left out, since a page that was dirty only in a truncated part need not extend the file.
fn trimmed(bytes: &[u8]) -> &[u8] {
    &bytes[..bytes
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(0, |last| last + 1)]
}

#[test]
fn every_instant_of_random_journals_agrees_with_the_oracle() {
    for seed in 0..200 {
        let (rng, mut oracle) = (&mut ChaCha8Rng::seed_from_u64(seed), Oracle::default());
        let (operations, states): (Vec<_>, Vec<_>) = (1..25)
            .map(|value| (oracle.step(rng, value), oracle.clone()))
            .unzip();
        let journal = journal((0..).zip(operations));
        for (at, state) in (0..).zip(states) {
            let left = |kind| left(&journal, at, kind, seed);
            assert!(left(Crash::Kill) == state.cache, "seed {seed} at {at}");
            for (kind, expected) in [
                (Crash::LoseEntries, &state.at_sync),
                (Crash::LoseData, &state.at_sync_or_link),
            ] {
                assert!(
                    trimmed(&left(kind)) == trimmed(expected),
                    "{kind:?}, seed {seed} at {at}"
                );
            }
            for (kind, unit) in [
                (Crash::TearInHalf, SECTOR),
                (Crash::TearAtSector, SECTOR),
                (Crash::LosePages, PAGE),
            ] {
                let (found, mut old) = (left(kind), state.device.clone());
                assert!((trimmed(&old).len()..=state.cache.len()).contains(&found.len()));
                old.resize(state.cache.len(), 0);
                let [found, old, new] = [&found, &old, &state.cache].map(|bytes| bytes.chunks(unit as usize));
                let is_old_or_new =
                    |(found, (old, new)): (&[u8], (&[u8], &[u8]))| old.starts_with(found) || new == found;
                assert!(
                    found.zip(old.zip(new)).all(is_old_or_new),
                    "{kind:?}, seed {seed} at {at}"
                );
            }
        }
    }
}

#[test]
fn a_file_is_written_back_when_its_oldest_change_is_thirty_seconds_old() {
    let appends = journal((0..3).map(|index| (index * 20_000, write(index..index + 1, 1))));
    let lengths = [29_999, 30_000, 69_999, 70_000].map(|at| left(&appends, at, Crash::LoseEntries, 0).len());
    assert_eq!(lengths, [0, 2, 2, 3]);
    let synced = journal([(0, write(0..1, 1)), (1, FSYNC), (20_000, write(1..2, 2))]);
    assert_eq!(left(&synced, 40_000, Crash::LoseEntries, 0), [1]);
}

#[test]
fn metadata_is_committed_in_order_and_within_five_seconds() {
    let rename = Operation::Rename(name("file"), name("new"));
    let journal = journal([
        (0, Operation::Resize(FILE, 1)),
        (1, rename),
        (2, Operation::Resize(FILE, 2)),
    ]);
    for (at, kind, path, length) in [
        (4_999, Crash::LoseEntries, "file", 0),
        (4_999, Crash::LoseData, "new", 1),
        (5_000, Crash::LoseEntries, "new", 2),
    ] {
        let image = crash(&journal, Duration::from_millis(at), kind, 0).image;
        assert_eq!(
            (image.paths()[&FILE].to_str(), bytes_of(&image).len()),
            (Some(path), length)
        );
    }
}

#[test]
fn a_slow_sync_covers_the_writes_before_its_start_once_it_has_ended() {
    let (start, end) = (Operation::SyncStart(7, Scope::File(FILE)), Operation::SyncEnd(7));
    let journal = journal((0..).zip([write(0..1, 1), start, write(0..2, 2), end]));
    assert_eq!(
        [2, 3].map(|at| left(&journal, at, Crash::LoseData, 0)),
        [vec![], vec![1]]
    );
}

#[test]
fn any_sync_flushes_direct_writes() {
    let direct = Operation::Write {
        file: FILE,
        bytes: 0..PAGE,
        position: 1,
        is_direct: true,
    };
    let journal = journal([(0, direct), (1, COMMIT)]);
    assert_eq!(
        [0, 1].map(|at| left(&journal, at, Crash::LoseData, 0).len()),
        [0, 4096]
    );
}

#[test]
fn direct_reads_and_holes_let_a_commit_keep_a_part_of_an_append() {
    let hole = Operation::Allocate {
        file: FILE,
        zeros: 0..PAGE,
        min_length: 0,
    };
    for (operation, value) in [(Operation::DirectRead(FILE, 0..SECTOR), 1), (hole, 0)] {
        let journal = journal((0..).zip([write(0..2 * PAGE, 1), operation, COMMIT]));
        assert_eq!(
            [1, 2].map(|at| left(&journal, at, Crash::LoseData, 0)),
            [vec![], vec![value; 4096]]
        );
    }
}

#[test]
fn seeds_reach_every_subset_of_pages_and_every_tear() {
    let results = |journal, kind| BTreeSet::from_iter((0..200).map(|seed| left(&journal, 9, kind, seed)));
    assert_eq!(
        results(journal([(0, write(0..3 * PAGE, 1))]), Crash::LosePages).len(),
        8
    );
    let append = journal((0..).zip([write(0..500, 1), FSYNC, write(500..530, 2)]));
    let torn = [vec![1; 500], vec![2; 12], vec![0; 18]].concat();
    assert_eq!(results(append, Crash::TearAtSector), [torn].into());
}

#[test]
fn a_hole_of_an_exabyte_is_one_range() {
    let far = 1 << 60;
    let journal = journal((0..).zip([write(far..far + 1, 1), FSYNC, Operation::Resize(FILE, 0)]));
    let image = crash(&journal, Duration::from_secs(1), Crash::LoseData, 0).image;
    let parts = Vec::from_iter(image.files[&FILE].content.parts(&(0..far + 1)));
    assert_eq!(parts, [(far..far + 1, Some(Source::Journal(1))), (0..far, None)]);
}

#[test]
fn a_crash_state_loses_exactly_its_lost_pages() {
    let mut differing = 0;
    for seed in 0..200 {
        let (mut rng, mut oracle) = (ChaCha8Rng::seed_from_u64(seed), Oracle::default());
        let period = Period {
            span: Duration::ZERO..Duration::MAX,
            journal: journal((1..12).map(|value| (0, oracle.step(&mut rng, value)))),
            ..Period::default()
        };
        let disks = vec![
            RecordedDisk {
                name: String::new(),
                periods: vec![period]
            };
            2
        ];
        let images =
            |state: &CrashState| [0, 1].map(|disk| bytes_of(&state.outcome(&disks, disk).unwrap().1.image));
        let mut state = CrashState {
            at: Duration::ZERO,
            kind: Crash::LosePages,
            seed,
            lost_pages: None,
        };
        let (random, mut pages) = (images(&state), state.pages(&disks));
        differing += usize::from(random[0] != random[1]);
        (state.seed, state.lost_pages) = (seed + 1, Some(pages.lost));
        assert!(images(&state) == random, "seed {seed}");

        pages.lost = pages.all.iter().copied().filter(|_| rng.random()).collect();
        state.lost_pages = Some(pages.lost.clone());
        assert_eq!(state.pages(&disks), pages);
        for page in pages.all.difference(&pages.lost).filter(|page| page.disk == 1) {
            oracle.write_back(page.number..page.number + 1);
        }
        assert!(images(&state)[1] == oracle.device, "seed {seed}");
    }
    assert!(differing > 20, "{differing}");
}
