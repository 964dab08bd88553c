//! The load of the control node's machine.

use serde::{Deserialize, Serialize};

/// The time between two samples, in milliseconds.
pub const SAMPLE_EVERY_MS: u64 = 1_000;

/// The processor time of a sample, in milliseconds. It has to span several time slices, since schedulers favour a thread that
/// just woke.
pub const SAMPLE_WORK_MS: u64 = 15;

/// The machine is overloaded if work takes this many times its processor time.
const MAX_SLOWDOWN: f64 = 3.0;

/// It is also overloaded if the control node did not run at all for this share of the time.
const MAX_STALLED_SHARE: f64 = 0.2;

/// One measurement of how much of a processor the control node gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadSample {
    /// When it ended, in nanoseconds since the start; 0 while the nodes were being started.
    pub at: u64,
    /// How much later than planned it began.
    pub late_ms: u64,
    /// How long its work took.
    pub took_ms: u64,
}

/// How the machine was overloaded from `since` on, if it was. `made_up_ns` is stalled time that does not count.
pub(crate) fn describe_overload(samples: &[LoadSample], since: u64, made_up_ns: u64) -> Option<String> {
    let samples = samples.iter().filter(|sample| sample.at >= since);
    let count = Some(samples.clone().count()).filter(|count| *count > 0)? as f64;
    let late_ms: f64 = samples.clone().map(|sample| sample.late_ms as f64).sum();
    let stalled_ms = (late_ms - made_up_ns as f64 / 1e6).max(0.0);
    let slowdown = samples.map(|sample| sample.took_ms as f64).sum::<f64>() / (SAMPLE_WORK_MS as f64 * count);
    if stalled_ms / (stalled_ms + SAMPLE_EVERY_MS as f64 * count) >= MAX_STALLED_SHARE {
        Some(format!("it did not run for {:.1} s", late_ms / 1e3))
    } else {
        (slowdown >= MAX_SLOWDOWN).then(|| format!("it got {:.0}% of a processor", 100.0 / slowdown))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overload(samples: &[(u64, u64)]) -> Option<String> {
        let samples = samples.iter().map(|&(late_ms, took_ms)| LoadSample {
            at: 0,
            late_ms,
            took_ms,
        });
        describe_overload(&Vec::from_iter(samples), 0, 0)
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
