//! Finds the values that a client knew before they were written or synced.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::labels::Track;
use super::patterns::{Patterns, Window};
use super::steps::{NEVER, sync_times};
use super::{Candidate, KnownValue, Pattern, Search, TICK};
use crate::crash::Crash;
use crate::journal::Operation;

/// A real loss can be invisible, as when a later write replaces the value. So a cause gets several suspects.
const MAX_PER_CAUSE: usize = 3;
const MAX_SUSPECTS: usize = 12;

/// The most suspects that rest on guessed encodings alone.
const MAX_GUESSED: usize = 2;

/// The crashes that lose a value until it is written, and until it is synced.
const KINDS: [Crash; 2] = [Crash::Kill, Crash::LoseData];

/// For each of [`KINDS`]: from when a disk keeps a value, and the index of the track in which that happens.
type Stored = [(Duration, usize); 2];

const ABSENT: Stored = [(NEVER, 0); 2];

fn earliest(one: Stored, other: Stored) -> Stored {
    [one[0].min(other[0]), one[1].min(other[1])]
}

/// The values by their patterns.
struct Index<'a> {
    values: &'a [KnownValue],
    patterns: Patterns,
    /// The pattern that stands for [`Pattern::Unknown`].
    any: usize,
    /// The values that have each pattern, with the time at which they were sent, in order.
    owners: Vec<Vec<(Duration, usize)>>,
}

impl<'a> Index<'a> {
    fn of(values: &'a [KnownValue]) -> Self {
        let mut patterns = Patterns::new();
        let (any, mut owners) = (patterns.insert(&[]), vec![Vec::new()]);
        for (index, value) in values.iter().enumerate() {
            let ids = match &value.pattern {
                Pattern::Distinctive(bytes) => vec![patterns.insert(bytes)],
                Pattern::Guessed(all) => all.iter().map(|bytes| patterns.insert(bytes)).collect(),
                Pattern::Unknown => vec![any],
            };
            for id in ids {
                owners.resize(owners.len().max(id + 1), Vec::new());
                owners[id].push((value.sent, index));
            }
        }
        owners.iter_mut().for_each(|owners| owners.sort_unstable());
        Index {
            values,
            patterns,
            any,
            owners,
        }
    }

    /// Reports each pattern in a track's writes, with the times at which it was written and synced.
    fn scan(&self, track: &Track<'_>, mut found: impl FnMut(usize, Duration, Duration)) {
        let (period, mut tails) = (track.period, BTreeMap::new());
        // Unlike the steps, the records include files that get their name later.
        let records = &period.journal.records;
        for (record, synced) in records.iter().zip(sync_times(records)) {
            if !period.span.contains(&record.at) {
                continue;
            }
            let Operation::Write {
                file,
                bytes,
                position,
                ..
            } = &record.operation
            else {
                continue;
            };
            let data = period
                .data
                .get(*position as usize..(position + (bytes.end - bytes.start)) as usize);
            // The base of the next period is durable.
            let synced = if synced == NEVER { period.span.end } else { synced };
            let mut found = |id| found(id, record.at, synced);
            found(self.any);
            let tail: Window = tails.remove(&(*file, bytes.start)).unwrap_or_default();
            tails.insert(
                (*file, bytes.end),
                self.patterns.scan(tail, data.unwrap_or_default(), found),
            );
        }
    }

    /// When a disk stored each value.
    fn stored_on(&self, disk: usize, tracks: &[Track<'_>]) -> Vec<Stored> {
        // A match counts for all owners that were sent before it. It is noted at the last one, and passed on below.
        let mut matches = Vec::from_iter(self.owners.iter().map(|owners| vec![ABSENT; owners.len()]));
        for (number, track) in tracks.iter().enumerate().filter(|(_, track)| track.disk == disk) {
            self.scan(track, |id, written, synced| {
                let count = self.owners[id].partition_point(|(sent, _)| *sent <= written);
                if let Some(last) = matches[id][..count].last_mut() {
                    *last = earliest(*last, [(written, number), (synced, number)]);
                }
            });
        }
        let mut stored = vec![ABSENT; self.values.len()];
        for (owners, matches) in self.owners.iter().zip(matches) {
            let mut first = ABSENT;
            for ((_, value), found) in owners.iter().zip(matches).rev() {
                first = earliest(first, found);
                stored[*value] = earliest(stored[*value], first);
            }
        }
        stored
    }
}

/// What the suspects of one bug, or of one mistake of this search, have in common. The more credible ones sort first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Cause {
    is_guessed: bool,
    kind: Crash,
    is_read: bool,
    /// The label of the step that came too late.
    late_step: Option<usize>,
}

/// The mildest crash that loses a value after a client knew it.
fn expose(search: &Search<'_>, value: &KnownValue, copies: &mut [Stored]) -> Option<(Cause, Candidate)> {
    let deciding = match value.pattern {
        Pattern::Unknown => 0,
        _ => copies.len() / 2,
    };
    KINDS.into_iter().enumerate().find_map(|(index, kind)| {
        copies.sort_unstable_by_key(|copy| copy[index]);
        let (safe, track) = copies.get(deciding)?[index];
        let (state, track) = (
            search.crash_within(&(value.known..safe), kind)?,
            &search.tracks[track],
        );
        let cause = Cause {
            is_guessed: matches!(value.pattern, Pattern::Guessed(_)),
            kind,
            is_read: value.is_read,
            late_step: track.shape_at(safe - TICK)[2],
        };
        let shape = search.labels.describe(track.shape_at(state.at));
        Some((
            cause,
            Candidate {
                state,
                shape,
                disk: track.disk,
            },
        ))
    })
}

/// One suspect of each cause in turn. Within a cause, those that lose the most values come first.
pub(super) fn suspects(search: &Search<'_>) -> Vec<Candidate> {
    let values = search.query.values;
    if values.is_empty() {
        return Vec::new();
    }
    let index = Index::of(values);
    let disks = Vec::from_iter((0..search.disks.len()).map(|disk| index.stored_on(disk, &search.tracks)));
    let mut causes: BTreeMap<Cause, BTreeMap<Duration, (usize, Candidate)>> = BTreeMap::new();
    for (number, value) in values.iter().enumerate() {
        let mut copies = Vec::from_iter(
            disks
                .iter()
                .map(|disk| disk[number])
                .filter(|copy| *copy != ABSENT),
        );
        if let Some((cause, suspect)) = expose(search, value, &mut copies) {
            let instants = causes.entry(cause).or_default();
            instants.entry(suspect.state.at).or_insert((0, suspect)).0 += 1;
        }
    }
    let mut ranked = Vec::new();
    for (cause, instants) in causes {
        let mut instants = Vec::from_iter(instants.into_values());
        instants.sort_by_key(|(lost, _)| Reverse(*lost));
        let best = instants.into_iter().take(MAX_PER_CAUSE).enumerate();
        ranked.extend(best.map(|(round, (_, suspect))| (round, cause, suspect)));
    }
    ranked.sort_by_key(|(round, cause, _)| (*round, *cause));
    let (mut seen, mut guesses) = (BTreeSet::new(), 0..MAX_GUESSED);
    ranked.retain(|(_, cause, Candidate { state, .. })| {
        (!cause.is_guessed || guesses.next().is_some()) && seen.insert((state.at, state.kind))
    });
    ranked
        .into_iter()
        .take(MAX_SUSPECTS)
        .map(|(.., suspect)| suspect)
        .collect()
}
