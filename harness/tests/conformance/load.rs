//! The load options: which cases have them, and for each a bug that only it exposes.

use std::path::Path;
use std::sync::LazyLock;

use libtest_mimic::Failed;
use regex::{Captures, Regex};
use serde_json::Value;

use crate::conformance::case::{Bug, Case, Ending, Fault, Workload};
use crate::conformance::folder::Mode;
use crate::conformance::habit::Habit;
use crate::conformance::outcome::{Scenario, Truth, Verdict};
use crate::conformance::speed::Speed;

/// From this seed on, and again every 50 seeds, each option has a case with its bug.
const FIRST_BUG_SEED: u64 = 41;

/// An option, with the bug that needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Load {
    /// Writes of large values are lost.
    ValueSize,
    /// A key that has left the cache is read from an old copy.
    ColdKeys,
    /// Deletes are lost.
    Deletes,
    /// A rollback leaves the writes behind.
    Aborts,
    /// A new connection inherits the snapshot of a closed one.
    Reconnects,
    /// A long transaction misses versions that were garbage-collected.
    TxnPause,
    /// The secondary index lags.
    EquivalentRequests,
}

impl Load {
    #[rustfmt::skip]
    pub const ALL: &[Self] = &[
        Self::ValueSize, Self::ColdKeys, Self::Deletes, Self::Aborts, Self::Reconnects, Self::TxnPause, Self::EquivalentRequests,
    ];

    pub fn arguments(self, case: &Case) -> &'static str {
        match self {
            // Above 4 KiB, the size excuses some failures.
            Self::ValueSize if case.bug_needs.is_some() || case.target == 2 => " --value-size 5KiB",
            Self::ValueSize => " --value-size 1KiB",
            Self::ColdKeys => " --cold-keys 8",
            Self::Deletes => " --deletes 25%",
            Self::Aborts => " --aborts 20%",
            Self::Reconnects => " --reconnects 20%",
            Self::TxnPause => " --txn-pause 100ms",
            Self::EquivalentRequests => "",
        }
    }

    pub fn applies_to(self, case: &Case) -> bool {
        use Workload::*;
        let is = |workloads: &[Workload]| workloads.contains(&case.workload);
        let has_keys = is(&[Register, Cas, Delete, Append, Set, Counter, TxnAppend]);
        match self {
            _ if case.ending == Ending::Hunt => false,
            Self::ColdKeys => has_keys,
            Self::ValueSize => is(&[Register, Cas, Delete, Append, Set, TxnAppend, Queue]),
            _ if case.uses_driver => false,
            Self::Deletes => is(&[Cas]),
            Self::Aborts | Self::TxnPause => is(&[TxnAppend]),
            Self::Reconnects => has_keys && !case.has(Habit::SequentialLag),
            Self::EquivalentRequests => has_keys && !is(&[TxnAppend]),
        }
    }

    fn bug(self) -> (Workload, Bug) {
        match self {
            Self::ValueSize => (Workload::Append, Bug::LostWrite),
            Self::Deletes => (Workload::Cas, Bug::LostWrite),
            Self::Aborts => (Workload::TxnAppend, Bug::FailedWriteApplied),
            Self::TxnPause => (Workload::TxnAppend, Bug::StaleRead),
            Self::ColdKeys | Self::Reconnects | Self::EquivalentRequests => {
                (Workload::Register, Bug::StaleRead)
            }
        }
    }
}

/// Replaces a case if its seed belongs to the bug of an option.
pub fn with_bug_of_option(case: Case) -> Case {
    let index = (case.seed % 50).checked_sub(FIRST_BUG_SEED);
    let Some(&option) = index.and_then(|index| Load::ALL.get(index as usize)) else {
        return case;
    };
    let (workload, bug) = option.bug();
    Case {
        workload,
        habits: [].into(),
        bug: Some(bug),
        bug_period: 1,
        bug_onset_ms: 0,
        bug_needs: Some(option),
        is_bug_local: false,
        outage: None,
        load: [option].into(),
        fault: Fault::None,
        speed: Speed::Instant,
        time_limit_ms: 3_000,
        uses_driver: option == Load::ValueSize && case.seed % 100 >= 50,
        ending: Ending::TimeLimit,
        ..case
    }
}

/// The store is the same with and without the option. In the second round, a driver gets the large values.
pub fn each_option_detects_its_bug() -> Result<(), Failed> {
    let seeds = (FIRST_BUG_SEED..)
        .take(Load::ALL.len())
        .chain([FIRST_BUG_SEED + 50]);
    for case in seeds.map(Case::generate) {
        let control = Case {
            load: [].into(),
            ..case.clone()
        };
        for (case, expected) in [
            (case, (Truth::Violated, Verdict::Invalid)),
            (control, (Truth::Legal, Verdict::Valid)),
        ] {
            let outcome = case.run(Mode::Simulated)?;
            assert_eq!((outcome.truth, outcome.verdict), expected, "{case}");
        }
    }
    Ok(())
}

/// Moves the padded values of a request into files, so that the state machine and its witnesses have the history's integers.
pub fn store_values(text: &str, folder: &Path) -> String {
    static PADDED: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#""?(([0-9]+)_[a-z]*)"?"#).expect("a valid pattern"));
    let store = |found: &Captures<'_>| {
        let file = tempfile::NamedTempFile::new_in(folder).expect("the folder is writable");
        std::fs::write(&file, &found[1]).expect("the file is writable");
        file.persist(folder.join(&found[2]))
            .expect("the folder is writable");
        found[2].to_owned()
    };
    PADDED.replace_all(text, store).into_owned()
}

/// Puts the stored values back into a result.
pub fn restore_values(result: Value, folder: &Path) -> Value {
    match result {
        Value::Array(elements) => elements
            .into_iter()
            .map(|element| restore_values(element, folder))
            .collect(),
        Value::Number(_) => {
            std::fs::read_to_string(folder.join(result.to_string())).map_or(result, Value::from)
        }
        other => other,
    }
}
