//! The faults of recordings and of restarts.

use perjury_engine::{Error, Result};
use perjury_nemesis::faults::custom::Defined;
use perjury_nemesis::{ExternalFault, Fault, FaultSort, Node, Plan, Target, TargetClass, stream};
use perjury_verdict::FaultRecord;
use perjury_workloads::{Gap, GapKind};
use rand::seq::{IndexedRandom, SliceRandom};

use super::{allows_fault, maintenance_faults};
use crate::durability::restricted_sort;
use perjury_system_file::SystemFile;

/// A restart runs at most this many maintenance faults, so that its cost does not grow with the file.
const MAX_MAINTENANCE: usize = 3;

/// Rejects the faults that a recording cannot have.
pub fn validate_sorts(system_file: &SystemFile, sorts: impl IntoIterator<Item = FaultSort>) -> Result<()> {
    let name = match sorts.into_iter().find(|sort| !allows_fault(system_file, *sort)) {
        None => return Ok(()),
        Some(FaultSort::DiskFull) => "disk-full",
        Some(FaultSort::DiskFlippedBit) => "disk-flipped-bit",
        Some(sort) => sort.kind(),
    };
    Err(Error::Usage(format!(
        "--crash-states cannot be combined with the fault {name}, after which a correct system may fail on an image\n\
         hint: use kills, pauses, power failures, network faults, or faults of the file without `undo`, `stopped` and `crashes`"
    )))
}

/// The same for a plan, which may come from a file.
pub fn validate_plan(system_file: &SystemFile, plan: &Plan) -> Result<()> {
    validate_sorts(
        system_file,
        plan.faults().filter_map(|(_, fault)| restricted_sort(fault)),
    )
}

/// A gap for each fault of the file that a recording tried, but that never succeeded.
pub fn never_injected(system_file: &SystemFile, faults: &[FaultRecord]) -> Vec<Gap> {
    let is_own = |one: &FaultRecord| system_file.faults.iter().any(|table| one.kind == *table.name);
    // Other faults, such as restarts, can make a few tries fail.
    let tolerated = if faults.iter().all(is_own) { 0 } else { 3 };
    let gaps = system_file.faults.iter().filter_map(|table| {
        // A fault is empty if it was skipped because its nodes were down.
        let mut tries = faults
            .iter()
            .filter(|one| one.kind == *table.name && !one.fault.is_empty());
        let error = tries
            .clone()
            .filter_map(|fault| fault.error.as_ref())
            .nth(tolerated)?;
        let message = format!("the fault {} never succeeded: {error}", table.name);
        tries
            .all(|fault| !fault.effect.took_effect)
            .then(|| Gap::new(GapKind::FaultNotInjected, message))
    });
    gaps.collect()
}

/// The faults of several steps that were incomplete at the crash. One may have frozen a node, and not thawed it.
pub fn unfinished(system_file: &SystemFile, faults: &[FaultRecord], crash_ns: u64) -> Vec<String> {
    let is_unfinished = |fault: &FaultRecord| {
        (fault.injected_at.is_none() || fault.error.is_some())
            && fault.healed_at.is_some_and(|at| at < crash_ns)
    };
    let tables = system_file.faults.iter().filter(|table| {
        !matches!(&*table.action, [line] if line.template.line().is_request())
            && faults
                .iter()
                .any(|fault| fault.kind == *table.name && is_unfinished(fault))
    });
    tables
        .map(|table| format!("`do` of {} was incomplete at the crash", table.name))
        .collect()
}

/// The maintenance faults of a restart.
pub fn choose_maintenance(system_file: &SystemFile, nodes: u16, seed: u64) -> Vec<Fault> {
    let (mut names, mut rng) = (
        maintenance_faults(system_file),
        stream(seed, "restart/maintenance"),
    );
    names.shuffle(&mut rng);
    names.truncate(MAX_MAINTENANCE);
    // In the order of the file, which may compact before it defragments.
    let tables = system_file
        .faults
        .iter()
        .filter(|table| names.contains(&&*table.name));
    let faults = tables.filter_map(|table| {
        let pool: Vec<Node> = match table.role.as_ref().and_then(|role| system_file.group_named(role)) {
            Some(group) => system_file.groups[group].nodes(nodes).collect(),
            None => (1..=nodes).map(Node).collect(),
        };
        let node = *pool.choose(&mut rng)?;
        let target = match table.target {
            Some(TargetClass::Leader) => Target::Leader { otherwise: node },
            Some(TargetClass::All) => Target::Nodes(pool.into_iter().collect()),
            _ => Target::Nodes([node].into()),
        };
        let action = ExternalFault::Defined(Defined {
            name: table.name,
            stopped: false,
        });
        Some(Fault::External { target, action })
    });
    faults.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_was_skipped_or_met_a_kill_has_not_failed() {
        let text = "[node]\nstart = 'x {{ http.listen }}'\n[fault.a]\ndo = 'GET /compact'";
        let file = SystemFile::parse_cluster("x.toml", "/".as_ref(), text, &Default::default()).unwrap();
        for targets in [0, 1] {
            let nodes = (1..=targets).map(perjury_nemesis::Node).collect();
            let fault = FaultRecord {
                fault: perjury_nemesis::ResolvedFault::Pause { nodes },
                error: Some("error".to_owned()),
                ..record()
            };
            let kill = FaultRecord {
                kind: "kill".to_owned(),
                ..record()
            };
            assert!(never_injected(&file, &[fault.clone(), kill]).is_empty());
            assert_eq!(never_injected(&file, &[fault]).len(), usize::from(targets));
        }
    }

    fn record() -> FaultRecord {
        FaultRecord {
            id: 1,
            kind: "a".to_owned(),
            description: String::new(),
            fault: perjury_nemesis::ResolvedFault::Pause { nodes: [].into() },
            leader: None,
            injected_at: None,
            healed_at: None,
            effect: Default::default(),
            error: None,
        }
    }

    #[test]
    fn only_a_fault_of_several_steps_that_the_crash_ended_is_unfinished() {
        for (action, injected_at, healed_at, expected) in [
            ("GET /freeze\nGET /thaw", None, 9, 1),
            ("sh backup", None, 9, 1),
            ("GET /compact", None, 9, 0),
            ("sh backup", Some(5), 9, 0),
            ("sh backup", None, 20, 0),
        ] {
            let text = format!("[node]\nstart = 'x {{{{ http.listen }}}}'\n[fault.a]\ndo = {action:?}");
            let file = SystemFile::parse_cluster("x.toml", "/".as_ref(), &text, &Default::default()).unwrap();
            let fault = FaultRecord {
                injected_at,
                healed_at: Some(healed_at),
                ..record()
            };
            assert_eq!(unfinished(&file, &[fault], 10).len(), expected, "{action}");
        }
    }
}
