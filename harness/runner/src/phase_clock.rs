//! The time of the current phase, and the runner's wake-ups.

use crate::options::MS;
use crate::step::Action;

/// A wake-up that is this late extends the current deadline.
const STALL_NS: u64 = 500 * MS;

#[derive(Debug, Default)]
pub(crate) struct PhaseClock {
    /// When the current phase began, or the current step of a resumed run.
    pub(crate) began_ns: u64,
    /// The time in this phase for which the control node did not run.
    pub(crate) stalled_ns: u64,
    wake_ns: Option<u64>,
}

impl PhaseClock {
    pub(crate) fn restart(&mut self, now_ns: u64) {
        (self.began_ns, self.stalled_ns) = (now_ns, 0);
    }

    /// Records and returns the time for which the control node did not run between two inputs.
    pub(crate) fn note_stall(&mut self, previous_ns: u64, now_ns: u64) -> u64 {
        let late_ns = self
            .wake_ns
            .map(|due_ns| now_ns.saturating_sub(due_ns.max(previous_ns)));
        let stall_ns = late_ns.filter(|late_ns| *late_ns >= STALL_NS).unwrap_or(0);
        self.stalled_ns += stall_ns;
        stall_ns
    }

    /// The request for a wake-up, unless it has been made already.
    pub(crate) fn wake_at(&mut self, at_ns: u64) -> Option<Action> {
        (at_ns != u64::MAX && self.wake_ns.replace(at_ns) != Some(at_ns)).then_some(Action::Wake(at_ns))
    }

    pub(crate) fn on_woke(&mut self) {
        self.wake_ns = None;
    }
}
