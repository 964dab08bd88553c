//! The faults of recordings and of restarts.

use perjury_engine::{Error, Result};
use perjury_nemesis::faults::custom::Defined;
use perjury_nemesis::{
    DiskFault, ExternalFault, ExternalSort, Fault, FaultSort, Node, Plan, Target, TargetClass, stream,
};
use rand::seq::{IndexedRandom, SliceRandom};

use super::{allows_fault, maintenance_faults};
use crate::system_file::schema::SystemFile;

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
    let sorts = plan.faults().filter_map(|(_, fault)| match *fault {
        Fault::Clock { .. } => Some(FaultSort::ClockJump),
        Fault::Leave { .. } => Some(FaultSort::Membership),
        Fault::Disk {
            defect: DiskFault::Full,
            ..
        } => Some(FaultSort::DiskFull),
        Fault::External { action, .. } => Some(FaultSort::External(match action {
            ExternalFault::Corrupt(fault) => ExternalSort::Corrupt(fault.damage),
            ExternalFault::Upgrade(_) => ExternalSort::Upgrade(()),
            ExternalFault::Defined(fault) => ExternalSort::Defined(fault.name),
            ExternalFault::Failpoint(fault) => ExternalSort::Failpoint(fault.effect),
            _ => return None,
        })),
        _ => None,
    });
    validate_sorts(system_file, sorts)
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
