//! The store's sessions. A token is valid for one epoch, which a restart or time may end.

use std::path::Path;

use crate::case::Case;
use crate::habit::Habit;
use crate::os;
use crate::request::Request;

const RESTARTS: &str = "restarts";

/// A token lasts from one to two of these.
const EPOCH_MS: u64 = 900;

pub struct Sessions<'a> {
    pub case: &'a Case,
    pub shared: &'a Path,
}

impl Sessions<'_> {
    fn epoch(&self) -> u64 {
        match self.case.has(Habit::TokensExpire) {
            true => os::uptime().as_millis() as u64 / EPOCH_MS,
            false => 2 * self.shared.join(RESTARTS).metadata().map_or(0, |file| file.len()),
        }
    }

    pub fn on_restart(&self) -> std::io::Result<()> {
        match self.case.has(Habit::SessionsInMemory) {
            true => std::fs::write(
                self.shared.join(RESTARTS),
                ".".repeat(self.epoch() as usize / 2 + 1),
            ),
            false => Ok(()),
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
