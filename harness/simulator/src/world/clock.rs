//! A node's clocks: virtual time with skew.

use std::time::Duration;

use perjury_nemesis::ClockFault;
use perjury_systems::driver::Clocks;

use super::chance::{MILLION, mul_div};

/// The wall clock at the start of a run, since the Unix epoch.
const WALL_AT_START: u64 = 1_700_000_000 * 1_000_000_000;

/// A monotonic clock and a wall clock, each with its own skew. All times are in nanoseconds.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    /// The baseline drift and the current drift, in parts per million.
    usual_ppm: i64,
    rate_ppm: i64,
    /// The time of the last rate change, and both clocks' readings at that time.
    since: u64,
    monotonic: u64,
    wall: u64,
    /// The wall clock's offset from a jump fault.
    offset_ms: i64,
    strobe: Option<(i64, u64)>,
}

impl Clock {
    /// A clock whose rate is off by `usual_ppm`, and whose wall clock is ahead by `ahead_ms`.
    pub(crate) fn new(usual_ppm: i64, ahead_ms: i64) -> Self {
        Clock {
            usual_ppm,
            rate_ppm: usual_ppm,
            since: 0,
            monotonic: 0,
            wall: WALL_AT_START.saturating_add_signed(ahead_ms * 1_000_000),
            offset_ms: 0,
            strobe: None,
        }
    }

    /// Resets the monotonic clock's origin. With `random`, it starts anywhere from a millisecond to weeks.
    pub(crate) fn restart(&mut self, now: u64, incarnation: u32, random: Option<u64>) {
        self.rebase(now);
        self.monotonic = match random {
            Some(random) => random >> (13 + random % 32),
            None => 1_000_000_000_000 * (u64::from(incarnation) + 1),
        };
    }

    pub(crate) fn set_fault(&mut self, now: u64, skew: ClockFault) {
        match skew {
            ClockFault::Jump { offset_ms } => self.offset_ms = offset_ms,
            ClockFault::Drift { rate_ppm } => {
                self.rebase(now);
                // The clock must keep advancing.
                self.rate_ppm = rate_ppm.max(-999_000);
            }
            ClockFault::Strobe { offset_ms, every_ms } => self.strobe = Some((offset_ms, every_ms.max(1))),
        }
    }

    /// Undoes jumps and strobes, and restores the baseline drift.
    pub(crate) fn clear_fault(&mut self, now: u64) {
        self.rebase(now);
        self.rate_ppm = self.usual_ppm;
        self.offset_ms = 0;
        self.strobe = None;
    }

    /// The readings of both clocks.
    pub(crate) fn read(&self, now: u64) -> Clocks {
        let run = self.run(now);
        let mut ahead_ms = self.offset_ms;
        if let Some((offset_ms, every_ms)) = self.strobe
            && (now / (every_ms * 1_000_000)) % 2 == 1
        {
            ahead_ms += offset_ms;
        }
        let wall = (self.wall + run).saturating_add_signed(ahead_ms.saturating_mul(1_000_000));
        (
            Duration::from_nanos(self.monotonic + run),
            Duration::from_nanos(wall),
        )
    }

    /// The earliest virtual time at which the monotonic clock reads at least `due`.
    pub(crate) fn time_showing(&self, due: Duration) -> u64 {
        let due = due.as_nanos() as u64;
        let left = due.saturating_sub(self.monotonic);
        if self.rate_ppm == 0 {
            return self.since + left;
        }
        let rate = MILLION.saturating_add_signed(self.rate_ppm);
        let took = match left.checked_mul(MILLION) {
            Some(product) => product.div_ceil(rate),
            None => (u128::from(left) * u128::from(MILLION)).div_ceil(u128::from(rate)) as u64,
        };
        self.since + took
    }

    /// How far the clocks ran since the rate last changed.
    fn run(&self, now: u64) -> u64 {
        let real = now - self.since;
        if self.rate_ppm == 0 {
            return real;
        }
        mul_div(real, MILLION.saturating_add_signed(self.rate_ppm), MILLION)
    }

    fn rebase(&mut self, now: u64) {
        let run = self.run(now);
        self.monotonic += run;
        self.wall += run;
        self.since = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn timer_expires_exactly_when_a_drifting_clock_reaches_it() {
        for ppm in [-999_000, -300_000, -1, 0, 1, 77, 250_000, 3_000_000] {
            let mut clock = Clock::new(0, 0);
            clock.set_fault(3, ClockFault::Drift { rate_ppm: ppm });
            for due in [SECOND, 123_456_789, 10 * SECOND + 7] {
                let when = clock.time_showing(Duration::from_nanos(due));
                assert!(clock.read(when).0.as_nanos() as u64 >= due, "{ppm} ppm");
                assert!((clock.read(when - 1).0.as_nanos() as u64) < due, "{ppm} ppm");
            }
        }
    }

    #[test]
    fn monotonic_clock_never_decreases_under_skew() {
        let mut clock = Clock::new(40, -5);
        let mut last = Duration::ZERO;
        let skews = [
            ClockFault::Jump { offset_ms: -60_000 },
            ClockFault::Drift { rate_ppm: -500_000 },
            ClockFault::Strobe {
                offset_ms: -200,
                every_ms: 3,
            },
            ClockFault::Drift { rate_ppm: 900_000 },
        ];
        for (step, skew) in skews.into_iter().enumerate() {
            let now = (step as u64 + 1) * SECOND;
            clock.set_fault(now, skew);
            for later in [now, now + SECOND / 2] {
                assert!(clock.read(later).0 >= last);
                last = clock.read(later).0;
            }
            clock.clear_fault(now + SECOND / 2);
        }
        let (_, before) = clock.read(9 * SECOND / 2);
        let (_, after) = clock.read(11 * SECOND / 2);
        assert_eq!(after - before, Duration::from_nanos(SECOND + 40_000));
    }
}
