//! The store's sessions. A token is valid for one epoch, which a restart or time may end.

use crate::conformance::case::Case;
use crate::conformance::habit::Habit;
use crate::conformance::os;
use crate::conformance::request::Request;

/// A token lasts from one to two of these.
const EPOCH_MS: u64 = 900;

pub struct Sessions<'a> {
    pub case: &'a Case,
    /// Of all nodes so far.
    pub restarts: u64,
}

impl Sessions<'_> {
    fn epoch(&self) -> u64 {
        match () {
            () if self.case.has(Habit::TokensExpire) => os::uptime().as_millis() as u64 / EPOCH_MS,
            () if self.case.has(Habit::SessionsInMemory) => 2 * self.restarts,
            () => 0,
        }
    }

    pub fn new_token(&self) -> String {
        format!("session-of-epoch-{}-x", self.epoch())
    }

    pub fn allow(&self, request: &Request, token: &str) -> bool {
        let epoch = token
            .split('-')
            .nth(3)
            .and_then(|number| number.parse::<u64>().ok());
        !self.case.has(Habit::Login)
            || self.case.has(Habit::PublicReads) && request.is_read()
            || epoch.is_some_and(|epoch| epoch + 1 >= self.epoch())
    }
}
