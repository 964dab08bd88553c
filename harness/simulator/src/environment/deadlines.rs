//! The deadlines of client requests.

use std::collections::VecDeque;

/// The deadlines of attempts. They share one alarm, so attempts that complete in time cost no event.
#[derive(Debug, Default)]
pub(super) struct Deadlines {
    /// Deadlines and attempt IDs, sorted by deadline.
    waits: VecDeque<(u64, u64)>,
    alarm: Option<u64>,
}

impl Deadlines {
    /// Adds a deadline. Returns the time of a new alarm, if one is needed.
    pub(super) fn wait(&mut self, at: u64, attempt: u64) -> Option<u64> {
        let index = self.waits.partition_point(|(earlier, _)| *earlier <= at);
        self.waits.insert(index, (at, attempt));
        self.alarm_for(at)
    }

    fn alarm_for(&mut self, at: u64) -> Option<u64> {
        if self.alarm.is_some_and(|planned| planned <= at) {
            return None;
        }
        self.alarm = Some(at);
        self.alarm
    }

    /// Returns the next open attempt that has timed out, or else the time of a new alarm, if one is needed.
    pub(super) fn on_alarm(&mut self, now: u64, is_open: impl Fn(u64) -> bool) -> Result<u64, Option<u64>> {
        if self.alarm.is_some_and(|planned| planned <= now) {
            self.alarm = None;
        }
        while let Some((at, attempt)) = self.waits.front().copied() {
            if is_open(attempt) {
                if at > now {
                    return Err(self.alarm_for(at));
                }
                self.waits.pop_front();
                return Ok(attempt);
            }
            self.waits.pop_front();
        }
        Err(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_open_attempts_time_out_and_share_one_alarm() {
        let mut deadlines = Deadlines::default();
        assert_eq!(deadlines.wait(100, 1), Some(100));
        assert_eq!(deadlines.wait(130, 2), None);
        assert_eq!(deadlines.wait(120, 3), None);
        assert_eq!(deadlines.wait(160, 4), None);
        let open = |attempt| attempt != 1 && attempt != 4;
        assert_eq!(deadlines.on_alarm(100, open), Err(Some(120)));
        assert_eq!(deadlines.on_alarm(130, open), Ok(3));
        assert_eq!(deadlines.on_alarm(130, open), Ok(2));
        assert_eq!(deadlines.on_alarm(130, open), Err(None));
        assert_eq!(deadlines.wait(150, 5), Some(150));
        assert_eq!(deadlines.wait(140, 6), Some(140), "the alarm at 150 is too late");
    }
}
