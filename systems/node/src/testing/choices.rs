//! The mutant, settings and workload of a bundled system.

use std::collections::BTreeMap;

use perjury_checker::quorum::Promise;
use perjury_engine::{Error, Result};
use perjury_systems::registry;
use perjury_systems::replica::Cluster;

/// The workload of a system that lists none.
const ANY_WORKLOAD: &str = "cas";

/// The planted bug, and the settings: the bug's own, which unmask it, where the user gave no other.
pub fn resolve_mutant(
    system: &str,
    mutant: Option<&str>,
    given: &[(String, String)],
) -> Result<(Option<String>, BTreeMap<String, String>)> {
    let given: BTreeMap<String, String> = given.iter().cloned().collect();
    let Some(name) = mutant else {
        return Ok((None, given));
    };
    let name = mutant_of(system, name, |of| format!("add --system {of}"))?;
    let info = registry::find_mutant(&name).ok_or_else(|| {
        Error::Usage(format!(
            "there is no planted bug {name}; `perjury list mutants` has them"
        ))
    })?;
    let mut settings: BTreeMap<String, String> = info
        .unmasking_settings()
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    settings.extend(given);
    Ok((Some(name), settings))
}

/// The workload that is asked for, or the system's usual one that judges what it promises under these settings.
///
/// # Errors
/// If the system does not serve this workload, with those that it serves; or if the workload asks more of the system than
/// it promises.
pub fn choose_workload<'a>(
    system: &str,
    given: Option<&'a str>,
    settings: &BTreeMap<String, String>,
    expected: Option<Promise>,
) -> Result<&'a str> {
    let Some(known) = registry::find_system(system) else {
        return Ok(given.unwrap_or(ANY_WORKLOAD));
    };
    // No promise depends on the size of the cluster.
    let cluster = Cluster {
        nodes: Vec::new(),
        members: Vec::new(),
        settings: registry::settings_of(system, settings),
        mutant: None,
        traitors: BTreeMap::new(),
    };
    let promise = expected.unwrap_or_else(|| perjury_simulator::promise_for(system, &cluster));
    let judges = |name: &str| perjury_workloads::guarantees_of(name).suits_bundled(promise);
    match given {
        None => {
            let mut fit = known.workloads.iter().filter(|name| judges(name));
            Ok(fit.next().copied().unwrap_or(ANY_WORKLOAD))
        }
        // Where accounts belong to different participants, this is the bank.
        Some("bank") if known.workloads.contains(&"transfers") => Ok("transfers"),
        // An unknown workload is reported with the list of known ones.
        Some(name) if perjury_workloads::find(name).is_none() => Ok(name),
        Some(name) if !known.workloads.contains(&name) => Err(Error::Usage(format!(
            "{system} does not serve the workload {name}; it serves: {}",
            known.workloads.join(", ")
        ))),
        Some(name) if !judges(name) => Err(Error::Usage(format!(
            "with these settings {system} promises sequential consistency, but the workload {name} checks linearizability, \
             so a correct system would fail; use --workload register, which checks what is promised"
        ))),
        Some(name) => Ok(name),
    }
}

/// A mutant's whole name; the system's may be left out. `mend` says what would be right for one of another system.
pub fn mutant_of(system: &str, name: &str, mend: impl Fn(&str) -> String) -> Result<String> {
    match name.split_once('/') {
        None => Ok(format!("{system}/{name}")),
        Some((of, _)) if of == system => Ok(name.to_owned()),
        Some((of, _)) => Err(Error::Usage(format!(
            "{name} is a planted bug of {of}, not of {system}; {}",
            mend(of)
        ))),
    }
}
