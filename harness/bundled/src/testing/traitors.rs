//! The Byzantine nodes of a test: those that `--traitor` names, or as many as the system tolerates, chosen from the seed.

use std::collections::BTreeMap;

use perjury_engine::{Bundled, Error, Result};
use perjury_nemesis::{Nemesis, Node};
use perjury_simulator::draw_traitors;
use perjury_systems::registry;
use perjury_systems::replica::NodeId;
use perjury_systems::traitor::Lie;

/// Chooses the Byzantine nodes and their strategies. Exceeding the system's tolerance requires `--unsafe`.
pub fn choose(target: &Bundled, nodes: u16, nemesis: &Nemesis, seed: u64) -> Result<BTreeMap<Node, String>> {
    let refuse = |problem: String| Err(Error::Usage(problem));
    if !nemesis.has_traitors() {
        return match target.traitors[..] {
            [] => Ok(BTreeMap::new()),
            _ => refuse("--traitor needs `traitors` in --nemesis".to_owned()),
        };
    }
    let name = &target.system;
    let Some(system) = registry::find_system(name) else {
        return refuse(format!(
            "only bundled systems support Byzantine nodes, and {name} is external"
        ));
    };
    let tolerated = (system.max_traitors)(nodes);
    let strategies = draw_traitors(nodes, nodes, seed);
    let mut traitors = BTreeMap::new();
    for (node, strategy) in &target.traitors {
        let node = &NodeId(node.0);
        let lie = strategy
            .as_deref()
            .map(str::parse)
            .transpose()
            .map_err(Error::Usage)?;
        let Some(drawn) = strategies.get(node) else {
            return refuse(format!("--traitor {node}: the nodes are n1 to n{nodes}"));
        };
        if traitors.insert(*node, lie.unwrap_or(*drawn)).is_some() {
            return refuse(format!("--traitor names {node} twice"));
        }
    }
    if traitors.is_empty() {
        traitors = draw_traitors(tolerated.max(1), nodes, seed);
        if tolerated == 0 {
            // A run that is meant to fail needs forged messages, since a silent node is no worse than a crashed
            // one.
            traitors.values_mut().for_each(|lie| *lie = Lie::Mixed);
        }
    }
    let count = traitors.len() as u16;
    if count > tolerated && !target.exceeds_tolerance {
        let remedy = match system.nodes_for_traitors(count) {
            Some(needed) => format!("that requires {needed} nodes"),
            None => "pbft, om and sm tolerate traitors".to_owned(),
        };
        let lie = if count == 1 { "lies" } else { "lie" };
        return refuse(format!(
            "{name} with {nodes} nodes guarantees nothing if {count} of them {lie}: {remedy}\n\
             hint: --unsafe runs the test anyway"
        ));
    }
    Ok(traitors
        .into_iter()
        .map(|(node, lie)| (Node(node.0), lie.to_string()))
        .collect())
}
