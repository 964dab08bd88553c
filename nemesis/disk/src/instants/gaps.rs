//! The kinds of crash that are worth trying in each gap between two steps.
//!
//! An image often stays the same over several gaps. It is offered only in the last of them, where clients knew most.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::Search;
use super::labels::Track;
use super::steps::{Action, NEVER, Step};
use crate::crash::Crash;
use crate::image::FileId;
use crate::recording::CrashState;
use crate::{PAGE, SECTOR};

/// The weight of an image that is much like another one. That of an ordinary image is 1.
const MINOR: f64 = 0.25;

/// The weight of a partial overwrite of several pages, which leaves neither the old nor the new data.
const PARTIAL_OVERWRITE: f64 = 2.0;

/// The weight of a tear. Most logs have checksums against it.
const TEAR: f64 = 0.6;

/// The writes to one file that one sync covers.
struct Batch {
    /// From the first byte to the last.
    bytes: Range<u64>,
    overwrites: bool,
}

impl Batch {
    fn crosses(&self, unit: u64) -> bool {
        self.bytes.start / unit != (self.bytes.end - 1) / unit
    }
}

/// What is not synced in a gap.
#[derive(Default)]
struct Unsynced {
    /// By the end of their sync.
    batches: BTreeMap<(Duration, FileId), Batch>,
    /// How many of them cross a sector boundary.
    tearable: usize,
    /// When the latest change of a name is committed.
    names: Option<Duration>,
    /// The same for any metadata.
    metadata: Option<Duration>,
}

impl Unsynced {
    fn remove(&mut self, key: (Duration, FileId)) -> Option<Batch> {
        let batch = self.batches.remove(&key)?;
        self.tearable -= usize::from(batch.crosses(SECTOR));
        Some(batch)
    }

    fn apply(&mut self, step: &Step) {
        if let Some(bytes) = step.bytes.clone().filter(|_| step.action.writes()) {
            let mut batch = Batch {
                bytes,
                overwrites: step.action == Action::Overwrite,
            };
            if let Some(old) = self.remove((step.synced, step.file)) {
                batch.bytes = old.bytes.start.min(batch.bytes.start)..old.bytes.end.max(batch.bytes.end);
                batch.overwrites |= old.overwrites;
            }
            self.tearable += usize::from(batch.crosses(SECTOR));
            self.batches.insert((step.synced, step.file), batch);
        } else if step.action != Action::Sync {
            self.metadata = Some(step.synced);
        }
        if step.action.changes_name() {
            self.names = Some(step.synced);
        }
        if step.action == Action::Delete {
            self.remove((NEVER, step.file));
        }
        while let Some(&key) = self.batches.keys().next().filter(|key| key.0 <= step.at) {
            self.remove(key);
        }
        self.names.take_if(|until| *until <= step.at);
        self.metadata.take_if(|until| *until <= step.at);
    }

    /// The batches that a step syncs. After the last step, all of them.
    fn due(&self, next: Option<&Step>) -> impl Iterator<Item = &Batch> {
        let end = next.map_or(NEVER, |step| step.at);
        self.batches
            .range(..=(end, FileId(u64::MAX)))
            .map(|(_, batch)| batch)
    }

    fn kill(&self, next: Option<&Step>, loses_data: bool) -> Option<f64> {
        match next.map(|step| step.action) {
            Some(Action::Sync) => None,
            // A power failure that loses this write leaves the same image later, but a system may promise less for it.
            Some(action) if action.writes() && self.batches.is_empty() && loses_data => Some(MINOR),
            Some(Action::SetAttributes | Action::Allocate) => Some(MINOR),
            _ => Some(1.0),
        }
    }

    fn lose_data(&self, next: Option<&Step>, kills: bool) -> Option<f64> {
        let commits = |step: &Step| self.metadata == Some(step.at) && self.names.is_none();
        let is_last = self.due(next).next().is_some()
            || next.is_none_or(|step| step.action.changes_name() || commits(step));
        (is_last && !(kills && self.batches.is_empty())).then_some(1.0)
    }

    fn lose_entries(&self, next: Option<&Step>) -> Option<f64> {
        (self.names.is_some() && next.is_none_or(|step| step.action == Action::Sync)).then_some(1.0)
    }

    fn tear(&self, next: Option<&Step>) -> Option<f64> {
        match self.due(next).any(|batch| batch.crosses(SECTOR)) {
            true => Some(TEAR),
            false => (self.tearable > 0 && !adds_to_sync(next)).then_some(TEAR * MINOR),
        }
    }

    fn lose_pages(&self, next: Option<&Step>) -> Option<f64> {
        let large = self.due(next).filter(|batch| batch.crosses(PAGE));
        match large.map(|batch| batch.overwrites).max() {
            Some(true) => Some(PARTIAL_OVERWRITE),
            Some(false) => Some(1.0),
            None => {
                let has_pages =
                    self.batches.len() > 1 || self.batches.values().any(|batch| batch.crosses(PAGE));
                (has_pages && !adds_to_sync(next)).then_some(MINOR)
            }
        }
    }
}

/// Whether a step is a write that will be synced. A partial loss is then better tried just before that sync.
fn adds_to_sync(step: Option<&Step>) -> bool {
    step.is_some_and(|step| step.action.writes() && step.synced != NEVER)
}

/// Reports each useful crash with the index of the next step, and a weight.
pub(super) fn crashes(search: &Search<'_>, track: &Track<'_>, mut offer: impl FnMut(usize, CrashState, f64)) {
    let allows = |kind| search.query.kinds.contains(&kind);
    let tear = if allows(Crash::TearAtSector) {
        Crash::TearAtSector
    } else {
        Crash::TearInHalf
    };
    let end = track.period.span.end.min(search.query.span.end);
    let steps = &track.steps[..track.steps.partition_point(|step| step.at < end)];
    let mut unsynced = Unsynced::default();
    for (index, step) in steps.iter().enumerate() {
        unsynced.apply(step);
        let next = steps.get(index + 1);
        let gap = step.at.max(track.period.span.start)..next.map_or(end, |step| step.at);
        let kills = search.crash_within(&gap, Crash::Kill).is_some();
        for (kind, weight) in [
            (Crash::Kill, unsynced.kill(next, allows(Crash::LoseData))),
            (Crash::LoseData, unsynced.lose_data(next, kills)),
            (Crash::LoseEntries, unsynced.lose_entries(next)),
            (tear, unsynced.tear(next)),
            (Crash::LosePages, unsynced.lose_pages(next)),
        ] {
            if let Some(weight) = weight
                && let Some(state) = search.crash_within(&gap, kind)
            {
                offer(index + 1, state, weight);
            }
        }
    }
}
