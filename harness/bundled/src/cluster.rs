//! A cluster that keeps running for manual testing.

use std::net::SocketAddr;

use perjury_nemesis::Node;
use perjury_runner::Input;

use crate::environment::{ClusterConfig, StartError};
use crate::process::{Interrupter, ProcessEnvironment};

/// A cluster without a test.
#[derive(Debug)]
pub struct RunningCluster {
    environment: ProcessEnvironment,
}

impl RunningCluster {
    /// Starts the cluster. Its log directory is removed when it stops.
    ///
    /// # Errors
    ///
    /// If a resource is unavailable, or a node fails to start.
    pub fn start(config: ClusterConfig) -> Result<Self, StartError> {
        let logs = config.folder.clone();
        let mut environment = ProcessEnvironment::start(config)?;
        environment.remove_with_us(&logs);
        Ok(RunningCluster { environment })
    }

    /// Where the nodes serve clients.
    pub fn addresses(&self) -> Vec<(Node, SocketAddr)> {
        self.environment.addresses()
    }

    /// A handle that ends [`RunningCluster::run_until_interrupted`].
    pub fn interrupter(&self) -> Interrupter {
        self.environment.interrupter()
    }

    /// Runs the cluster until it is interrupted, then stops it. Calls `changed` when a node crashes or the leader changes.
    pub fn run_until_interrupted(self, changed: &mut dyn FnMut(&Input)) {
        let mut step = |_: u64, input: Input, actions: &mut Vec<perjury_runner::Action>| match input {
            Input::Interrupt => actions.push(perjury_runner::Action::Finish),
            other => changed(&other),
        };
        self.environment.run(&mut step, &mut |_| {});
    }
}
