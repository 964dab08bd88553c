//! Delays, crashes and errors at failpoints.

mod site;

use std::collections::BTreeSet;
use std::time::Duration;

use perjury_inject::host::failpoints::Action;
use perjury_inject::host::supervisor::{LostWrites, Tail};
use perjury_nemesis::faults::failpoint::{During, Effect, Failpoint, Names};
use perjury_nemesis::{Node, list_nodes};
use perjury_runner::FaultEffect;
use perjury_runtime::Instant;
use perjury_runtime::thread::{self, JoinHandle};

use super::{Outcome, Procedure, Steps};
use site::{Armed, Site};

/// How long a restarted node has to reach its point, once it listens.
const REJOIN_LIMIT: Duration = Duration::from_secs(5);

/// How long a bare majority has to start, and then to elect a leader. Some nodes do not listen without their peers.
const ELECTION_LIMIT: Duration = Duration::from_secs(8);

/// How long clients use a new leader, or a node after an I/O error, at least.
const SERVICE_TIME: Duration = Duration::from_secs(1);

/// The procedure for one of a fault's nodes. In an election, that of the lagging node also handles the others.
pub(super) fn procedure(
    node: Node,
    targets: &BTreeSet<Node>,
    fault: Failpoint,
) -> Option<Box<dyn Procedure>> {
    if fault.effect.is_series() {
        return Some(Box::new(Series {
            node,
            fault,
            sweep: None,
        }));
    }
    if fault.effect.is_error() {
        return Some(Box::new(IoError {
            node,
            fault,
            effect: None,
        }));
    }
    let mut peers = Vec::new();
    if fault.during == During::Election {
        peers.extend(targets);
        peers.rotate_left(fault.seed as usize % targets.len());
        peers.pop().filter(|lagging| *lagging == node)?;
    }
    Some(Box::new(Crash {
        node,
        fault,
        peers,
        down: Vec::new(),
        effect: None,
    }))
}

fn not_reached(steps: &Steps, node: Node, fault: Failpoint) -> FaultEffect {
    let what = if !fault.at.is_empty() {
        format!("did not reach {}", fault.at.to_vec().join(" or "))
    } else if !fault.matching.is_empty() {
        format!(
            "reached no point that matches {}",
            fault.matching.to_vec().join(" or ")
        )
    } else if fault.effect.is_at_request() {
        "sent no suitable request to a store".to_owned()
    } else if fault.effect.is_at_file() {
        let folder = if steps.spans_all_nodes { "shared" } else { "data" };
        format!("reached no suitable file operation in `{{{{ {folder} }}}}`")
    } else if steps.call(|cluster| cluster.programs.failpoints.has_functions()) == Ok(false) {
        "ran no function that can be held; for an interpreter or a virtual machine, use the file faults"
            .to_owned()
    } else {
        "reached no function in time".to_owned()
    };
    FaultEffect::new(false, format!("{} {what}", steps.name(node)))
}

/// Such as `7 (4 after COMMIT)`: the number of hits, and the most frequent point.
fn count_hits(points: &[String]) -> String {
    let counts = points
        .iter()
        .map(|point| (points.iter().filter(|one| *one == point).count(), point));
    let most = counts.max().map(|(count, point)| format!(" ({count} {point})"));
    format!("{}{}", points.len(), most.unwrap_or_default())
}

struct Series {
    node: Node,
    fault: Failpoint,
    sweep: Option<JoinHandle<Result<Vec<String>, String>>>,
}

impl Procedure for Series {
    fn inject(&mut self, steps: &Steps) -> Outcome {
        let mut site = Site::new(steps, self.node, self.fault)?;
        let is_at_request = self.fault.effect.is_at_request();
        self.sweep = Some(thread::spawn(move || {
            if is_at_request {
                site.sweep_requests()
            } else {
                site.sweep()
            }
        }));
        Ok(FaultEffect::default())
    }

    fn heal(&mut self, steps: &Steps) -> Outcome {
        let joined = self
            .sweep
            .take()
            .map(|sweep| sweep.join().map_err(|_| "the fault's thread panicked"));
        let points = joined.transpose()?.transpose()?.unwrap_or_default();
        if points.is_empty() {
            return Ok(not_reached(steps, self.node, self.fault));
        }
        let evidence = match self.fault.effect.is_at_request() {
            true => format!("requests of {}: {}", self.node, count_hits(&points)),
            false => format!("holds on {}: {}", steps.name(self.node), points.len()),
        };
        Ok(FaultEffect {
            points,
            ..FaultEffect::new(true, evidence)
        })
    }
}

struct IoError {
    node: Node,
    fault: Failpoint,
    /// Set while the node may exit.
    effect: Option<FaultEffect>,
}

impl Procedure for IoError {
    fn inject(&mut self, steps: &Steps) -> Outcome {
        let name = match steps.spans_all_nodes {
            true => "a process on the shared disk".to_owned(),
            false => self.node.to_string(),
        };
        let Some(mut armed) = Site::new(steps, self.node, self.fault)?.reach()? else {
            return Ok(not_reached(steps, self.node, self.fault));
        };
        // Only now, so that an earlier crash counts.
        steps.begin_excuse(self.node)?;
        armed.on_release = if self.fault.effect == Effect::DiskFsyncError {
            Action::DropPages
        } else {
            Action::Fail
        };
        let point = armed.point.take().unwrap_or_default();
        let evidence = if point.starts_with("after write ") {
            format!(
                "{name} had a write-back error {point} (EIO from the next fsync, or from a synchronous or direct write itself)"
            )
        } else {
            format!("{name} got EIO {point}")
        };
        let effect = self.effect.insert(FaultEffect::new(true, evidence));
        effect.points.push(point);
        Ok(effect.clone())
    }

    /// Restarts the node, as an operator would. That also empties its page cache.
    fn heal(&mut self, steps: &Steps) -> Outcome {
        let Some(mut effect) = self.effect.take() else {
            return start_all(steps, &[self.node], || false)
                .map(|()| not_reached(steps, self.node, self.fault));
        };
        if let Some(how) = steps.exit_within(self.node, SERVICE_TIME)? {
            effect.evidence += &format!(", and {how}");
        }
        steps.kill(self.node)?;
        steps.end_excuse(self.node)?;
        steps.start(self.node).map(|()| effect)
    }
}

struct Crash {
    node: Node,
    fault: Failpoint,
    /// The other nodes of an election.
    peers: Vec<Node>,
    /// The nodes that it has killed.
    down: Vec<Node>,
    effect: Option<FaultEffect>,
}

impl Crash {
    fn kill(&mut self, steps: &Steps, nodes: &[Node]) -> Result<(), String> {
        self.down.extend(nodes);
        nodes.iter().try_for_each(|node| steps.kill(*node))
    }

    /// Crashes the node whose thread a trigger holds.
    fn crash(&mut self, steps: &Steps, mut armed: Armed) -> Outcome {
        let (node, hold_ms) = (self.node, self.fault.hold_ms);
        if self.fault.effect.is_at_request() {
            armed.on_release = Action::Close;
            steps.wait_until(Duration::from_millis(hold_ms), |cluster| {
                cluster.procedures.is_ending
            })?;
        } else {
            thread::sleep(Duration::from_millis(hold_ms));
        }
        let lost = match self.fault.effect {
            Effect::FilePowerFailure => Some(steps.cut_power(node, Tail::Lost)?),
            _ => None,
        };
        let took_effect = lost.as_ref().is_none_or(LostWrites::took_effect);
        let lost = lost.map_or_else(String::new, |lost| format!(": {lost}"));
        self.kill(steps, &[node])?;
        let point = armed.point.take().unwrap_or_default();
        let node = steps.name(node);
        let at = if self.fault.effect.is_at_function() {
            "at "
        } else {
            ""
        };
        let evidence = match hold_ms {
            0 => format!("killed {node} {at}{point}{lost}"),
            _ => format!("held {node} {at}{point} for {hold_ms} ms, then killed it{lost}"),
        };
        Ok(FaultEffect {
            points: vec![point],
            ..FaultEffect::new(took_effect, evidence)
        })
    }

    /// Restarts the lagging node into its failpoint. In an election, the nodes that saw it rejoin then make way for those that
    /// did not, so that only its own disk says how far it got.
    fn rejoin(&mut self, steps: &Steps) -> Outcome {
        let (node, peers) = (self.node, self.peers.clone());
        if steps.is_ending() {
            return Ok(FaultEffect::new(
                false,
                format!("the main phase ended before {node} rejoined"),
            ));
        }
        let (absent, witnesses) = peers.split_at(peers.len() / 2);
        self.kill(steps, absent)?;
        let (mut armed, began) = (
            Site::new(steps, node, self.fault)?.arm_for_start()?,
            Instant::now(),
        );
        let gives_up =
            |since: Instant| steps.is_ending() || !peers.is_empty() && since.elapsed() > ELECTION_LIMIT;
        steps.start_until(node, || armed.fires_within(Duration::ZERO) || gives_up(began))?;
        if !armed.fires_within(REJOIN_LIMIT) {
            let at = Names::new(&armed.points);
            return Ok(not_reached(steps, node, Failpoint { at, ..self.fault }));
        }
        let mut effect = self.crash(steps, armed)?;
        if !absent.is_empty() {
            // With an even number of nodes, the majority needs one of the witnesses.
            let witnesses = &witnesses[..absent.len()];
            self.kill(steps, witnesses)?;
            let (majority, began) = ([absent, &[node]].concat(), Instant::now());
            start_all(steps, &majority, || gives_up(began))?;
            let gone = witnesses.to_vec();
            steps.wait_until(ELECTION_LIMIT, move |cluster| {
                cluster.procedures.is_ending
                    || cluster
                        .known_leader()
                        .is_some_and(|leader| !gone.contains(&leader))
            })?;
            thread::sleep(SERVICE_TIME);
            let [absent, witnesses] =
                [absent, witnesses].map(|nodes| list_nodes(&nodes.iter().copied().collect()));
            effect.evidence += &format!(
                "; it was rejoining without {absent}, and then restarted with {absent} and without {witnesses}"
            );
        }
        Ok(effect)
    }
}

/// Starts nodes at once, because they may wait for each other. One that has crashed by itself stays down.
fn start_all(steps: &Steps, nodes: &[Node], gives_up: impl Fn() -> bool + Sync) -> Result<(), String> {
    let start = &|node| match steps.exit_within(node, Duration::ZERO)? {
        Some(_) => Ok(()),
        None => steps.start_until(node, &gives_up),
    };
    let nodes: BTreeSet<Node> = nodes.iter().copied().collect();
    std::thread::scope(|scope| {
        let threads: Vec<_> = nodes
            .into_iter()
            .map(|node| scope.spawn(move || start(node)))
            .collect();
        threads.into_iter().try_for_each(|thread| {
            thread
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    })
}

impl Procedure for Crash {
    fn inject(&mut self, steps: &Steps) -> Outcome {
        if self.fault.during != During::Service {
            return self.kill(steps, &[self.node]).map(|()| FaultEffect::default());
        }
        let effect = match Site::new(steps, self.node, self.fault)?.reach()? {
            Some(armed) => self.crash(steps, armed)?,
            None => not_reached(steps, self.node, self.fault),
        };
        Ok(self.effect.insert(effect).clone())
    }

    fn heal(&mut self, steps: &Steps) -> Outcome {
        if self.fault.during != During::Service && self.effect.is_none() {
            // If this fails, the next attempt to heal only restarts the nodes.
            self.effect = Some(FaultEffect::default());
            self.effect = Some(self.rejoin(steps)?);
        }
        start_all(steps, &self.down, || false)?;
        Ok(self.effect.clone().unwrap_or_default())
    }
}
