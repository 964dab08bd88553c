//! Wrong verdicts that Perjury is known to give. A campaign tolerates them only at about their measured rate, so that they hide
//! no new one. Delete a row together with its fix.

use crate::outcome::Mistake;

#[derive(Debug)]
pub struct KnownMistake {
    pub cause: &'static str,
    mistake: Mistake,
    /// Regular expressions for the case's description and for Perjury's output.
    case: &'static str,
    output: &'static str,
    /// How many of 10,000 cases may have it.
    tolerated: usize,
}

pub static KNOWN_MISTAKES: [KnownMistake; 3] = [
    KnownMistake {
        cause: "an undeclared rejection counts as an empty read, unless an update with that response is shown to have failed",
        mistake: Mistake::FalsePositive,
        case: "UndeclaredRejections",
        output: r#"The response to .*"success":false"#,
        tolerated: 30,
    },
    KnownMistake {
        cause: "an expired login does not excuse the final reads if one of their attempts got no response",
        mistake: Mistake::FalsePositive,
        case: "SessionsInMemory|TokensExpire",
        output: "(?s)INVALID +[0-9]+ final reads? did not succeed.*may no longer accept",
        tolerated: 15,
    },
    KnownMistake {
        cause: "a short run can be valid although one function has stopped succeeding",
        mistake: Mistake::MissedViolation,
        case: "StopsServing",
        output: "VALID",
        tolerated: 5,
    },
];

impl KnownMistake {
    pub fn find(mistake: Mistake, case: &str, output: &str) -> Option<&'static Self> {
        let matches = |pattern, text| {
            regex::Regex::new(pattern)
                .expect("a valid pattern")
                .is_match(text)
        };
        let mut all = KNOWN_MISTAKES.iter();
        all.find(|known| {
            known.mistake == mistake && matches(known.case, case) && matches(known.output, output)
        })
    }

    /// How many cases of a campaign may have it.
    pub fn limit(&self, cases: usize) -> usize {
        (self.tolerated * cases).div_ceil(10_000)
    }
}
