//! Stops a node with SIGTERM, for graceful restarts and upgrades.

use perjury_inject::host::supervisor::SupervisorCommand;
use perjury_nemesis::Node;
use perjury_nemesis::faults::graceful_restart::SHUTDOWN_LIMIT;
use perjury_runner::FaultEffect;
use perjury_runtime::Instant;

use super::steps::Steps;
use super::{ExternalCluster, Outcome, Procedure};

/// A node that got SIGTERM. It may exit in any way, or not at all.
pub(super) struct Shutdown {
    node: Node,
    began: Instant,
}

impl Shutdown {
    /// Signals the node's programs; `None` if one of them is down already.
    pub fn begin(cluster: &mut ExternalCluster, node: Node) -> Option<Self> {
        let programs = &mut cluster.programs;
        let indexes = programs.indexes_of_node(node);
        if !indexes.iter().all(|index| programs.is_running(*index)) {
            return None;
        }
        for index in indexes {
            programs.get_mut(index).begin_excuse();
            if programs.is_active(index) {
                programs.command_supervisor(index, SupervisorCommand::Terminate);
            }
        }
        let began = Instant::now();
        Some(Shutdown { node, began })
    }

    /// Waits for the exit and kills what is left. Returns whether the node exited in time.
    pub fn finish(self, steps: &Steps) -> Result<bool, String> {
        let indexes = steps.programs_of(self.node)?;
        let left = SHUTDOWN_LIMIT.saturating_sub(self.began.elapsed());
        let has_exited = steps.wait_until(left, move |cluster| {
            indexes.iter().all(|index| !cluster.programs.is_active(*index))
        })?;
        steps.kill(self.node)?;
        steps.end_excuse(self.node)?;
        Ok(has_exited)
    }
}

pub(super) struct GracefulRestart {
    node: Node,
    shutdown: Option<Shutdown>,
    /// Set once this procedure has stopped the node, and so has to start it.
    evidence: Option<String>,
}

impl GracefulRestart {
    pub fn new(node: Node) -> Self {
        GracefulRestart {
            node,
            shutdown: None,
            evidence: None,
        }
    }
}

impl Procedure for GracefulRestart {
    // It does not wait, so that the time of the shutdown is part of the fault.
    fn inject(&mut self, steps: &Steps) -> Outcome {
        let node = self.node;
        self.shutdown = steps.call(move |cluster| Shutdown::begin(cluster, node))?;
        Ok(match self.shutdown {
            Some(_) => FaultEffect::new(true, format!("sent SIGTERM to {node}")),
            None => FaultEffect::new(false, format!("{node} was not running")),
        })
    }

    fn heal(&mut self, steps: &Steps) -> Outcome {
        let node = self.node;
        if let Some(shutdown) = self.shutdown.take() {
            self.evidence = Some(match shutdown.finish(steps)? {
                true => format!("{node} exited after SIGTERM"),
                false => format!(
                    "{node} got SIGKILL, because it still ran {} s after SIGTERM",
                    SHUTDOWN_LIMIT.as_secs()
                ),
            });
        }
        let Some(evidence) = &self.evidence else {
            return Ok(FaultEffect::default());
        };
        steps.start(node)?;
        Ok(FaultEffect::new(true, evidence.clone()))
    }
}
