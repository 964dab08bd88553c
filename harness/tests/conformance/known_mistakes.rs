//! Wrong verdicts that Perjury is known to give. A campaign tolerates them only at about their measured rate, so that they hide
//! no new one. Delete a row together with its fix.

use crate::outcome::Mistake;

/// The counts are those of `.ci/conformance simulated 100001 50000`.
const MEASURED_SEEDS: f64 = 50_000.0;

#[derive(Debug)]
pub struct KnownMistake {
    pub cause: &'static str,
    mistake: Mistake,
    /// Regular expressions: one for the case's description, and one for Perjury's output.
    case: &'static str,
    output: &'static str,
    /// How many cases of that campaign have it.
    measured: u32,
}

static KNOWN_MISTAKES: &[KnownMistake] = &[
    KnownMistake {
        cause: "an undeclared rejection counts as an empty read, unless an update with that response is shown to have failed",
        mistake: Mistake::FalsePositive,
        case: "UndeclaredRejections",
        output: r#"The response to .*"success":false"#,
        measured: 14,
    },
    KnownMistake {
        cause: "a rejection that only reads get counts as an empty read",
        mistake: Mistake::FalsePositive,
        case: "^responses .* of Reads",
        output: "",
        measured: 5,
    },
    KnownMistake {
        cause: "an undeclared error can count as a success if most updates get it",
        mistake: Mistake::FalsePositive,
        case: "^responses .*(Timeouts|LostAcknowledgements)",
        output: "",
        measured: 5,
    },
    KnownMistake {
        cause: "a probe from the start that timed out may later take a message from a queue without keys",
        mistake: Mistake::FalsePositive,
        case: "Queue .*Stalls.*IgnoresKey",
        output: "Lost messages",
        measured: 1,
    },
    KnownMistake {
        cause: "a node may stop serving the updates of a model or of `unique-ids`, since those are not compared at each node",
        mistake: Mistake::MissedViolation,
        case: "(Guests|Inventory|UniqueIds) .*StopsServing.*is_everywhere: false",
        output: "",
        measured: 13,
    },
    KnownMistake {
        cause: "one function of a lock may stop succeeding, if the other one does or the locks stay held",
        mistake: Mistake::MissedViolation,
        case: "Lock .*StopsServing",
        output: "",
        measured: 5,
    },
    KnownMistake {
        cause: "one node may stop serving a request that not every node had served three times without a fault",
        mistake: Mistake::MissedViolation,
        case: "StopsServing.*is_everywhere: false",
        output: "",
        measured: 60,
    },
    KnownMistake {
        cause: "a store may pass although most requests of one kind fail in the end",
        mistake: Mistake::MissedViolation,
        case: "StopsServing.*MostlyErrors",
        output: "",
        measured: 4,
    },
    KnownMistake {
        cause: "forgotten request IDs pass if the restarted node rejects updates until the main phase ends",
        mistake: Mistake::MissedViolation,
        case: "ForgetsRequestIds.*(ReadOnlyAfterRestart|Outage)",
        output: "",
        measured: 12,
    },
    KnownMistake {
        cause: "watches that begin to report compaction for every revision can pass",
        mistake: Mistake::MissedViolation,
        case: "bug EndlessCompaction",
        output: "",
        measured: 9,
    },
    KnownMistake {
        cause: "a duplicate from before the last restart is unknown if no request was resent after it",
        mistake: Mistake::ExcusedViolation,
        case: "bug ForgetsRequestIds",
        output: "no idempotent operation from before a restart was resent",
        measured: 4,
    },
    KnownMistake {
        cause: "large values sometimes excuse writes that stop at a restart",
        mistake: Mistake::ExcusedViolation,
        case: "NoWritesAfterRestart.*ValueSize",
        output: "large values may be the cause",
        measured: 11,
    },
    KnownMistake {
        cause: "a login that may have expired at one node excuses a failure at any node",
        mistake: Mistake::ExcusedViolation,
        case: "AfterRestart|NeverListensAgain",
        output: "may no longer accept the values of `from_setup`",
        measured: 4,
    },
    KnownMistake {
        cause: "a phantom counts as left from an earlier run if it is the queue's first message",
        mistake: Mistake::ExcusedViolation,
        case: "Queue .*bug PhantomValue",
        output: "The queue began with the message",
        measured: 6,
    },
    KnownMistake {
        cause: "a suggested `ok` may name the values of a term",
        mistake: Mistake::WrongHint,
        case: "^responses .*Term",
        output: "",
        measured: 66,
    },
    KnownMistake {
        cause: "a correct store may still not pass with the suggested `ok`",
        mistake: Mistake::WrongHint,
        case: "^responses ",
        output: "",
        measured: 33,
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
