//! Decides whether a withdrawn call may have harmed the program.
//!
//! A signal withdraws an intercepted call that the supervisor has not yet received, and the kernel does not say which call it was.
//! That is harmless for a timed wait, and for a call that restarts. But after a handler without `SA_RESTART`, a `sync` has had no
//! effect and a `syncfs` fails with EINTR, which neither does on Linux.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use nix::libc;

/// How long a program may take to repeat a call, or to exit because it failed.
const REACTION_TIME: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub struct Withdrawals {
    /// The program's running time.
    now: Duration,
    has_waited: bool,
    synced_at: Option<Duration>,
    /// When a call could last have failed with EINTR.
    exposed_at: Option<Duration>,
    /// When a probable sync was withdrawn, if none has arrived since.
    unrepeated_since: Option<Duration>,
    /// The number of probable syncs that were withdrawn.
    missed: u64,
    /// How many of them a later sync has covered.
    covered: u64,
}

impl Withdrawals {
    pub fn advance(&mut self, running_time: Duration) {
        self.now += running_time;
    }

    pub fn on_withdrawal(&mut self) {
        self.on_exposure();
        if !self.has_waited || self.is_recent(self.synced_at) {
            self.unrepeated_since.get_or_insert(self.now);
            self.missed += 1;
        }
    }

    /// Records that a signal may interrupt a call unnoticed.
    pub fn on_exposure(&mut self) {
        self.exposed_at = Some(self.now);
    }

    pub fn on_timed_wait(&mut self) {
        self.has_waited = true;
        if self.synced_at.is_none() {
            (self.unrepeated_since, self.covered) = (None, self.missed);
        }
    }

    /// Returns the argument for [`on_synced`](Self::on_synced).
    pub fn on_sync(&mut self) -> u64 {
        (self.synced_at, self.unrepeated_since) = (Some(self.now), None);
        self.missed
    }

    pub fn on_synced(&mut self, covered: u64) {
        self.covered = self.covered.max(covered);
    }

    /// Whether the program may rely on a sync that the kernel has not executed.
    pub fn is_sync_missing(&self) -> bool {
        self.covered < self.missed
    }

    /// Whether the program may still react to a withdrawal.
    pub fn is_undecided(&self) -> bool {
        self.is_recent(self.exposed_at)
    }

    /// Whether the program has not synced again after a withdrawal.
    pub fn has_given_up(&self) -> bool {
        self.unrepeated_since.is_some() && !self.is_recent(self.unrepeated_since)
    }

    /// Whether a withdrawal may have caused a process's exit.
    pub fn may_explain(&self, status: ExitStatus) -> bool {
        let is_killed = matches!(status.signal(), Some(libc::SIGKILL | libc::SIGTERM));
        !is_killed && (self.unrepeated_since.is_some() || !status.success() && self.is_undecided())
    }

    fn is_recent(&self, time: Option<Duration>) -> bool {
        time.is_some_and(|time| self.now < time + REACTION_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(events: &str) -> Withdrawals {
        let mut state = Withdrawals::default();
        for event in events.split(' ') {
            match event {
                "withdrawal" => state.on_withdrawal(),
                "wait" => state.on_timed_wait(),
                "stalled-sync" => _ = state.on_sync(),
                "sync" => {
                    let covered = state.on_sync();
                    state.on_synced(covered);
                }
                _ => state.advance(REACTION_TIME),
            }
        }
        state
    }

    #[test]
    fn a_withdrawn_sync_has_to_be_repeated() {
        for (events, has_given_up, is_missing) in [
            ("withdrawal", false, true),
            ("withdrawal later", true, true),
            ("withdrawal sync later", false, false),
            ("withdrawal stalled-sync later", false, true),
            ("withdrawal wait later", false, false),
            ("sync later wait withdrawal later", false, false),
            ("sync wait withdrawal wait later", true, true),
        ] {
            let state = after(events);
            assert_eq!(
                (state.has_given_up(), state.is_sync_missing()),
                (has_given_up, is_missing),
                "{events}"
            );
        }
    }

    #[test]
    fn a_withdrawal_explains_only_a_prompt_exit() {
        for (events, status, expected) in [
            ("sync", 1 << 8, false),
            ("withdrawal", 0, true),
            ("withdrawal", libc::SIGKILL, false),
            ("withdrawal sync", 0, false),
            ("withdrawal sync", 1 << 8, true),
            ("wait withdrawal", libc::SIGABRT, true),
            ("withdrawal sync later", 1 << 8, false),
        ] {
            assert_eq!(
                after(events).may_explain(ExitStatus::from_raw(status)),
                expected,
                "{events}"
            );
        }
    }
}
