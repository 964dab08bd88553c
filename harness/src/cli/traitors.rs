//! The traitors of a test: those that `--traitor` names, or as many as the system tolerates, drawn from the seed.

use std::collections::BTreeMap;

use perjury_nemesis::{Nemesis, Node};
use perjury_simulator::draw_traitors;
use perjury_systems::registry;
use perjury_systems::traitor::Lie;

use super::CommandError;
use super::args::{TestArgs, TraitorArg};

/// Chooses the traitors and their strategies. More than the system tolerates need `--unsafe`.
pub fn choose(
    args: &TestArgs,
    nodes: u16,
    nemesis: &Nemesis,
    seed: u64,
) -> Result<BTreeMap<Node, String>, CommandError> {
    let refuse = |problem: String| Err(CommandError::Usage(problem));
    if !nemesis.has_traitors() {
        return match args.traitors[..] {
            [] => Ok(BTreeMap::new()),
            _ => refuse("--traitor needs `traitors` in --nemesis".to_owned()),
        };
    }
    let name = args.maelstrom.as_ref().unwrap_or(&args.system);
    let Some(system) = registry::find_system(name).filter(|_| args.maelstrom.is_none()) else {
        return refuse(format!(
            "only nodes of bundled systems can be made to lie, not those of {name}"
        ));
    };
    let tolerated = (system.max_traitors)(nodes);
    let strategies = draw_traitors(nodes, nodes, seed);
    let mut traitors = BTreeMap::new();
    for TraitorArg { node, lie } in &args.traitors {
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
            // A control has to lie: silence is no worse than a crash.
            traitors.values_mut().for_each(|lie| *lie = Lie::Mixed);
        }
    }
    let count = traitors.len() as u16;
    if count > tolerated && !args.unsafe_ {
        let remedy = match system.nodes_for_traitors(count) {
            Some(needed) => format!("that takes {needed} nodes"),
            None => "pbft, om and sm tolerate traitors".to_owned(),
        };
        let lie = if count == 1 { "lies" } else { "lie" };
        return refuse(format!(
            "{name} with {nodes} nodes promises nothing if {count} of them {lie}: {remedy}; --unsafe runs the test all the same"
        ));
    }
    Ok(traitors
        .into_iter()
        .map(|(node, lie)| (Node(node.0), lie.to_string()))
        .collect())
}
