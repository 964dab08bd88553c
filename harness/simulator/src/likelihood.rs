//! Estimates how likely a failure was at each point of a failing run.
//!
//! The run is branched at several points. Each branch gets new scheduling randomness (latencies, fsync times and the
//! nodes' own random choices) but keeps the client operations and the faults. The fraction of branches that violate the
//! same property estimates how likely the failure already was. The decisive interval is the one in which this fraction
//! rises most.

use perjury_systems::replica::ConfigError;

use crate::run::{Outcome, RunOptions, run};
use crate::setup::{Branch, Setup};
use crate::world::Topic;

/// How the likelihood is estimated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LikelihoodOptions {
    /// The initial number of branch points, spread evenly over the run. As many again are added where the likelihood
    /// rises most.
    pub moments: u64,
    /// The number of branches from each point.
    pub branches: u64,
}

impl Default for LikelihoodOptions {
    fn default() -> Self {
        LikelihoodOptions {
            moments: 10,
            branches: 20,
        }
    }
}

/// The results of the branches from one point of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BranchPoint {
    /// The number of events before this point.
    pub event: u64,
    /// When, in nanoseconds since the start.
    pub at_ns: u64,
    /// The number of branches that violated the same property.
    pub failed: u64,
    /// The number of branches.
    pub branches: u64,
}

impl BranchPoint {
    /// The share of branches that failed.
    pub fn likelihood(&self) -> f64 {
        self.failed as f64 / self.branches.max(1) as f64
    }
}

/// The probability of a failure over the course of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Likelihood {
    /// The violated property.
    pub property: String,
    /// The branch points in time order. The last is the failure itself.
    pub moments: Vec<BranchPoint>,
    /// The indexes of the two points between which the likelihood rose most. `None` if no rise is statistically
    /// significant, for example if the failure was certain from the start.
    pub decisive: Option<(usize, usize)>,
    /// The events between those points, one per line. If there are many, only the last ones.
    pub events_between: Vec<String>,
}

/// The maximum number of lines shown for the decisive interval.
const MAX_LINES: usize = 12;

/// Estimates the likelihood of a run's failure over time. `stop` is polled before each branch. Returns `None` if the
/// run does not fail.
///
/// # Errors
/// If the setup cannot be run.
pub fn likelihood(
    setup: &Setup,
    invariants: bool,
    estimate: LikelihoodOptions,
    stop: &dyn Fn() -> bool,
) -> Result<Option<Likelihood>, ConfigError> {
    let wanted = RunOptions {
        invariants,
        ..RunOptions::default()
    };
    let outcome = run(setup, &wanted)?;
    let Some(kind) = outcome.failure_kind() else {
        return Ok(None);
    };
    let end = outcome.events;
    let fails = |outcome: &Outcome| outcome.failure_kind().as_ref() == Some(&kind);
    let at = |event: u64| -> Result<Option<BranchPoint>, ConfigError> {
        let (mut failed, mut branches, mut at_ns) = (0, 0, 0);
        for number in 0..estimate.branches {
            if stop() {
                break;
            }
            let branch = Branch {
                event,
                noise: setup.noise_seed().wrapping_add(1 + number),
            };
            let wanted = RunOptions {
                branch: Some(branch),
                ..wanted
            };
            let outcome = run(setup, &wanted)?;
            at_ns = outcome.branched_ns.unwrap_or(outcome.virtual_ns);
            failed += u64::from(fails(&outcome));
            branches += 1;
        }
        Ok((branches > 0).then_some(BranchPoint {
            event,
            at_ns,
            failed,
            branches,
        }))
    };
    let mut moments = Vec::new();
    for number in 0..=estimate.moments {
        // The last point is the failure itself, where the likelihood is 1.
        moments.extend(at(end * number / estimate.moments.max(1))?);
    }
    for _ in 0..estimate.moments {
        let Some((from, to)) = steepest_rise(&moments) else {
            break;
        };
        let middle = moments[from].event.midpoint(moments[to].event);
        if middle == moments[from].event {
            break;
        }
        match at(middle)? {
            Some(moment) => moments.insert(to, moment),
            None => break,
        }
    }
    let decisive =
        steepest_rise(&moments).filter(|(from, to)| rises_significantly(&moments[*from], &moments[*to]));
    let happened = match decisive {
        Some((from, to)) => describe_events(setup, wanted, moments[from].event + 1, moments[to].event + 1)?,
        None => Vec::new(),
    };
    Ok(Some(Likelihood {
        property: kind.property,
        moments,
        decisive,
        events_between: happened,
    }))
}

/// Describes the last events of a range, without timers, fsyncs and client traffic.
fn describe_events(
    setup: &Setup,
    wanted: RunOptions,
    from: u64,
    to: u64,
) -> Result<Vec<String>, ConfigError> {
    let described = RunOptions {
        transcript: Some((from, to)),
        checker: false,
        ..wanted
    };
    let lines = run(setup, &described)?.transcript;
    let shown = lines.iter().filter(|line| {
        !matches!(
            line.topic,
            Topic::Work | Topic::Request | Topic::Response | Topic::Synced
        )
    });
    let mut happened: Vec<String> = shown
        .map(|line| format!("{:.6} s  {}", line.at_ns as f64 / 1e9, line.describe()))
        .collect();
    happened.drain(..happened.len().saturating_sub(MAX_LINES));
    Ok(happened)
}

/// A two-proportion z-test: whether the rise exceeds twice the pooled standard error.
fn rises_significantly(from: &BranchPoint, to: &BranchPoint) -> bool {
    let branches = (from.branches + to.branches) as f64;
    let shared = (from.failed + to.failed) as f64 / branches.max(1.0);
    let inverse = 1.0 / from.branches.max(1) as f64 + 1.0 / to.branches.max(1) as f64;
    let error = (shared * (1.0 - shared) * inverse).sqrt();
    let rise = to.likelihood() - from.likelihood();
    rise > 0.0 && rise > 2.0 * error
}

/// The adjacent points with the largest rise. The earliest pair wins a tie.
fn steepest_rise(moments: &[BranchPoint]) -> Option<(usize, usize)> {
    let mut best: Option<(usize, f64)> = None;
    for (place, pair) in moments.windows(2).enumerate() {
        let rise = pair[1].likelihood() - pair[0].likelihood();
        if best.is_none_or(|(_, most)| rise > most) {
            best = Some((place, rise));
        }
    }
    best.map(|(place, _)| (place, place + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moment(failed: u64) -> BranchPoint {
        BranchPoint {
            event: 0,
            at_ns: 0,
            failed,
            branches: 20,
        }
    }

    #[test]
    fn only_rises_beyond_sampling_error_are_significant() {
        assert!(!rises_significantly(&moment(20), &moment(20)));
        assert!(
            !rises_significantly(&moment(18), &moment(20)),
            "within sampling error"
        );
        assert!(rises_significantly(&moment(2), &moment(12)) && rises_significantly(&moment(0), &moment(20)));
        assert!(!rises_significantly(&moment(12), &moment(2)));
    }
}
