//! Groups failed runs. Two runs are in one group if they have the same kind of failure and shrink to the same kinds of faults.

use perjury_nemesis::StepKind;
use perjury_systems::replica::ConfigError;

use crate::hunt::FailedRun;
use crate::script::ScriptedFaultKind;
use crate::setup::Setup;
use crate::shrink::{ShrinkBudget, shrink};

/// Failed runs of one kind.
#[derive(Clone, Debug, PartialEq)]
pub struct FailureGroup {
    /// The first of them.
    pub found: FailedRun,
    /// The kinds of faults that remain after shrinking, in order.
    pub shape: Vec<String>,
    /// The number of examined runs in this group.
    pub runs: u64,
}

/// Shrinks failed runs and groups those with the same result. `stop` is polled to end shrinking early.
///
/// # Errors
/// If a run cannot be repeated.
pub fn group_failures(
    found: &[FailedRun],
    invariants: bool,
    effort: ShrinkBudget,
    stop: &dyn Fn() -> bool,
) -> Result<Vec<FailureGroup>, ConfigError> {
    let mut kinds: Vec<FailureGroup> = Vec::new();
    for one in found {
        let shrunk = shrink(&one.setup, invariants, effort, stop, &mut |_, _| {})?;
        let shape = fault_kinds(shrunk.as_ref().map_or(&one.setup, |shrunk| &shrunk.setup));
        let known = kinds
            .iter_mut()
            .find(|known| known.shape == shape && known.found.failure_kind() == one.failure_kind());
        match known {
            Some(known) => known.runs += 1,
            None => kinds.push(FailureGroup {
                found: one.clone(),
                shape,
                runs: 1,
            }),
        }
    }
    Ok(kinds)
}

/// The distinct kinds of a run's faults, timed ones first.
fn fault_kinds(setup: &Setup) -> Vec<String> {
    let timed = setup.plan.steps.iter().filter_map(|step| match &step.what {
        StepKind::Inject(fault) => Some(fault.kind().to_owned()),
        StepKind::Heal => None,
    });
    let triggered = setup
        .triggers
        .iter()
        .map(|trigger| format!("{:?} at {:?}", trigger.strike, trigger.on));
    let script = setup.script.iter();
    let scripted = script
        .flat_map(|script| &script.faults)
        .filter_map(|scripted_fault| match scripted_fault.what {
            ScriptedFaultKind::Crash { .. } => Some("crash".to_owned()),
            ScriptedFaultKind::Stall { .. } => Some("stall".to_owned()),
            ScriptedFaultKind::Start => None,
        });
    let mut seen = std::collections::BTreeSet::new();
    timed
        .chain(triggered)
        .chain(scripted)
        .filter(|kind| seen.insert(kind.clone()))
        .collect()
}
