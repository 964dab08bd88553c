//! Faults that take several steps. Each runs on a thread of its own, as straight-line code that asks the event loop to do each
//! step. When the cluster is gone, every step fails, and so the thread ends.

mod data_checks;
mod defined;
mod disk;
mod failpoint;
mod lost_response;
mod membership;
mod power_failure;
mod shutdown;
mod steps;
mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use perjury_nemesis::{DiskFault, ExternalFault, Node, ResolvedFault};
use perjury_runner::{FaultEffect, Input};
use perjury_runtime::mpsc::{self, Sender};
use perjury_runtime::thread;

use super::ExternalCluster;
pub(super) use data_checks::RunningChecks;
use power_failure::CutPower;
use steps::Steps;

type Outcome = Result<FaultEffect, String>;

/// A fault of one node.
trait Procedure: Send {
    fn inject(&mut self, steps: &Steps) -> Outcome;

    /// It is also called after `inject` has failed, and again if it fails itself.
    fn heal(&mut self, steps: &Steps) -> Outcome;
}

/// Each step of a procedure runs on a new thread.
type SharedProcedure = Arc<Mutex<Box<dyn Procedure>>>;

/// The procedures that are under way.
#[derive(Debug, Default)]
pub(super) struct Procedures {
    active: BTreeMap<u32, Active>,
    /// Whether the user has pressed Ctrl-C.
    pub is_interrupted: bool,
    /// Whether the main phase is over.
    pub is_ending: bool,
    /// The node whose removal or addition is not confirmed yet.
    changing: Option<Node>,
    /// The nodes that are not members.
    removed: BTreeSet<Node>,
    /// The node that is being upgraded.
    upgrading: Option<Node>,
}

#[derive(Debug)]
struct Active {
    heal: Sender<()>,
    is_healing: bool,
    /// Whether requests to other nodes may fail because of it.
    is_disruptive: bool,
    /// Whether it heals by restarting nodes, without waiting for other faults.
    restarts: bool,
}

impl Procedures {
    /// Signals a procedure to heal. Returns false if no procedure has this id.
    pub fn request_heal(&mut self, id: u32) -> bool {
        self.active.get_mut(&id).is_some_and(|active| {
            active.is_healing = true;
            active.heal.send(()).is_ok()
        })
    }
}

impl ExternalCluster {
    /// Starts the procedure of a fault, and returns whether it has one.
    pub(super) fn start_procedure(&mut self, id: u32, fault: &ResolvedFault) -> bool {
        let build = |node: Node| -> Option<Box<dyn Procedure>> {
            Some(match *fault {
                ResolvedFault::Leave { .. } => Box::new(membership::Removal::new(
                    node,
                    self.system_file.membership.clone()?,
                )),
                ResolvedFault::Disk {
                    defect: DiskFault::Full,
                    ..
                } => Box::new(disk::FullDisk::new(node)),
                ResolvedFault::External { action, ref nodes } => match action {
                    ExternalFault::Failpoint(fault) => failpoint::procedure(node, nodes, fault)?,
                    ExternalFault::LoseEntries(_) => Box::new(CutPower::losing_entries(node)),
                    ExternalFault::PowerFailure(fault) => Box::new(CutPower::new(node, fault)),
                    ExternalFault::GracefulRestart(_) => Box::new(shutdown::GracefulRestart::new(node)),
                    ExternalFault::Defined(fault) => {
                        let table = self
                            .system_file
                            .faults
                            .iter()
                            .find(|table| table.name == fault.name)?;
                        Box::new(defined::Defined::new(node, table.clone()))
                    }
                    ExternalFault::Corrupt(fault) => {
                        Box::new(disk::Corrupt::new(node, fault.damage, fault.seed))
                    }
                    ExternalFault::LoseResponses(fault) => Box::new(lost_response::LoseResponses {
                        node,
                        percent: fault.percent,
                    }),
                    ExternalFault::Upgrade(fault) => Box::new(upgrade::Upgrade::new(node, fault.release)),
                },
                _ => return None,
            })
        };
        let nodes = fault.nodes().into_iter().flatten();
        let is_shared = self.hits_shared_disk(fault);
        let procedures: Vec<_> = nodes
            .filter_map(|node| Some(Arc::new(Mutex::new(build(*node)?))))
            .take(if is_shared { 1 } else { usize::MAX })
            .collect();
        if procedures.is_empty() {
            return false;
        }
        let (heal, heal_requests) = mpsc::channel();
        let is_disruptive = !matches!(fault, ResolvedFault::Leave { .. });
        self.procedures.active.insert(
            id,
            Active {
                heal,
                is_healing: false,
                is_disruptive,
                restarts: matches!(
                    fault,
                    ResolvedFault::External {
                        action: ExternalFault::Failpoint(_)
                            | ExternalFault::LoseEntries(_)
                            | ExternalFault::PowerFailure(_)
                            | ExternalFault::GracefulRestart(_),
                        ..
                    }
                ),
            },
        );
        let mut steps = Steps::new(id, self.event_sender.clone(), Arc::clone(&self.system_file));
        steps.spans_all_nodes = is_shared;
        thread::spawn(move || run(id, procedures, &steps, &heal_requests));
        true
    }

    /// Redacts the texts of a procedure's outcome, which quote commands and responses.
    fn redact_outcome(&self, outcome: Outcome) -> Outcome {
        let effect = outcome.map_err(|why| self.secrets.redact(&why))?;
        Ok(FaultEffect {
            evidence: self.secrets.redact(&effect.evidence),
            ..effect
        })
    }
}

/// Injects a fault into all its nodes, and heals it when that is asked for.
fn run(
    id: u32,
    mut procedures: Vec<SharedProcedure>,
    steps: &Steps,
    heal_requests: &mpsc::Receiver<()>,
) -> Result<(), String> {
    let injected = at_once(&procedures, steps, |procedure, steps| procedure.inject(steps));
    // It has failed only if it failed everywhere.
    let result = match injected.iter().all(Result::is_err) {
        true => combine(injected),
        false => combine(
            injected
                .into_iter()
                .map(|outcome| outcome.or_else(|why| Ok(FaultEffect::new(false, why))))
                .collect(),
        ),
    };
    steps.call(move |cluster| {
        let result = cluster.redact_outcome(result);
        cluster.faults.done.push(Input::Injected { id, result });
    })?;
    while !procedures.is_empty() && heal_requests.recv().is_ok() {
        let healed = at_once(&procedures, steps, |procedure, steps| procedure.heal(steps));
        let mut outcomes = healed.iter();
        procedures.retain(|_| outcomes.next().is_some_and(Result::is_err));
        steps.call(move |cluster| {
            let result = cluster.redact_outcome(combine(healed));
            if result.is_ok() {
                cluster.procedures.active.remove(&id);
            }
            cluster.faults.done.push(Input::Healed { id, result });
        })?;
    }
    Ok(())
}

fn at_once(
    procedures: &[SharedProcedure],
    steps: &Steps,
    step: fn(&mut dyn Procedure, &Steps) -> Outcome,
) -> Vec<Outcome> {
    let start = |procedure: &SharedProcedure| {
        let (procedure, steps) = (Arc::clone(procedure), steps.clone());
        // One that has panicked is still healed.
        thread::spawn(move || {
            step(
                &mut **procedure.lock().unwrap_or_else(PoisonError::into_inner),
                &steps,
            )
        })
    };
    let threads = Vec::from_iter(procedures.iter().map(start));
    threads
        .into_iter()
        .map(|thread| {
            thread
                .join()
                .unwrap_or_else(|_| Err("the fault's thread panicked".to_owned()))
        })
        .collect()
}

fn combine(outcomes: Vec<Outcome>) -> Outcome {
    let effects: Vec<FaultEffect> = outcomes.into_iter().collect::<Result<_, _>>()?;
    let evidence: Vec<&str> = effects
        .iter()
        .map(|effect| effect.evidence.as_str())
        .filter(|text| !text.is_empty())
        .collect();
    let mut seen = BTreeSet::new();
    let points = effects
        .iter()
        .flat_map(|effect| &effect.points)
        .filter(|point| seen.insert(*point));
    Ok(FaultEffect {
        points: points.cloned().collect(),
        ..FaultEffect::new(
            effects.iter().any(|effect| effect.took_effect),
            evidence.join("; "),
        )
    })
}
