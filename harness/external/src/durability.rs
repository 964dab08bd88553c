//! `durability = "prefix"`: the tests in which a power failure's permitted loss can be told from a violation.

use perjury_engine::{Error, Result, UnsupportedFaults};

use perjury_nemesis::faults::failpoint::Effect;
use perjury_nemesis::faults::power_failure;
use perjury_nemesis::{DiskFault, ExternalFault, ExternalSort, Fault, FaultSort, Nemesis, Situation};
use perjury_results::{TestRecord, implied_promise};
use perjury_runner::PermittedLoss;
use perjury_workloads::Options;

use perjury_system_file::SystemFile;

const UNKNOWN_INSTANT: &str =
    "with durability = \"prefix\", only --crash-states can place a power failure at a file operation";

/// Why a workload cannot check the file's power failures, under the file's own guarantees.
pub(super) fn workload_obstacle(system_file: &SystemFile, workload: &str) -> Option<String> {
    let options = Options {
        promise: system_file
            .promise
            .unwrap_or_else(|| implied_promise(system_file.isolation)),
        isolation: system_file.isolation.unwrap_or_default(),
        ..Options::default()
    };
    obstacle(system_file, workload, &options)
}

fn test_obstacle(system_file: &SystemFile, record: &TestRecord) -> Option<String> {
    let options = Options {
        promise: record.external_promise().unwrap_or_default(),
        isolation: record.isolation_level().unwrap_or_default(),
        values: record.values.map(|_| u32::MAX),
        ..Options::default()
    };
    obstacle(system_file, &record.workload, &options)
}

fn obstacle(system_file: &SystemFile, workload: &str, options: &Options) -> Option<String> {
    let has_own_checker = system_file.workloads.iter().any(|table| table.name == workload);
    let detects_holes = || perjury_workloads::build(workload, options).is_ok_and(|one| one.detects_holes());
    (system_file.has_prefix_durability && (has_own_checker || !detects_holes())).then(|| {
        format!(
            "this test of the workload {workload} cannot check durability = \"prefix\"\nhint: use set or txn-append; if reads are never stale, also append, txn-register, register, cas or delete; all without --values and `check`"
        )
    })
}

/// The requested faults that a test cannot check, each with the reason.
pub(super) fn unsupported_faults(
    system_file: &SystemFile,
    record: &TestRecord,
    nemesis: &Nemesis,
) -> UnsupportedFaults {
    let with_reason = |sort| Some((sort, fault_obstacle(system_file, record, sort)?));
    nemesis.parts().into_iter().filter_map(with_reason).collect()
}

fn fault_obstacle(system_file: &SystemFile, record: &TestRecord, sort: FaultSort) -> Option<String> {
    if system_file.losses.includes_kills && !power_failure::ALL.contains(&sort) {
        return kill_obstacle(system_file, record, sort);
    }
    if !system_file.has_prefix_durability || !power_failure::ALL.contains(&sort) {
        return None;
    }
    // A node restarts within that fault, so the history does not show which writes came before the failure.
    test_obstacle(system_file, record).or_else(|| sort.failpoint().map(|_| UNKNOWN_INSTANT.to_owned()))
}

/// The sort of a fault, if some tests cannot have it.
pub(crate) fn restricted_sort(fault: &Fault) -> Option<FaultSort> {
    match *fault {
        Fault::Kill { .. } => Some(FaultSort::Kill),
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
            ExternalFault::GracefulRestart(_) => ExternalSort::GracefulRestart(()),
            _ => return None,
        })),
        _ => None,
    }
}

/// Why a kind of fault cannot be checked if kills may lose writes.
fn kill_obstacle(system_file: &SystemFile, record: &TestRecord, sort: FaultSort) -> Option<String> {
    let may_end_process = match sort {
        FaultSort::Kill if record.nodes == 1 => return test_obstacle(system_file, record),
        FaultSort::External(ExternalSort::LoseResponses(())) => false,
        FaultSort::External(ExternalSort::Failpoint(effect)) => {
            !matches!(effect, Effect::Hold | Effect::FileDelay)
        }
        FaultSort::External(ExternalSort::Defined(name)) => system_file
            .faults
            .iter()
            .any(|own| own.name == name && (own.stopped || own.crashes)),
        FaultSort::Kill
        | FaultSort::DiskFull
        | FaultSort::DiskFlippedBit
        | FaultSort::Membership
        | FaultSort::External(_) => true,
        _ => false,
    };
    may_end_process.then(|| "with kill_loses_writes, only a power failure, a crash state or the kill of a single node can end a process".to_owned())
}

pub(super) fn permitted_loss(system_file: &SystemFile) -> PermittedLoss {
    let losses = system_file.losses;
    PermittedLoss {
        max_ms: losses.max.map(|max| max.as_millis() as u64),
        includes_kills: losses.includes_kills,
        includes_survivors: losses.includes_kills && (losses.keeps_page_cache || system_file.shared_disk),
    }
}

/// Rejects a test with a power failure that cannot be checked.
pub(super) fn validate(system_file: &SystemFile, record: &TestRecord) -> Result<()> {
    let problem = |fault: &Fault| {
        let resolved = Situation::external(record.nodes).resolve(fault);
        if fault
            .failpoint()
            .is_some_and(|one| one.effect == Effect::FilePowerFailure)
        {
            Some(UNKNOWN_INSTANT.to_owned())
        } else if !resolved.properties().cuts_power() {
            fault_obstacle(system_file, record, restricted_sort(fault)?)
        } else if resolved.nodes()?.len() < usize::from(record.nodes) {
            Some("with durability = \"prefix\", its target must list all nodes".to_owned())
        } else {
            test_obstacle(system_file, record)
        }
    };
    let mut faults = record.plan.faults().filter(|_| system_file.has_prefix_durability);
    let in_plan = faults.find_map(|(id, fault)| Some(format!("fault {id} of the plan: {}", problem(fault)?)));
    let problem = in_plan.or_else(|| record.crash_states_ms.and(test_obstacle(system_file, record)));
    problem.map_or(Ok(()), |problem| Err(Error::Usage(problem)))
}
