//! Measures the load of the control node's machine.

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use perjury_runtime::Instant;
use perjury_runtime::mpsc::{self, RecvTimeoutError, Sender};
use perjury_runtime::thread::{self, JoinHandle};
use perjury_verdict::load::{LoadSample, SAMPLE_EVERY_MS, SAMPLE_WORK_MS};

const SAMPLE_EVERY: Duration = Duration::from_millis(SAMPLE_EVERY_MS);
const SAMPLE_WORK: Duration = Duration::from_millis(SAMPLE_WORK_MS);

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
                // A sample would add much to the cost of a restart that is this short.
                if is_last && samples.is_empty() && late.is_zero() {
                    return samples;
                }
                samples.extend(
                    perjury_runtime::simulate_work(SAMPLE_WORK)
                        .or_else(time_work)
                        .map(|took| Sample {
                            ended: Instant::now(),
                            late,
                            took,
                        }),
                );
                if is_last {
                    return samples;
                }
            }
        };
        let thread = thread::try_spawn(sample_until_stopped).ok();
        LoadMonitor { stop, thread }
    }

    /// The samples, with their times since `time_zero`.
    pub fn finish(self, time_zero: Instant) -> Vec<LoadSample> {
        drop(self.stop);
        let samples = self.thread.and_then(|thread| thread.join().ok());
        let convert = |sample: Sample| LoadSample {
            at: sample.ended.saturating_duration_since(time_zero).as_nanos() as u64,
            late_ms: sample.late.as_millis() as u64,
            took_ms: sample.took.as_millis() as u64,
        };
        samples.into_iter().flatten().map(convert).collect()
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
