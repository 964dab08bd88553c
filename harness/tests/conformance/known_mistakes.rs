//! Wrong verdicts that Perjury is known to give. A campaign tolerates them only at about their measured rate, so that they hide
//! no new one. Delete a row together with its fix.

use crate::outcome::Mistake;

/// The number of seeds in `.ci/long simulated`.
const MEASURED_SEEDS: f64 = 44_000.0;

#[derive(Debug)]
pub struct KnownMistake {
    pub cause: &'static str,
    mistake: Mistake,
    /// Regular expressions: one that the case's description matches, one that it does not, and one for Perjury's output.
    case: &'static str,
    unless: Option<&'static str>,
    output: &'static str,
    /// How many cases of the long campaign have it.
    measured: u32,
}

static KNOWN_MISTAKES: &[KnownMistake] = &[
    KnownMistake {
        cause: "an undeclared rejection counts as an empty read, unless an update with that response is shown to have failed",
        mistake: Mistake::FalsePositive,
        case: "UndeclaredRejections",
        unless: None,
        output: r#"The response to .*"success":false"#,
        measured: 30,
    },
    KnownMistake {
        cause: "an expired login excuses no failure to recover if an attempt got no response, or if it expired with a 400 and without a restart",
        mistake: Mistake::FalsePositive,
        case: "SessionsInMemory|TokensExpire",
        unless: Some("RenewsLogin"),
        output: "(?s)INVALID +(The cluster|[0-9]+ final read).*unknown session",
        measured: 40,
    },
    KnownMistake {
        cause: "a node may stop serving the updates of a model or of `unique-ids`, since those are not compared at each node",
        mistake: Mistake::MissedViolation,
        case: "(Guests|Inventory|UniqueIds) .*StopsServing.*is_everywhere: false",
        unless: None,
        output: "",
        measured: 30,
    },
    KnownMistake {
        cause: "one function of a lock may stop succeeding, if the other one does or the locks stay held",
        mistake: Mistake::MissedViolation,
        case: "Lock .*StopsServing",
        unless: None,
        output: "",
        measured: 10,
    },
    KnownMistake {
        cause: "small fencing tokens in bare bodies can count as codes, so a repeated one is excused as an unusual response",
        mistake: Mistake::ExcusedViolation,
        case: "Lock .*bug (Duplicate|TwoLockHolders)",
        unless: None,
        output: "what an unusual response means",
        measured: 10,
    },
    KnownMistake {
        cause: "large values sometimes excuse writes that stop at a restart",
        mistake: Mistake::ExcusedViolation,
        case: "NoWritesAfterRestart.*ValueSize",
        unless: None,
        output: "large values may be the cause",
        measured: 1,
    },
    KnownMistake {
        cause: "forgotten request IDs pass if the restarted node rejects updates until the main phase ends",
        mistake: Mistake::MissedViolation,
        case: "ForgetsRequestIds.*ReadOnlyAfterRestart",
        unless: None,
        output: "",
        measured: 4,
    },
    KnownMistake {
        cause: "a suggested `ok` may name the values of a term",
        mistake: Mistake::WrongHint,
        case: "^responses .*Term",
        unless: None,
        output: "",
        measured: 250,
    },
    KnownMistake {
        cause: "one node may stop serving a request that not every node had served three times without a fault",
        mistake: Mistake::MissedViolation,
        case: "StopsServing.*is_everywhere: false",
        unless: None,
        output: "",
        measured: 120,
    },
    KnownMistake {
        cause: "a rejection that only reads get counts as an empty read",
        mistake: Mistake::FalsePositive,
        case: "^responses .* of Reads",
        unless: None,
        output: "",
        measured: 30,
    },
    KnownMistake {
        cause: "a key's version can count as a code, so a loss is excused as an unusual response",
        mistake: Mistake::ExcusedViolation,
        case: "^responses .*Version",
        unless: None,
        output: "what an unusual response means",
        measured: 30,
    },
    KnownMistake {
        cause: "range deletes may stop succeeding if their connections are closed",
        mistake: Mistake::MissedViolation,
        case: "delete_range.*ClosedConnection",
        unless: None,
        output: "",
        measured: 1,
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
        let expected = f64::from(self.measured) * seeds as f64 / MEASURED_SEEDS;
        if seeds > 1 {
            // Any change of timing deals the cases anew, so this allows three standard deviations.
            (expected + 3.0 * expected.sqrt()).ceil() as usize
        } else {
            0
        }
    }
}
