//! A clock that can be skewed. Nodes read it instead of the machine's clock, which is never changed.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The skew of a clock. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClockSkew {
    /// The wall clock is ahead by this much (behind, if negative).
    pub offset_ms: i64,
    /// Both clocks run this much too fast, in parts per million.
    pub rate_ppm: i64,
    /// The wall clock alternates between correct and offset.
    pub strobe: Option<Strobe>,
}

/// A wall clock that alternates between correct and offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Strobe {
    /// How far ahead it is every other half period.
    pub offset_ms: i64,
    /// Half the period.
    pub every_ms: u64,
}

/// The slowest clock rate: 1% of real time. A stopped clock would be a pause, not drift.
const SLOWEST_PPM: i64 = -990_000;

/// A node's clock, as a function of the machine's.
#[derive(Clone, Debug)]
pub struct NodeClock {
    skews: ClockSkew,
    /// Real monotonic time when the skew last changed.
    anchor: Duration,
    /// The skewed monotonic reading at `anchor`.
    base_reading: Duration,
}

impl NodeClock {
    /// A clock that shows `start` at the real monotonic time `real`.
    pub fn new(real: Duration, start: Duration, skews: ClockSkew) -> Self {
        NodeClock {
            skews,
            anchor: real,
            base_reading: start,
        }
    }

    /// Changes the skew. The wall clock may jump, but the monotonic clock never does.
    pub fn set_fault(&mut self, real: Duration, skews: ClockSkew) {
        self.base_reading = self.monotonic(real);
        self.anchor = real;
        self.skews = skews;
    }

    /// The monotonic clock at the real monotonic time `real`.
    pub fn monotonic(&self, real: Duration) -> Duration {
        let elapsed = real.saturating_sub(self.anchor);
        if self.skews.rate_ppm == 0 {
            return self.base_reading + elapsed;
        }
        self.base_reading + elapsed.mul_f64(self.rate())
    }

    /// The wall clock, given the machine's. Drift accumulates from when the skew was set.
    pub fn wall(&self, real: Duration, machine: Duration) -> Duration {
        let drift =
            nanos(self.monotonic(real)) - nanos(self.base_reading) - nanos(real.saturating_sub(self.anchor));
        let strobe = match self.skews.strobe {
            Some(strobe) => {
                let half = u128::from(strobe.every_ms.max(1)) * 1_000_000;
                let wrong = (real.saturating_sub(self.anchor).as_nanos() / half).is_multiple_of(2);
                if wrong { strobe.offset_ms } else { 0 }
            }
            None => 0,
        };
        let offset = i128::from(self.skews.offset_ms) + i128::from(strobe);
        let shown = nanos(machine) + drift + offset * 1_000_000;
        Duration::from_nanos(shown.clamp(0, i128::from(u64::MAX)) as u64)
    }

    /// How long in real time until the monotonic clock shows `due`.
    pub fn real_time_until(&self, real: Duration, due: Duration) -> Duration {
        let left = due.saturating_sub(self.monotonic(real));
        if self.skews.rate_ppm == 0 {
            left
        } else {
            left.div_f64(self.rate())
        }
    }

    fn rate(&self) -> f64 {
        1.0 + self.skews.rate_ppm.max(SLOWEST_PPM) as f64 / 1e6
    }
}

fn nanos(duration: Duration) -> i128 {
    duration.as_nanos() as i128
}

/// Hours, minutes and seconds of the day, UTC.
pub(crate) fn time_of_day(since_epoch: Duration) -> String {
    let seconds = since_epoch.as_secs() % 86_400;
    format!(
        "{:02}:{:02}:{:02}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: fn(u64) -> Duration = Duration::from_secs;

    #[test]
    fn monotonic_clock_never_decreases_under_skew() {
        let mut clock = NodeClock::new(S(0), S(100), ClockSkew::default());
        let mut last = Duration::ZERO;
        for (second, rate_ppm) in [1_000_000, -500_000, 0, -2_000_000, 40].into_iter().enumerate() {
            clock.set_fault(
                S(second as u64),
                ClockSkew {
                    rate_ppm,
                    offset_ms: -60_000,
                    ..ClockSkew::default()
                },
            );
            for tenth in 0..10 {
                let shown = clock.monotonic(S(second as u64) + Duration::from_millis(tenth * 100));
                assert!(shown >= last, "{shown:?} after {last:?}");
                last = shown;
            }
        }
    }

    #[test]
    fn a_timer_on_a_fast_clock_goes_off_early_in_real_time() {
        let fast = NodeClock::new(
            S(0),
            S(0),
            ClockSkew {
                rate_ppm: 1_000_000,
                ..ClockSkew::default()
            },
        );
        assert_eq!(fast.real_time_until(S(0), S(10)), S(5));
        assert_eq!(fast.monotonic(S(5)), S(10));
    }

    #[test]
    fn healing_resets_the_wall_clock() {
        let mut clock = NodeClock::new(
            S(0),
            S(0),
            ClockSkew {
                rate_ppm: 500_000,
                offset_ms: 7_000,
                strobe: None,
            },
        );
        assert_eq!(clock.wall(S(10), S(1_000)), S(1_012));
        clock.set_fault(S(10), ClockSkew::default());
        assert_eq!(clock.wall(S(11), S(1_001)), S(1_001));
    }

    #[test]
    fn a_strobe_flips_with_its_half_period() {
        let strobe = Strobe {
            offset_ms: 5_000,
            every_ms: 1_000,
        };
        let clock = NodeClock::new(
            S(0),
            S(0),
            ClockSkew {
                strobe: Some(strobe),
                ..ClockSkew::default()
            },
        );
        let shown: Vec<u64> = (0..4).map(|s| clock.wall(S(s), S(100)).as_secs()).collect();
        assert_eq!(shown, [105, 100, 105, 100]);
    }
}
