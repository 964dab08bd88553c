//! Clock skew.

use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::Properties;
use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::Fault;
use super::generator::{FaultGenerator, UNEQUAL};

/// A clock fault. It affects only the node's own clock, never the machine's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClockFault {
    /// The wall clock jumps once, forwards or backwards.
    Jump {
        /// The size of the jump.
        offset_ms: i64,
    },
    /// Wall and monotonic clocks run fast or slow.
    Drift {
        /// The drift in parts per million; 1_000_000 is twice the normal speed.
        rate_ppm: i64,
    },
    /// The wall clock alternates between the correct time and an offset.
    Strobe {
        /// The offset.
        offset_ms: i64,
        /// Half the period.
        every_ms: u64,
    },
}

pub(super) const PROPERTIES: Properties = Properties {
    keeps_node_available: true,
    ..Properties::NONE
};

pub(crate) const NEMESES: &[NamedNemesis] = &[
    NamedNemesis {
        name: "clock",
        about: "skew nodes' clocks: jump, drift and strobe (never the machine's clock)",
        parts: &[
            FaultSort::ClockJump,
            FaultSort::ClockDrift,
            FaultSort::ClockStrobe,
        ],
    },
    NamedNemesis {
        name: "clock-jump",
        about: "move wall clocks forwards or backwards",
        parts: &[FaultSort::ClockJump],
    },
    NamedNemesis {
        name: "clock-drift",
        about: "run wall and monotonic clocks fast or slow, within the system's tolerance",
        parts: &[FaultSort::ClockDrift],
    },
    NamedNemesis {
        name: "clock-strobe",
        about: "switch wall clocks back and forth many times a second",
        parts: &[FaultSort::ClockStrobe],
    },
];

impl ClockFault {
    pub(crate) fn validate(self) -> Result<(), String> {
        match self {
            ClockFault::Drift { rate_ppm } if rate_ppm <= -1_000_000 => Err(format!(
                "\"rate_ppm\" is {rate_ppm}, which stops or reverses the clock; it must be greater than -1000000"
            )),
            ClockFault::Strobe { every_ms: 0, .. } => Err("\"every_ms\" must be at least 1".to_owned()),
            _ => Ok(()),
        }
    }

    pub(crate) fn describe(self, nodes: &str) -> String {
        format!("clock of {nodes}: {}", describe_clock_fault(&self))
    }
}

pub(super) fn generate(sort: FaultSort, generator: &mut FaultGenerator) -> Fault {
    Fault::Clock {
        target: generator.draw_target(UNEQUAL),
        skew: draw_clock_fault(generator, sort),
    }
}

/// Offsets range from less than a typical lease to minutes.
fn draw_clock_fault(generator: &mut FaultGenerator, sort: FaultSort) -> ClockFault {
    let sign = if generator.rng.random_bool(0.5) { 1 } else { -1 };
    match sort {
        FaultSort::ClockDrift => {
            // Mostly the largest drift that the system tolerates, where a missing margin shows.
            let share = [1, 1, 2, 10][generator.rng.random_range(0..4)];
            ClockFault::Drift {
                rate_ppm: sign * i64::from((generator.drift_limit_ppm / share).max(1)),
            }
        }
        FaultSort::ClockStrobe => ClockFault::Strobe {
            offset_ms: sign * draw_magnitude(generator, 100, 5),
            every_ms: [10, 25, 50, 100, 250][generator.rng.random_range(0..5)],
        },
        _ => ClockFault::Jump {
            offset_ms: sign * draw_magnitude(generator, 100, 10),
        },
    }
}

/// A roughly log-uniform number from `least` to `least` × 2^`doublings`.
fn draw_magnitude(generator: &mut FaultGenerator, least: i64, doublings: u32) -> i64 {
    let base = least << generator.rng.random_range(0..doublings);
    base + generator.rng.random_range(0..base)
}

fn describe_clock_fault(skew: &ClockFault) -> String {
    match skew {
        ClockFault::Jump { offset_ms } => format!("wall clock jumps by {offset_ms:+} ms"),
        ClockFault::Drift { rate_ppm } => format!("runs {:+.1} % off", *rate_ppm as f64 / 10_000.0),
        ClockFault::Strobe { offset_ms, every_ms } => {
            format!("wall clock flips between right and {offset_ms:+} ms every {every_ms} ms")
        }
    }
}
