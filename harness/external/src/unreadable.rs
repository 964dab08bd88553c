//! Responses that the system file or its driver could not interpret. The system reported no error, so they are not violations,
//! but nothing in them was checked.

use perjury_verdict::UnreadableResponses;

/// Why a response could not be interpreted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unreadable {
    pub reason: String,
    /// Whether it shows a mistake in the system file or the driver, so that even one makes the verdict unknown.
    pub is_systematic: bool,
}

impl Unreadable {
    /// Counts it. A systematic one is the better example.
    pub fn add_to(self, all: &mut UnreadableResponses) {
        if all.count == 0 || self.is_systematic && !all.is_systematic {
            (all.example, all.is_systematic) = (self.reason, self.is_systematic);
        }
        all.count += 1;
    }

    pub fn systematic(reason: String) -> Self {
        Unreadable {
            reason,
            is_systematic: true,
        }
    }
}

impl From<String> for Unreadable {
    fn from(reason: String) -> Self {
        Unreadable {
            reason,
            is_systematic: false,
        }
    }
}
