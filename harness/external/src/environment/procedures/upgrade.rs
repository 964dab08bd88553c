//! One step of a rolling upgrade: shuts a node down, and starts its next release.

use std::time::Duration;

use perjury_nemesis::Node;
use perjury_runner::FaultEffect;

use super::shutdown::Shutdown;
use super::steps::Steps;
use super::{Outcome, Procedure};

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
        let (release, shutdown) = steps.call(move |cluster| {
            let (indexes, mut release) = (cluster.programs.indexes_of_node(node), None);
            for index in &indexes {
                release = cluster
                    .programs
                    .use_release(&cluster.system_file, *index, release_index)?
                    .or(release);
            }
            // A node that another fault has stopped gets the release when that fault restarts it.
            Ok::<_, String>((release, Shutdown::begin(cluster, node)))
        })??;
        if let Some(shutdown) = shutdown {
            self.is_stopped = true;
            shutdown.finish(steps)?;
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
