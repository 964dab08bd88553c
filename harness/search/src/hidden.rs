//! Checks a stored run past its known anomalies.

use std::time::Duration;

use perjury_core::{History, Options};
use perjury_engine::checks;
use perjury_external::ExternalSystem;
use perjury_results::Evidence;
use perjury_verdict::NamedFailure;
use perjury_verdict::failure_kinds::hidden::{Hidden, check_past, masked_properties};

use crate::launcher::Launcher;

/// The time for one run.
const LIMIT: Duration = Duration::from_secs(15);

/// Ends early if the launcher is interrupted.
pub(crate) fn find(
    evidence: &Evidence,
    is_known: &dyn Fn(&NamedFailure) -> bool,
    launcher: &dyn Launcher,
) -> Hidden {
    let Some(verdict) = &evidence.verdict else {
        return Hidden::default();
    };
    let options = Options {
        budget: checks::budget_within(LIMIT),
        ..Options::default()
    };
    let (environment, test) = (ExternalSystem::default(), &evidence.test);
    let check = |history: &History| {
        let may_check = !options.budget.expired() && !launcher.is_interrupted();
        may_check.then(|| checks::check(&environment, test, history, &options).ok())?
    };
    let properties = masked_properties(verdict, is_known);
    let certain = evidence.responses.without_doubted(&evidence.history);
    check_past(
        &test.workload,
        certain.as_ref().unwrap_or(&evidence.history),
        &properties,
        &verdict.anomalies,
        &check,
    )
}
