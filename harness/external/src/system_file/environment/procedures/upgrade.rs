//! One step of a rolling upgrade: shuts a node down, and starts its next release.

use std::time::Duration;

use perjury_inject::host::supervisor::SupervisorCommand;
use perjury_nemesis::Node;
use perjury_runner::FaultEffect;

use super::steps::Steps;
use super::{Outcome, Procedure};

/// How long a node gets to shut down before it is killed.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(10);

pub(super) struct Upgrade {
    node: Node,
    release: u16,
    /// Whether this procedure stopped the node, and has to start it.
    is_stopped: bool,
}

impl Upgrade {
    pub fn new(node: Node, release: u16) -> Self {
        Upgrade {
            node,
            release,
            is_stopped: false,
        }
    }
}

impl Procedure for Upgrade {
    fn inject(&mut self, steps: &Steps) -> Outcome {
        let (node, release_index) = (self.node, usize::from(self.release) - 1);
        steps.wait_until(Duration::MAX, move |cluster| {
            cluster.procedures.upgrading.is_none() && cluster.procedures.upgrading.replace(node).is_none()
        })?;
        let (release, running) = steps.call(move |cluster| {
            let (indexes, mut release) = (cluster.programs.indexes_of_node(node), None);
            for index in &indexes {
                release = cluster
                    .programs
                    .use_release(&cluster.system_file, *index, release_index)?
                    .or(release);
            }
            // A node that another fault has stopped gets the release when that fault restarts it.
            let running = Some(indexes)
                .filter(|indexes| indexes.iter().all(|index| cluster.programs.is_running(*index)));
            for &index in running.iter().flatten() {
                cluster.programs.get_mut(index).begin_excuse();
                if cluster.programs.is_active(index) {
                    cluster
                        .programs
                        .command_supervisor(index, SupervisorCommand::Terminate);
                }
            }
            Ok::<_, String>((release, running))
        })??;
        if let Some(indexes) = running {
            self.is_stopped = true;
            steps.wait_until(SHUTDOWN_LIMIT, move |cluster| {
                indexes.iter().all(|index| !cluster.programs.is_active(*index))
            })?;
            steps.kill(node)?;
            steps.end_excuse(node)?;
        }
        let release = release.ok_or_else(|| format!("{node} has no release {}", self.release))?;
        Ok(FaultEffect::new(true, format!("{node} now runs {release}")))
    }

    fn heal(&mut self, steps: &Steps) -> Outcome {
        if self.is_stopped {
            steps.start(self.node)?;
        }
        steps.call(|cluster| cluster.procedures.upgrading = None)?;
        Ok(FaultEffect::default())
    }
}
