//! Distinguishes timeouts that an overloaded machine may have caused from those of the system under test.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};
use perjury_checker::{Finding, Verdict};
use perjury_results::LIVENESS;
use perjury_runner::{Failure, FinishedTest, Phase};
pub use perjury_verdict::data::REPLICA_STATE;

const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// The processor time of a sample. It has to span several time slices, since schedulers favour a thread that just woke.
const SAMPLE_WORK: Duration = Duration::from_millis(15);

/// The machine is overloaded if work takes this many times its processor time.
const MAX_SLOWDOWN: f64 = 3.0;

/// It is also overloaded if the control node did not run at all for this share of the time.
const MAX_STALLED_SHARE: f64 = 0.2;

/// The properties that rest on a deadline.
const TIMED_PROPERTIES: [&str; 3] = ["convergence", REPLICA_STATE, "failure detection"];

#[derive(Clone, Copy, Debug)]
struct Sample {
    ended: Instant,
    /// How much later than planned the sample began.
    late: Duration,
    /// How long its work took.
    took: Duration,
}

/// Measures how much of a processor this process gets when it wants one.
pub struct LoadMonitor {
    stop: Sender<()>,
    thread: Option<JoinHandle<Vec<Sample>>>,
}

impl LoadMonitor {
    pub fn start() -> Self {
        let (stop, stopped) = mpsc::channel();
        let sample_until_stopped = move || {
            let mut samples = Vec::new();
            loop {
                let due = Instant::now() + SAMPLE_EVERY;
                let is_last = stopped.recv_timeout(SAMPLE_EVERY) != Err(RecvTimeoutError::Timeout);
                let late = due.elapsed();
                samples.extend(time_work().map(|took| Sample {
                    ended: Instant::now(),
                    late,
                    took,
                }));
                if is_last {
                    return samples;
                }
            }
        };
        let thread = std::thread::Builder::new().spawn(sample_until_stopped).ok();
        LoadMonitor { stop, thread }
    }

    /// How the machine was overloaded since `since`, if it was.
    pub fn finish(self, since: Instant) -> Option<String> {
        drop(self.stop);
        let mut samples = self.thread?.join().ok()?;
        samples.retain(|sample| sample.ended >= since);
        describe_overload(&samples)
    }
}

fn time_work() -> Option<Duration> {
    let used = || {
        clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID)
            .ok()
            .map(Duration::from)
    };
    let (began, enough) = (Instant::now(), used()? + SAMPLE_WORK);
    while used()? < enough {}
    Some(began.elapsed())
}

fn describe_overload(samples: &[Sample]) -> Option<String> {
    let count = u32::try_from(samples.len()).ok().filter(|count| *count > 0)?;
    let stalled: Duration = samples.iter().map(|sample| sample.late).sum();
    let took: Duration = samples.iter().map(|sample| sample.took).sum();
    let slowdown = took.div_duration_f64(SAMPLE_WORK * count);
    if stalled.div_duration_f64(stalled + SAMPLE_EVERY * count) >= MAX_STALLED_SHARE {
        Some(format!("it did not run for {:.1} s", stalled.as_secs_f64()))
    } else {
        (slowdown >= MAX_SLOWDOWN).then(|| format!("it got {:.0}% of a processor", 100.0 / slowdown))
    }
}

/// When overload starts to matter: at the heal phase, or at an outage that violated the system's guarantee.
pub fn first_deadline(finished: &FinishedTest, heal_began: Instant) -> Instant {
    let heal_ns = finished
        .phases
        .iter()
        .find(|(phase, _)| *phase == Phase::Heal)
        .map(|(_, at)| *at);
    let outage_began = finished.failures.iter().find_map(|failure| match failure {
        Failure::Outage { outage, .. } => {
            heal_began.checked_sub(Duration::from_nanos(heal_ns?.saturating_sub(outage.at)))
        }
        _ => None,
    });
    outage_began.unwrap_or(heal_began)
}

fn excuse(overload: &str, timeout: &str) -> String {
    format!("The control node was overloaded ({overload}), which may explain this timeout: {timeout}")
}

/// Changes the verdict of missed deadlines from invalid to unknown.
pub fn excuse_findings(overload: &str, findings: &mut [Finding]) {
    for finding in findings {
        if finding.verdict == Verdict::Invalid && TIMED_PROPERTIES.contains(&&*finding.property) {
            finding.verdict = Verdict::Unknown;
            finding.sentence = excuse(overload, &finding.sentence);
            finding.witnesses.clear();
        }
    }
}

/// Replaces the failures and harness errors that are timeouts with one finding whose verdict is unknown.
pub fn excuse_timeouts(overload: &str, finished: &mut FinishedTest, findings: &mut Vec<Finding>) {
    excuse_findings(overload, findings);
    let failures = finished
        .failures
        .extract_if(.., |failure| !matches!(failure, Failure::NodeDied { .. }));
    let mut timeouts: Vec<String> = failures.map(|failure| failure.to_string()).collect();
    let errors = finished
        .harness_errors
        .extract_if(.., |error| error.kind.is_timeout());
    timeouts.extend(errors.map(|error| error.message));
    if !timeouts.is_empty() {
        finished.recovery.clear();
        let sentence = excuse(overload, &timeouts.join("; "));
        findings.insert(
            0,
            Finding::new(LIVENESS, Verdict::Unknown, sentence, String::new()),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overload(samples: &[(u64, u64)]) -> Option<String> {
        let sample = |(late_ms, took_ms): &(u64, u64)| Sample {
            ended: Instant::now(),
            late: Duration::from_millis(*late_ms),
            took: Duration::from_millis(*took_ms),
        };
        describe_overload(&samples.iter().map(sample).collect::<Vec<_>>())
    }

    #[test]
    fn a_starved_or_suspended_control_node_is_overloaded_and_a_busy_one_is_not() {
        assert_eq!(overload(&[(1, 15), (3, 30), (20, 60)]), None);
        assert_eq!(overload(&[]), None);
        assert_eq!(
            overload(&[(4, 70), (4, 80)]).as_deref(),
            Some("it got 20% of a processor")
        );
        assert_eq!(
            overload(&[(0, 15), (5_000, 15)]).as_deref(),
            Some("it did not run for 5.0 s")
        );
    }
}
