//! Wrong verdicts that Perjury is known to give. A campaign tolerates them only at about their measured rate, so that they hide
//! no new one. Delete a row together with its fix.

use crate::outcome::Mistake;

#[derive(Debug)]
pub struct KnownMistake {
    pub cause: &'static str,
    mistake: Mistake,
    /// Regular expressions: one that the case's description matches, one that it does not, and one for Perjury's output.
    case: &'static str,
    unless: Option<&'static str>,
    output: &'static str,
    /// How many of 10,000 seeds may have it.
    tolerated: u64,
}

static KNOWN_MISTAKES: &[KnownMistake] = &[
    KnownMistake {
        cause: "an undeclared rejection counts as an empty read, unless an update with that response is shown to have failed",
        mistake: Mistake::FalsePositive,
        case: "UndeclaredRejections",
        unless: None,
        output: r#"The response to .*"success":false"#,
        tolerated: 30,
    },
    KnownMistake {
        cause: "an expired login excuses no failure to recover if an attempt got no response, or if it expired with a 400 and without a restart",
        mistake: Mistake::FalsePositive,
        case: "SessionsInMemory|TokensExpire",
        unless: Some("RenewsLogin"),
        output: "(?s)INVALID +(The cluster|[0-9]+ final read).*unknown session",
        tolerated: 40,
    },
    KnownMistake {
        cause: "a node may stop serving the updates of a model or of `unique-ids`, since those are not compared at each node",
        mistake: Mistake::MissedViolation,
        case: "(Guests|Inventory|UniqueIds) .*StopsServing.*is_everywhere: false",
        unless: None,
        output: "",
        tolerated: 30,
    },
    KnownMistake {
        cause: "one function of a lock may stop succeeding, if the other one does or the locks stay held",
        mistake: Mistake::MissedViolation,
        case: "Lock .*StopsServing",
        unless: None,
        output: "",
        tolerated: 10,
    },
    KnownMistake {
        cause: "small fencing tokens in bare bodies can count as codes, so a repeated one is excused as an unusual response",
        mistake: Mistake::ExcusedViolation,
        case: "Lock .*bug Duplicate",
        unless: None,
        output: "what an unusual response means",
        tolerated: 10,
    },
    KnownMistake {
        cause: "large values sometimes excuse writes that stop at a restart",
        mistake: Mistake::ExcusedViolation,
        case: "NoWritesAfterRestart.*ValueSize",
        unless: None,
        output: "large values may be the cause",
        tolerated: 1,
    },
    KnownMistake {
        cause: "forgotten request IDs pass if the restarted node rejects updates until the main phase ends",
        mistake: Mistake::MissedViolation,
        case: "ForgetsRequestIds.*ReadOnlyAfterRestart",
        unless: None,
        output: "",
        tolerated: 4,
    },
    KnownMistake {
        cause: "range deletes may stop succeeding if their connections are closed",
        mistake: Mistake::MissedViolation,
        case: "delete_range.*ClosedConnection",
        unless: None,
        output: "",
        tolerated: 1,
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
            known.mistake == mistake
                && matches(known.case, case)
                && known.unless.is_none_or(|pattern| !matches(pattern, case))
                && matches(known.output, output)
        })
    }

    /// How many cases of a campaign may have it. A single seed is run to look at its case, so that fails.
    pub fn limit(&self, seeds: u64) -> usize {
        if seeds > 1 {
            (self.tolerated * seeds).div_ceil(10_000) as usize
        } else {
            0
        }
    }
}
