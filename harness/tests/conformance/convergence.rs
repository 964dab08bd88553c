//! Cases with eventually consistent followers that converge slowly or never.

use crate::conformance::case::{Bug, Case, Ending, Fault, Workload};
use crate::conformance::habit::Habit;

/// Replaces a case if its seed belongs to one of these. Each has two variants.
pub fn replace(case: &Case) -> Option<Case> {
    let variant = (case.seed / 50 % 2) as usize;
    let interrupt = Ending::Interrupt {
        after_ms: 5 * case.time_limit_ms,
    };
    let base = Case {
        workload: [Workload::Set, Workload::Register][variant],
        bug: None,
        fault: Fault::None,
        ending: Ending::TimeLimit,
        ..case.clone()
    };
    Some(match case.seed % 50 {
        38 => Case {
            workload: [Workload::Set, Workload::Counter][variant],
            habits: [Habit::EventualLag].into(),
            bug: Some(Bug::LossDuringCatchUp),
            ..base
        },
        39 => Case {
            habits: [Habit::EventualLag].into(),
            bug: Some(Bug::NoReplication),
            ..base
        },
        40 => Case {
            habits: [Habit::EventualLag, Habit::Resync].into(),
            ..base
        },
        48 => Case {
            workload: Workload::Set,
            habits: [Habit::EventualLag, Habit::Backlog].into(),
            ending: [interrupt, Ending::TimeLimit][variant],
            ..base
        },
        _ => return None,
    })
}
