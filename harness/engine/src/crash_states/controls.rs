//! The evidence that the images of a recording hold all of the system's state. On a wrong image, a correct system fails too.
//!
//! The system must recover from the last image before the search, and again after a failure, once that image is as old as the one
//! that failed.

use std::time::{Duration, Instant};

use perjury_core::history::access::is_ok;
use perjury_core::{History, Verdict};
use perjury_disk::{Crash, CrashState};
use perjury_results::RunOutcome;
use perjury_runner::Phase;
use perjury_verdict::{Doubt, DoubtKind};
use perjury_workloads::{is_write, prefix};

use super::attempt::{Attempt, Recorded, Restarter};
use super::known_values;
use crate::error::Result;

/// The longest wait for the data of the last image to expire.
const MAX_AGING: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// An image has to hold the oldest tenth of the writes, and at least this many. Fewer could all be in the part that it has.
const MIN_OLDEST_WRITES: usize = 10;

/// It is the same in every run with this cause.
pub(super) const UNTRUSTED: &str = "the system does not recover from the last image, so its data may be elsewhere or expire; \
                         `--nemesis kill --target all` shows whether it survives a live crash";

pub(super) const NO_VERDICT: &str = "the restart on the last image has no verdict";

/// The last image, with all recorded writes.
pub(super) fn last_state(run: Recorded<'_>) -> Option<CrashState> {
    let (span, disks) = (run.span(), &run.recording.disks);
    let periods = disks.iter().flat_map(|disk| &disk.periods);
    let ends = periods
        .map(|period| period.span.end.min(span.end))
        .filter(|end| *end > span.start);
    let instants = ends.map(|end| end - Duration::from_nanos(1));
    Some(CrashState {
        at: instants
            .filter(|at| disks.iter().all(|disk| disk.period_at(*at).is_some()))
            .max()?,
        kind: Crash::Kill,
        seed: 0,
        lost_pages: None,
    })
}

/// Whether a restart on the last image shows that the image holds the data. The system may still have lost its newest writes, or
/// failed when it was used or restarted.
pub(super) fn holds_data(
    restarter: &Restarter<'_>,
    run: Recorded<'_>,
    state: &CrashState,
    attempt: &Attempt,
) -> Result<bool> {
    Ok(match attempt.outcome() {
        RunOutcome::Valid => true,
        RunOutcome::Invalid => has_older_data(restarter, attempt, run.history_ns(state))?,
        _ => false,
    })
}

/// Why the system does not recover from the last image.
pub(super) fn explain_untrusted(restarter: &mut Restarter<'_>) -> Doubt {
    match restarter.find_outside_state() {
        Some(files) => Doubt::new(DoubtKind::IncompleteImage, files),
        None => Doubt::new(DoubtKind::DoubtfulImage, UNTRUSTED),
    }
}

/// The history of a restart up to the end of its first reads.
fn first_part(attempt: &Attempt) -> History {
    let run = &attempt.ran.finished;
    let (end, mut history) = (run.began(Phase::Main).unwrap_or(u64::MAX), run.history.clone());
    history
        .operations
        .retain(|operation| operation.invoked.time < end);
    history.faults.retain(|event| event.time < end);
    history
}

/// Whether the first reads after a crash at `at_ns` found the oldest writes. A bug may lose any write, whereas data that expires
/// or that an image lacks includes the oldest.
fn has_older_data(restarter: &Restarter<'_>, attempt: &Attempt, at_ns: u64) -> Result<bool> {
    let (run, mut history) = (&attempt.ran.finished, first_part(attempt));
    let earlier = history
        .operations
        .partition_point(|operation| operation.invoked.time < at_ns);
    let earlier = &mut history.operations[..earlier];
    let writes = Vec::from_iter(
        earlier
            .iter()
            .filter(|one| is_ok(one) && is_write(&one.f, &one.argument)),
    );
    let has_read = run.began(Phase::Main).is_some() || run.has_final_reads;
    // A checker of the user cannot be run on a part of the history.
    let needs_own_checker = run.test.has_own_operations && !run.test.has_model
        || run
            .checked
            .findings
            .iter()
            .any(|one| one.verdict != Verdict::Valid);
    if writes.is_empty() || !has_read || needs_own_checker {
        return Ok(false);
    }
    let count = (writes.len() / 10).max(MIN_OLDEST_WRITES).min(writes.len() / 2);
    let oldest_end = writes[count].returned();
    for operation in earlier
        .iter_mut()
        .filter(|operation| operation.returned() > oldest_end)
    {
        *operation = prefix::without_result(operation);
    }
    let findings = restarter.check(&history)?;
    Ok(findings.iter().all(|finding| finding.verdict != Verdict::Invalid))
}

/// Why a restart that failed at `failed_at` may have had a wrong image, if it may.
pub(super) fn find_doubt(
    restarter: &mut Restarter<'_>,
    run: Recorded<'_>,
    attempt: &Attempt,
    failed_at: Instant,
) -> Result<Option<Doubt>> {
    if known_values::reads_later_value(&run.finished.history, &first_part(attempt)) {
        let message =
            "the system returned a value that was written after the crash, so it keeps data outside its disk";
        return Ok(Some(Doubt::new(DoubtKind::IncompleteImage, message)));
    }
    let has_exit = !attempt.ran.finished.output.exits.is_empty();
    // If any data of the recording had expired at the failure, all of it has after this time.
    let aging = run.span().end.saturating_sub(run.span().start).min(MAX_AGING);
    while !has_exit && failed_at.elapsed() < aging && !restarter.is_interrupted() {
        std::thread::sleep(POLL_INTERVAL);
    }
    // Since the first control, restarts have also changed any state outside the disks.
    let Some(state) = last_state(run) else {
        return Ok(Some(Doubt::new(DoubtKind::DoubtfulImage, NO_VERDICT)));
    };
    let control = restarter.decide_state(run, &state, false)?;
    Ok(match control.outcome() {
        _ if holds_data(restarter, run, &state, &control)? => {
            let files = restarter.find_outside_state();
            files.map(|files| Doubt::new(DoubtKind::DoubtfulImage, files))
        }
        _ if restarter.is_interrupted() => {
            Some(Doubt::new(DoubtKind::NotRepeated, "the test was interrupted"))
        }
        RunOutcome::Invalid => Some(explain_untrusted(restarter)),
        _ => Some(Doubt::new(DoubtKind::DoubtfulImage, NO_VERDICT)),
    })
}
