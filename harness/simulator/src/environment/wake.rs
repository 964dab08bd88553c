//! Schedules the runner's wake-ups.

/// The runner's requested wake-up time, and the alarm scheduled for it.
///
/// Postponing a wake-up schedules nothing: the early alarm reschedules itself. Only one alarm is ever current, and
/// stale ones are recognized by their time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RunnerWakeup {
    wanted: Option<u64>,
    planned: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AlarmResult {
    /// The wake-up is due.
    Due,
    /// The wake-up was postponed, and needs an alarm at this time.
    Early(u64),
    /// The alarm is stale.
    Overtaken,
}

impl RunnerWakeup {
    pub(super) const NONE: RunnerWakeup = RunnerWakeup {
        wanted: None,
        planned: None,
    };

    /// Moves the wake-up to `at`. Returns the time of a new alarm, if one is needed.
    pub(super) fn request_at(&mut self, at: u64) -> Option<u64> {
        self.wanted = Some(at);
        if self.planned.is_some_and(|planned| planned <= at) {
            return None;
        }
        self.planned = Some(at);
        self.planned
    }

    pub(super) fn on_alarm(&mut self, now: u64) -> AlarmResult {
        if self.planned != Some(now) {
            return AlarmResult::Overtaken;
        }
        self.planned = None;
        match self.wanted {
            Some(at) if at > now => {
                self.planned = Some(at);
                AlarmResult::Early(at)
            }
            Some(_) => {
                self.wanted = None;
                AlarmResult::Due
            }
            None => AlarmResult::Overtaken,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn postponed_wakeup_fires_at_its_new_time() {
        let mut wake = RunnerWakeup::NONE;
        assert_eq!(wake.request_at(100), Some(100));
        assert_eq!(wake.request_at(200), None, "the alarm at 100 is reused");
        assert_eq!(wake.on_alarm(100), AlarmResult::Early(200));
        assert_eq!(wake.on_alarm(200), AlarmResult::Due);
    }

    #[test]
    fn advanced_wakeup_fires_once() {
        let mut wake = RunnerWakeup::NONE;
        assert_eq!(wake.request_at(200), Some(200));
        assert_eq!(wake.request_at(100), Some(100));
        assert_eq!(wake.on_alarm(100), AlarmResult::Due);
        assert_eq!(wake.request_at(300), Some(300));
        assert_eq!(
            wake.on_alarm(200),
            AlarmResult::Overtaken,
            "the alarm at 200 is stale"
        );
        assert_eq!(wake.on_alarm(300), AlarmResult::Due);
    }
}
