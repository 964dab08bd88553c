//! The workloads and faults that a test or a hunt can choose from for an external system on this machine.

use perjury_engine::{Error, Events, Expectation, Result};
use perjury_nemesis::{Nemesis, file_options::FileOptions};

use super::environment::{ExternalCluster, ExternalConfig, missing_operations};
use super::schema::SystemFile;
use super::{feasible, workloads};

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

/// The workloads that the file allows and that can check the expected guarantee, strictest first.
fn candidates(system_file: &SystemFile, expected: Expectation) -> Vec<&str> {
    let own = system_file
        .workloads
        .iter()
        .filter(|table| !table.operations.is_empty());
    let names = workloads::USUAL
        .into_iter()
        .chain(own.map(|table| table.name.as_str()));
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
    if system_file.clients.driver.is_none() || system_file.clients.embedded || is_implied {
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
pub fn workloads(system_file: &SystemFile, nodes: u16, events: &Events) -> Result<Vec<String>> {
    let mut names = candidates(system_file, Expectation::default());
    if system_file.clients.has_driver() {
        let operations = driver_operations(system_file, nodes, None, events)?;
        names.retain(|name| missing_operations(&operations, system_file, name).is_empty());
    }
    // `cas` also reads and writes.
    if names.contains(&"cas") {
        names.retain(|name| *name != "register");
    }
    if names.is_empty() {
        return Err(Error::Usage(format!(
            "{} does not have the operations of any workload that a hunt chooses by itself\nhint: name one with --workload",
            system_file.file
        )));
    }
    Ok(names.into_iter().map(str::to_owned).collect())
}

/// Those of the named nemeses of which at least one fault can be injected.
///
/// # Errors
/// If a name is unknown, or the hosts cannot be reached.
pub fn nemeses(
    system_file: &SystemFile,
    file: &FileOptions,
    nodes: u16,
    names: &[&str],
) -> Result<Vec<String>> {
    let nemesis = Nemesis::parse(&names.join(","), Some(file)).map_err(Error::usage)?;
    let unsupported = feasible::unsupported_faults(&nemesis, None, system_file, nodes)?;
    let is_possible = |part: &perjury_nemesis::FaultSort| {
        !unsupported.contains_key(part)
            && (nodes >= part.least_nodes() || *part == perjury_nemesis::FaultSort::Membership)
    };
    let entries = nemesis.entries().iter();
    let possible = entries.filter(|entry| entry.parts.iter().any(is_possible));
    Ok(possible.map(|entry| entry.name.to_owned()).collect())
}
