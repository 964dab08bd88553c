//! The workloads and faults that a test or a hunt can choose from for an external system on this machine.

use perjury_engine::{Error, Events, Expectation, Result, UnsupportedFaults};
use perjury_nemesis::{FaultSort, NamedNemesis, Nemesis};
use perjury_results::TestRecord;

use super::environment::{ExternalCluster, ExternalConfig, missing_operations};
use super::try_system::{Report, Trial};
use super::{declared, durability, feasible, workloads};
use perjury_system_file::SystemFile;

/// The operations in a driver's hello. The driver is started for that, without the cluster.
fn driver_operations(
    system_file: &SystemFile,
    nodes: u16,
    network: Option<&str>,
    events: &Events,
) -> Result<Vec<String>> {
    let logs = tempfile::Builder::new().prefix("perjury-logs-").tempdir()?;
    let config = ExternalConfig::new(system_file.clone(), nodes, logs.path().to_owned());
    let net = feasible::network_without_faults(system_file, nodes, network, events)?;
    let cluster = ExternalCluster::prepare(config, net).map_err(Error::usage)?;
    Ok(cluster.operations().to_vec())
}

/// Records the operations of the file's driver, if it has one. Some load options depend on them.
///
/// # Errors
/// If the driver does not start.
pub fn ask_driver(system_file: &mut SystemFile, nodes: u16, network: Option<&str>) -> Result<()> {
    if system_file.clients.driver.is_some() && !system_file.clients.embedded {
        system_file.clients.driver_operations =
            driver_operations(system_file, nodes, network, &Events::default())?;
    }
    Ok(())
}

/// Tries a kind of transaction step on a cluster of its own, since a driver or a node may exit on one that it does not know.
fn supports_step(
    system_file: &SystemFile,
    nodes: u16,
    network: Option<&str>,
    workload: &str,
    step: &str,
) -> Result<bool> {
    let logs = tempfile::Builder::new().prefix("perjury-logs-").tempdir()?;
    let config = ExternalConfig {
        workload: workload.to_owned(),
        ..ExternalConfig::new(system_file.clone(), nodes, logs.path().to_owned())
    };
    let net = feasible::network_without_faults(system_file, nodes, network, &Events::default())?;
    Ok(ExternalCluster::start(config, net).is_ok_and(|cluster| {
        let mut sink = std::io::sink();
        let mut report = Report::new(&mut sink, cluster.secrets().clone());
        Trial::new(system_file, cluster, nodes, &mut report).supports_step(step)
    }))
}

/// The workloads that the file allows and that can check the expected guarantee, strictest first.
fn candidates(system_file: &SystemFile, expected: Expectation) -> Vec<&str> {
    let names = workloads::USUAL
        .into_iter()
        .filter(|name| system_file.own_workload(name).is_none())
        .chain(system_file.own_workloads());
    let is_usable = |name: &&str| {
        workloads::serves_workload(system_file, name)
            && workloads::choose_workload(system_file, Some(name), expected).is_ok()
    };
    names.filter(is_usable).collect()
}

/// The workload of a test that names none. A driver that lacks the operations of the default gets one that it supports.
///
/// # Errors
/// If no workload can run on this system.
pub fn default_workload<'a>(
    system_file: &'a SystemFile,
    nodes: u16,
    network: Option<&str>,
    expected: Expectation,
) -> Result<&'a str> {
    let default = workloads::choose_workload(system_file, None, expected)?;
    let is_implied = expected.isolation.is_some() || expected.property.is_some();
    if system_file.clients.driver.is_none()
        || system_file.clients.embedded
        || is_implied
        || system_file.model(default).is_some()
    {
        return Ok(default);
    }
    // If the driver does not start, the run reports that and keeps its log.
    let Ok(operations) = driver_operations(system_file, nodes, network, &Events::default()) else {
        return Ok(default);
    };
    let mut names = [default, "register"]
        .into_iter()
        .chain(candidates(system_file, expected));
    let supported = names.find(|name| missing_operations(&operations, system_file, name).is_empty());
    Ok(supported.unwrap_or(default))
}

/// The workloads that the system serves and that check no more than it declares.
///
/// # Errors
/// If there is none, or the driver does not start.
pub fn workloads(
    system_file: &SystemFile,
    nodes: u16,
    network: Option<&str>,
    events: &Events,
) -> Result<Vec<String>> {
    let mut names = candidates(system_file, Expectation::default());
    if system_file.clients.has_driver() {
        let operations = driver_operations(system_file, nodes, network, events)?;
        names.retain(|name| missing_operations(&operations, system_file, name).is_empty());
    }
    let most = system_file
        .hunt
        .nodes
        .last()
        .map_or(nodes, |most| nodes.max(*most));
    let promise = system_file
        .promise
        .unwrap_or_else(|| perjury_results::implied_promise(system_file.isolation));
    if let Some(why) = declared::table_obstacle(system_file, system_file.isolation, promise, most) {
        events.note(format_args!("leaving out table: {why}"));
        names.retain(|name| !system_file.is_table(name));
    }
    // `cas` also reads and writes.
    if names.contains(&"cas") {
        names.retain(|name| *name != "register");
    }
    if names.contains(&"txn-append") {
        for (step, more) in [("w", &["txn-register", "long-fork"][..]), ("add", &["bank"])] {
            let is_fair = |name: &&str| {
                workloads::choose_workload(system_file, Some(name), Expectation::default()).is_ok()
            };
            let more: Vec<&str> = more.iter().copied().filter(is_fair).collect();
            match more
                .first()
                .map(|name| supports_step(system_file, nodes, network, name, step))
                .transpose()?
            {
                Some(false) => events.note(format_args!(
                    "leaving out {}: `{step}` steps of `txn` did not work",
                    more.join(" and ")
                )),
                _ => names.extend(more),
            }
        }
    }
    let checks_durability = |name: &&str| durability::workload_obstacle(system_file, name).is_none();
    if names.iter().any(checks_durability) {
        // A hunt gives ranges only to runs without crashes then.
        names.retain(|name| {
            checks_durability(name)
                || perjury_workloads::DECLARED.contains(name) && system_file.own_workload(name).is_none()
        });
    }
    if names.is_empty() {
        return Err(Error::Usage(format!(
            "{} does not have the operations of any workload that a hunt chooses by itself\nhint: name one with --workload",
            system_file.file
        )));
    }
    Ok(names.into_iter().map(str::to_owned).collect())
}

/// The nemeses that were named, each with the reason if none of its faults can be injected.
pub fn nemeses(
    unsupported: &UnsupportedFaults,
    test: &TestRecord,
    nemesis: &Nemesis,
) -> Vec<(NamedNemesis, Option<String>)> {
    let obstacle = |part: &FaultSort| match unsupported.get(part) {
        Some(reason) => reason.lines().next().map(str::to_owned),
        None => (test.nodes < part.least_nodes() && *part != FaultSort::Membership)
            .then(|| format!("it needs at least {} nodes", part.least_nodes())),
    };
    let with_reason = |entry: &NamedNemesis| {
        let reasons: Option<Vec<String>> = entry.parts.iter().map(obstacle).collect();
        (*entry, reasons.and_then(|reasons| reasons.into_iter().next()))
    };
    nemesis.entries().iter().map(with_reason).collect()
}
