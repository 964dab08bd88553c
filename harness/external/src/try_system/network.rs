//! The part of `perjury try` that starts the cluster again, with the addresses that it has in a test with partitions.

use std::io;

use perjury_engine::StartError;
use perjury_inject::net::NetworkKind;

use super::{Report, Trial, TrialError};
use crate::environment::{ExternalCluster, ExternalConfig};
use crate::feasible;

/// Reports whether the cluster accepts a request there. A failure is no mistake, because other faults can still be tested.
///
/// # Errors
/// If the output cannot be written.
pub fn try_partition_network(config: ExternalConfig, report: &mut Report<'_>) -> io::Result<bool> {
    let (system_file, nodes) = (config.system_file.clone(), config.nodes);
    let attempt = || {
        let (net, _) = feasible::local_network(&system_file, nodes, None, true, 0)
            .map_err(|why| StartError::new(why.to_string()))?;
        let name = net.name();
        // Such a cluster was in namespaces from the start.
        if system_file.has_fixed_addresses() {
            return Ok(name);
        }
        let mut cluster = ExternalCluster::prepare(config, net)?;
        cluster.bring_up()?;
        let mut sink = io::sink();
        let mut silent = Report::new(&mut sink, cluster.secrets().clone());
        let mut trial = Trial::new(&system_file, cluster, nodes, &mut silent);
        let problem = match trial.await_first_response() {
            Err(TrialError::Cluster(error)) => return Err(error),
            Ok(true) => match trial.cluster.leaking_connections().first() {
                Some(leak) => format!("{leak}, which bypasses the proxies"),
                None => return Ok(name),
            },
            _ if name == NetworkKind::Namespaces.name() => "no node accepts requests in network namespaces\n\
                hint: if the nodes expect to share a machine, add under [node]: localhost = true"
                .to_owned(),
            _ => format!("no node accepts requests with --network {name}"),
        };
        Err(StartError::new(problem))
    };
    match attempt() {
        Ok(name) => report
            .ok(&format!(
                "the cluster works with --network {name}, which partitions use"
            ))
            .map(|()| true),
        Err(why) => report
            .warning(&format!("a test with partitions will not start: {why}"))
            .map(|()| false),
    }
}
