//! Wrong verdicts that Perjury is known to give. A campaign tolerates them only at about their measured rate, so that they hide
//! no new one. Delete a row together with its fix.

use crate::conformance::outcome::Mistake;

/// The counts are those of `.ci/conformance simulated 400001 50000` and `.ci/long simulated` together.
const MEASURED_SEEDS: f64 = 94_000.0;

#[derive(Debug)]
pub struct KnownMistake {
    pub cause: &'static str,
    mistake: Mistake,
    /// Regular expressions: one for the case's description, and one for Perjury's output.
    case: &'static str,
    output: &'static str,
    /// How many cases of those campaigns have it.
    measured: u32,
}

static KNOWN_MISTAKES: &[KnownMistake] = &[
    KnownMistake {
        cause: "an undeclared rejection can count as a result if most requests of its kind get it",
        mistake: Mistake::FalsePositive,
        case: "^responses .*( of Reads|Timeouts|LostAcknowledgements)",
        output: "",
        measured: 5,
    },
    KnownMistake {
        cause: "an undeclared rejection can count as a result in a run with few successful operations",
        mistake: Mistake::FalsePositive,
        case: "no bug.*UndeclaredRejections",
        output: r#"The response to .* was: 200 .*"success":false"#,
        measured: 2,
    },
    KnownMistake {
        cause: "an undeclared rejection of the last updates counts as a success, since no read follows them",
        mistake: Mistake::MissedViolation,
        case: "StopsServing.*UndeclaredRejections",
        output: "",
        measured: 14,
    },
    KnownMistake {
        cause: "one node may stop serving a request if it fails only while it leads, never served it, or its peers fail it too",
        mistake: Mistake::MissedViolation,
        case: "StopsServing.*is_everywhere: false",
        output: "",
        measured: 27,
    },
    KnownMistake {
        cause: "a store may pass although most requests of one kind fail in the end",
        mistake: Mistake::MissedViolation,
        case: "StopsServing.*MostlyErrors",
        output: "",
        measured: 8,
    },
    KnownMistake {
        cause: "the last range may be empty, so a store may reject its delete",
        mistake: Mistake::MissedViolation,
        case: "Scan .*StopsServing.*delete_range",
        output: "",
        measured: 3,
    },
    KnownMistake {
        cause: "forgotten request IDs can pass if the store rejects updates for a while",
        mistake: Mistake::MissedViolation,
        case: "ForgetsRequestIds.*(ReadOnlyAfterRestart|Outage)",
        output: "",
        measured: 13,
    },
    KnownMistake {
        cause: "watches may report compaction for every revision if no write follows the last fault",
        mistake: Mistake::MissedViolation,
        case: "bug EndlessCompaction",
        output: "",
        measured: 12,
    },
    KnownMistake {
        cause: "the results of reads within the last writes are not checked",
        mistake: Mistake::MissedViolation,
        case: "^sweep ",
        output: "",
        measured: 2,
    },
    KnownMistake {
        cause: "large values sometimes excuse writes that stop at a restart",
        mistake: Mistake::ExcusedViolation,
        case: "NoWritesAfterRestart.*ValueSize",
        output: "large values may be the cause",
        measured: 13,
    },
    KnownMistake {
        cause: "a login that may have expired at one node excuses a failure at any node",
        mistake: Mistake::ExcusedViolation,
        case: "AfterRestart|Never(Listens|Ready)Again",
        output: "renew_login",
        measured: 13,
    },
    KnownMistake {
        cause: "a phantom counts as left from an earlier run if it is the queue's first message",
        mistake: Mistake::ExcusedViolation,
        case: "Queue .*bug PhantomValue",
        output: "The queue began with the message",
        measured: 10,
    },
    KnownMistake {
        cause: "a driver that does not report its timeouts can excuse the rejection of all last writes",
        mistake: Mistake::ExcusedViolation,
        case: "by driver.*Unreported.*NoWritesAfterRestart",
        output: "the driver did not respond",
        measured: 1,
    },
    KnownMistake {
        cause: "a run may end without a resend after its last restart",
        mistake: Mistake::ExcusedViolation,
        case: "bug ForgetsRequestIds",
        output: "no idempotent operation from before a restart was resent",
        measured: 1,
    },
    KnownMistake {
        cause: "a correct store may still not pass with the suggested `ok`",
        mistake: Mistake::WrongHint,
        case: "^responses ",
        output: "",
        measured: 8,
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
