//! Chooses the nodes that a system file's faults may hit, and says which faults the file rules out.

use perjury_engine::{Error, Result, TestSpec};
use perjury_nemesis::faults::custom::Defined;
use perjury_nemesis::faults::failpoint::Names;
use perjury_nemesis::faults::upgrade::{self, Upgrade};
use perjury_nemesis::file_options::{DefinedFault, FileOptions};
use perjury_nemesis::{
    Damage, ExternalFault, ExternalSort, Fault, FaultSort, Node, Plan, Target, TargetClass, kinds, stream,
};
use rand::seq::SliceRandom;

use crate::{installed, running};
use perjury_system_file::{FaultTable, MembershipTable, ProcessGroup, SystemFile};

/// What planning has to know about the file.
///
/// # Errors
/// If `--target` names a role that the file does not have, or `--failpoints` is invalid.
pub fn for_planning(system_file: &SystemFile, spec: &TestSpec, nodes: u16) -> Result<FileOptions> {
    let nodes_of = |role: &Option<String>| -> Vec<Node> {
        let group = role.as_ref().and_then(|role| system_file.group_named(role));
        group
            .map(|group| system_file.groups[group].nodes(nodes).collect())
            .unwrap_or_default()
    };
    if let Some(problem) = pattern_problem(&spec.failpoints) {
        return Err(Error::Usage(format!("--failpoints: {problem}")));
    }
    let role = nodes_of(&spec.fault_role);
    if let Some(name) = spec
        .fault_role
        .as_ref()
        .filter(|_| role.is_empty() || !system_file.has_roles)
    {
        let roles = system_file
            .groups
            .iter()
            .filter(|_| system_file.has_roles)
            .map(|group| group.name.clone());
        let known: Vec<String> = TargetClass::ALL
            .iter()
            .map(ToString::to_string)
            .chain(roles)
            .collect();
        return Err(Error::Usage(format!(
            "unknown target {name:?}; expected one of: {}",
            known.join(", ")
        )));
    }
    let (order, minority) = fixed_minority(system_file, nodes, spec.seed);
    let within = |pool: &[Node], node: &Node| pool.is_empty() || pool.contains(node);
    let defined = system_file.faults.iter().map(|fault| {
        let (mut class, mut pool) = (fault.target, nodes_of(&fault.role));
        // Such a fault usually destroys data, which no system survives on one node after another.
        if fault.stopped && class.is_none() {
            let wanted = if pool.is_empty() { role.clone() } else { pool };
            let among = |nodes: &[Node]| {
                nodes
                    .iter()
                    .copied()
                    .filter(|node| within(&wanted, node))
                    .collect::<Vec<_>>()
            };
            pool = Some(among(&minority))
                .filter(|pool| !pool.is_empty())
                .unwrap_or_else(|| among(&order)[..1].to_vec());
            class = Some(TargetClass::One);
        }
        DefinedFault {
            name: fault.name,
            stopped: fault.stopped,
            class,
            nodes: pool,
        }
    });
    let mut victims: Vec<Node> = minority
        .iter()
        .copied()
        .filter(|node| has_files(system_file, nodes, *node))
        .collect();
    if victims.iter().any(|node| role.contains(node)) {
        victims.retain(|node| role.contains(node));
    }
    let releases = |node| {
        groups_on(system_file, nodes, node)
            .map(|group| group.releases.len() as u16)
            .max()
            .unwrap_or(0)
    };
    let serves_clients =
        |node: &Node| groups_on(system_file, nodes, *node).any(|group| system_file.serves_clients(group));
    let mut callers = callers(system_file, nodes);
    // If `--target` names a store, the faults are on the links to it.
    if callers.iter().any(|node| role.contains(node)) {
        callers.clone_from(&role);
    }
    // With a leader, the plan already gives every node its turn.
    let reaches_roles = system_file.has_stores()
        && !system_file.reports_leader()
        && role.is_empty()
        && spec.fault_target.is_none();
    let has_data = |node: &Node| groups_on(system_file, nodes, *node).any(|group| group.uses("data"));
    Ok(FileOptions {
        callers,
        with_data: match role.is_empty() {
            true => (1..=nodes).map(Node).filter(has_data).collect(),
            false => Vec::new(),
        },
        roles: system_file
            .groups
            .iter()
            .filter(|_| reaches_roles)
            .map(|group| group.nodes(nodes).collect())
            .collect(),
        defined: defined.collect(),
        victims,
        // A prefix is only defined if the power fails everywhere, as it does with a shared disk.
        shared_disk: system_file.shared_disk || system_file.has_prefix_durability,
        failpoints: Names::new(&spec.failpoints),
        serving: match role.is_empty() && system_file.has_roles {
            true => (1..=nodes).map(Node).filter(serves_clients).collect(),
            false => Vec::new(),
        },
        members: system_file
            .membership
            .as_ref()
            .map(|table| nodes_of(&table.role))
            .unwrap_or_default(),
        releases: (1..=nodes)
            .map(Node)
            .map(|node| (node, releases(node)))
            .filter(|(_, count)| *count > 1)
            .collect(),
        role,
    })
}

fn callers(system_file: &SystemFile, nodes: u16) -> Vec<Node> {
    let roles = system_file
        .groups
        .iter()
        .filter(|group| system_file.is_caller(group));
    roles.flat_map(|group| group.nodes(nodes)).collect()
}

fn request_obstacle(system_file: &SystemFile, nodes: u16) -> Option<String> {
    if system_file.is_remote() {
        return Some("requests on other hosts cannot be relayed".to_owned());
    }
    let hint = "add store = \"postgres\" under [role.db], and pass {{ db.url }} to your service";
    callers(system_file, nodes)
        .is_empty()
        .then(|| format!("no role of {} uses a store\nhint: {hint}", system_file.file))
}

fn pattern_problem(patterns: &[String]) -> Option<String> {
    match patterns
        .iter()
        .find(|pattern| pattern.is_empty() || pattern.contains(char::is_control))
    {
        Some(pattern) => Some(format!("{pattern:?} is empty or has a control character")),
        None => regex::RegexSet::new(patterns)
            .err()
            .map(|error| error.to_string()),
    }
}

fn groups_on(system_file: &SystemFile, nodes: u16, node: Node) -> impl Iterator<Item = &ProcessGroup> {
    system_file
        .groups
        .iter()
        .filter(move |group| group.nodes(nodes).any(|other| other == node))
}

fn has_files(system_file: &SystemFile, nodes: u16, node: Node) -> bool {
    groups_on(system_file, nodes, node).any(|group| !group.corrupt.is_empty())
}

/// All nodes in a random order, and the first of them that make up a minority of the cluster, or of each role.
fn fixed_minority(system_file: &SystemFile, nodes: u16, seed: u64) -> (Vec<Node>, Vec<Node>) {
    let mut order: Vec<Node> = (1..=nodes).map(Node).collect();
    order.shuffle(&mut stream(seed, "victims"));
    order.sort_by_key(|node| !has_files(system_file, nodes, *node));
    let sets: Vec<Vec<Node>> = match system_file.has_roles {
        true => system_file
            .groups
            .iter()
            .map(|role| role.nodes(nodes).collect())
            .collect(),
        false => vec![order.clone()],
    };
    let minority_of = |set: &Vec<Node>| {
        order
            .iter()
            .copied()
            .filter(|node| set.contains(node))
            .take(set.len().saturating_sub(1) / 2)
            .collect::<Vec<_>>()
    };
    let minority = sets.iter().flat_map(minority_of).collect();
    (order, minority)
}

/// Why the file or the size of the cluster rules out a sort of faults, if it does.
pub fn obstacle(system_file: &SystemFile, nodes: u16, sort: FaultSort) -> Option<String> {
    let file = &system_file.file;
    match sort {
        _ if system_file.is_running_service => running::obstacle(system_file, sort.kind()),
        FaultSort::External(ExternalSort::Corrupt(_)) | FaultSort::DiskFlippedBit => {
            let (_, minority) = fixed_minority(system_file, nodes, 0);
            let has_victim = minority
                .into_iter()
                .any(|node| has_files(system_file, nodes, node));
            let damage = match sort {
                FaultSort::External(ExternalSort::Corrupt(damage)) => damage,
                _ => Damage::FlipBit,
            };
            corruption_obstacle(system_file, damage).or_else(|| {
                (!has_victim).then(|| "only a minority is corrupted, which takes at least 3 nodes".to_owned())
            })
        }
        FaultSort::External(ExternalSort::Failpoint(effect)) if effect.is_at_request() => {
            request_obstacle(system_file, nodes)
        }
        FaultSort::Membership => match &system_file.membership {
            None => Some(format!("{file} has no [membership] table")),
            Some(table) => {
                let group = table.role.as_ref().and_then(|role| system_file.group_named(role));
                let members = system_file.groups[group.unwrap_or(0)].nodes(nodes).count();
                (members < 3).then(|| "a majority has to remain, which takes at least 3 nodes".to_owned())
            }
        },
        upgrade::SORT => {
            let releases = (0..system_file.groups.len()).map(|group| system_file.releases_of(group));
            let lists: Vec<Vec<String>> = releases.filter(|list| !list.is_empty()).collect();
            let Some(most) = lists.iter().map(Vec::len).max() else {
                return Some(format!(
                    "{file} has no `releases`\nhint: add under [node]: releases = [\"old/mykv\", \"new/mykv\"], and use {{{{ release }}}} in `start`"
                ));
            };
            if lists
                .iter()
                .all(|list| list.iter().all(|release| *release == list[0]))
            {
                return Some(format!(
                    "all `releases` are {:?}\nhint: if the file takes the older one from a setting, add --set for it",
                    lists[0][0]
                ));
            }
            (0..most).find_map(|release| {
                Some(
                    installed::missing_in_release(system_file, release)
                        .first()?
                        .to_string(),
                )
            })
        }
        _ => system_file.store_obstacle(sort),
    }
}

fn corruption_obstacle(system_file: &SystemFile, damage: Damage) -> Option<String> {
    if system_file.groups.iter().all(|group| group.corrupt.is_empty()) {
        return Some(format!(
            "{} does not say which files to corrupt\nhint: add under [node]: corrupt = \"wal/*\"",
            system_file.file
        ));
    }
    let mut patterns = system_file.groups.iter().flat_map(|group| &group.corrupt);
    if !patterns.any(|pattern| pattern.allows(damage)) {
        return Some(
            "every pattern in `corrupt` has a range of bytes, so no file can be truncated or deleted"
                .to_owned(),
        );
    }
    system_file
        .is_remote()
        .then(|| "files on other hosts cannot be corrupted".to_owned())
}

/// Rejects a stored run, or a plan from a file, that needs something that the system file does not have.
///
/// # Errors
/// For the first such fault.
pub fn validate_plan(system_file: &SystemFile, nodes: u16, plan: &Plan) -> Result<()> {
    system_file.cluster_size(Some(nodes)).map_err(Error::usage)?;
    plan.validate(nodes).map_err(Error::usage)?;
    let hits_all = |fault: &Fault| matches!(fault.clone().target_mut(), Some(Target::Nodes(hit)) if hit.len() == usize::from(nodes));
    let problem = |fault: &Fault| match *fault {
        _ if system_file.shared_disk && fault.uses_disk() && !hits_all(fault) => {
            Some("with `shared_disk`, its target must list all nodes".to_owned())
        }
        Fault::Leave { .. } => obstacle(system_file, nodes, FaultSort::Membership),
        Fault::External { action, .. } => match action {
            ExternalFault::Failpoint(fault) => pattern_problem(&fault.matching.to_vec())
                .or_else(|| request_obstacle(system_file, nodes).filter(|_| fault.effect.is_at_request())),
            ExternalFault::Corrupt(fault) => corruption_obstacle(system_file, fault.damage),
            ExternalFault::Upgrade(Upgrade { release }) => obstacle(system_file, nodes, upgrade::SORT)
                .or_else(|| {
                    let exists = system_file
                        .groups
                        .iter()
                        .any(|group| group.releases.len() >= usize::from(release));
                    (!exists).then(|| format!("there is no release {release}"))
                }),
            ExternalFault::Defined(Defined { name, stopped }) => {
                match system_file.faults.iter().find(|table| table.name == name) {
                    None => Some(format!("{} has no [fault.{name}]", system_file.file)),
                    Some(table) => (table.stopped != stopped)
                        .then(|| format!("\"stopped\" must be {}, as in [fault.{name}]", table.stopped)),
                }
            }
            _ => None,
        },
        _ => None,
    };
    let problem = |fault: &Fault| running::obstacle(system_file, fault.kind()).or_else(|| problem(fault));
    match plan.faults().find_map(|(id, fault)| Some((id, problem(fault)?))) {
        Some((id, problem)) => Err(Error::Usage(format!("fault {id} of the plan: {problem}"))),
        None => Ok(()),
    }
}

/// Rejects a plan with a fault whose commands run a program that is not installed.
///
/// # Errors
/// For the first such command.
pub fn validate_programs(system_file: &SystemFile, plan: &Plan) -> Result<()> {
    let kinds = plan.kinds();
    let faults = system_file
        .faults
        .iter()
        .filter(|table| kinds.contains(&&*table.name));
    let membership = system_file
        .membership
        .iter()
        .filter(|_| kinds.contains(&kinds::MEMBERSHIP));
    let mut lines = faults
        .flat_map(FaultTable::lines)
        .chain(membership.flat_map(MembershipTable::lines));
    let problem = lines.find_map(|line| installed::missing_in_script(system_file, line));
    problem.map_or(Ok(()), |problem| Err(Error::usage(problem)))
}
