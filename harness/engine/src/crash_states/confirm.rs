//! Confirms a failure on an image, and finds the mildest crash that causes it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use perjury_disk::{Crash, CrashState, Image, instants};
use perjury_results::RunOutcome;
use perjury_verdict::{Doubt, DoubtKind};

use super::attempt::{Attempt, Recorded, Restarter};
use super::controls;
use crate::error::Result;

/// How often an image is tried again until it fails a second time.
const MAX_REPEATS: u32 = 4;

/// How many earlier kills are tried in place of a power failure.
const MAX_EARLIER_KILLS: usize = 2;

/// No further set of lost pages is tried after this time.
const SHRINK_LIMIT: Duration = Duration::from_secs(20);

/// An image on which the system fails.
pub(super) struct Failing {
    pub state: CrashState,
    pub attempt: Attempt,
    /// The kinds of failure that another restart has to share with it.
    pub kinds: BTreeSet<String>,
    /// How many restarts on this image failed, and how many there were.
    pub repeats: (u32, u32),
    found_at: Instant,
}

impl Failing {
    /// A restart that has failed once, with all of its kinds.
    pub fn new(state: &CrashState, attempt: Attempt) -> Self {
        Failing {
            state: state.clone(),
            kinds: attempt.kinds(),
            attempt,
            repeats: (1, 1),
            found_at: Instant::now(),
        }
    }

    /// Reduces the crash and repeats it. Returns why the failure does not count, if it does not.
    pub fn confirm(
        &mut self,
        restarter: &mut Restarter<'_>,
        run: Recorded<'_>,
        shrinks: bool,
    ) -> Result<Option<Doubt>> {
        let found = self.state.clone();
        self.find_mildest(restarter, run)?;
        if self.state.kind != Crash::Kill {
            self.try_earlier_kills(restarter, run)?;
        }
        if let Some(doubt) = controls::find_doubt(restarter, run, &self.attempt, self.found_at)? {
            return Ok(Some(doubt));
        }
        if shrinks && self.state.kind == Crash::LosePages {
            self.shrink_pages(restarter, run)?;
        }
        // One history proves an anomaly, but the machine can make one start fail.
        let needs_repeat = self.state == found
            && !self.attempt.decision.verdict.system_failures.is_empty()
            && !self.attempt.has_anomaly();
        while self.repeats.0 < 2
            && self.repeats.1 <= MAX_REPEATS
            && (restarter.may_reduce(self.found_at) || needs_repeat && !restarter.is_interrupted())
        {
            let attempt = restarter.try_state(run, &self.state, false)?;
            self.repeats.0 += u32::from(self.is_like(&attempt));
            self.repeats.1 += u32::from(attempt.outcome() != RunOutcome::Interrupted);
        }
        let message = format!("it occurred in 1 of {} restarts on its image", self.repeats.1);
        Ok((needs_repeat && self.repeats.0 < 2).then(|| Doubt::new(DoubtKind::NotRepeated, message)))
    }

    fn is_like(&self, attempt: &Attempt) -> bool {
        !attempt.kinds().is_disjoint(&self.kinds)
    }

    /// Moves to another crash if that has the same failure.
    fn try_instead(
        &mut self,
        restarter: &mut Restarter<'_>,
        run: Recorded<'_>,
        state: CrashState,
    ) -> Result<bool> {
        if !restarter.may_reduce(self.found_at) || !state.is_trusted(&run.recording.disks) {
            return Ok(false);
        }
        let attempt = restarter.decide_state(run, &state, false)?;
        let fails = self.is_like(&attempt);
        if fails {
            (self.state, self.attempt) = (state, attempt);
        }
        Ok(fails)
    }

    fn find_mildest(&mut self, restarter: &mut Restarter<'_>, run: Recorded<'_>) -> Result<()> {
        let disks = &run.recording.disks;
        let kinds = run.recording.kinds.iter().copied();
        let mut passed: Vec<Vec<Image>> = Vec::new();
        for kind in BTreeSet::from_iter(kinds.filter(|kind| *kind < self.state.kind)) {
            let state = CrashState {
                kind,
                lost_pages: None,
                ..self.state
            };
            let images =
                Vec::from_iter((0..disks.len()).filter_map(|disk| Some(state.outcome(disks, disk)?.1.image)));
            if !state.is_trusted(disks) || passed.contains(&images) {
                continue;
            }
            if self.try_instead(restarter, run, state)? {
                break;
            }
            passed.push(images);
        }
        Ok(())
    }

    /// A kill just before a file's unsynced writes lacks them too. It suffices if the system relied on them before it wrote them.
    fn try_earlier_kills(&mut self, restarter: &mut Restarter<'_>, run: Recorded<'_>) -> Result<()> {
        let (at, mut first_writes) = (self.state.at, BTreeMap::new());
        let periods = run.recording.disks.iter().filter_map(|disk| disk.period_at(at));
        for (disk, period) in periods.enumerate() {
            for step in instants::steps(&period.journal) {
                if step.action.writes() && (step.at..step.synced).contains(&at) {
                    first_writes.entry((disk, step.file)).or_insert(step.at);
                }
            }
        }
        let times = BTreeSet::from_iter(first_writes.into_values());
        for time in times.into_iter().rev().take(MAX_EARLIER_KILLS) {
            let state = CrashState {
                at: time - Duration::from_nanos(1),
                kind: Crash::Kill,
                seed: self.state.seed,
                lost_pages: None,
            };
            if run.span().contains(&state.at) && self.try_instead(restarter, run, state)? {
                break;
            }
        }
        Ok(())
    }

    fn shrink_pages(&mut self, restarter: &mut Restarter<'_>, run: Recorded<'_>) -> Result<()> {
        let began = Instant::now();
        let lost = Vec::from_iter(self.state.pages(&run.recording.disks).lost);
        reduce(lost, |pages| {
            if began.elapsed() > SHRINK_LIMIT {
                return Ok(None);
            }
            let lost_pages = Some(pages.iter().copied().collect());
            self.try_instead(
                restarter,
                run,
                CrashState {
                    lost_pages,
                    ..self.state
                },
            )
            .map(Some)
        })
        .map(drop)
    }
}

/// Removes ever smaller chunks as long as the rest `fails`, until that returns `None`. At least one item remains.
fn reduce<T: Clone>(
    mut items: Vec<T>,
    mut fails: impl FnMut(&[T]) -> Result<Option<bool>>,
) -> Result<Vec<T>> {
    let mut chunk = items.len();
    while chunk > 1 {
        chunk = chunk.min(items.len()).div_ceil(2);
        let mut start = 0;
        while start < items.len() && chunk < items.len() {
            let rest = [&items[..start], &items[items.len().min(start + chunk)..]].concat();
            match fails(&rest)? {
                Some(true) => items = rest,
                Some(false) => start += chunk,
                None => return Ok(items),
            }
        }
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reduction_leaves_exactly_the_items_that_matter() {
        for length in 1..10 {
            for mask in 1..1_u32 << length {
                let needed = Vec::from_iter((0..length).filter(|item| mask >> item & 1 == 1));
                let fails = |items: &[u32]| Ok(Some(needed.iter().all(|item| items.contains(item))));
                assert_eq!(reduce((0..length).collect(), fails).unwrap(), needed);
            }
        }
    }

    #[test]
    fn one_item_among_a_thousand_takes_at_most_twenty_tries() {
        for needed in [0, 499, 999] {
            let mut tries = 0;
            let fails = |items: &[u32]| {
                tries += 1;
                Ok((tries <= 20).then(|| items.contains(&needed)))
            };
            assert_eq!(reduce((0..1000).collect(), fails).unwrap(), [needed]);
        }
    }
}
