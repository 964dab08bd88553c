//! Sends the attempts of idempotent operations.

use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

use perjury_checker::words::sanitize;
use perjury_nemesis::Node;

use super::ExternalCluster;
use perjury_clients::message::Request;

impl ExternalCluster {
    /// A random UUID, if the operation is idempotent. It is not seeded, because a restart on an image must not repeat one.
    pub(super) fn new_request_id(&self, operation: &str) -> Option<String> {
        self.system_file.clients.is_idempotent(operation).then(|| {
            let bytes = std::array::from_fn(|at| RandomState::new().hash_one(at) as u8);
            uuid::Builder::from_random_bytes(bytes).into_uuid().to_string()
        })
    }

    /// Sends the first attempt of any operation.
    pub(super) fn send_operation(&mut self, request: Request) {
        let request = self.resends.begin(request, Instant::now());
        self.send_to_clients(request);
    }

    /// Sends the further attempts that are due, and returns when the next one is.
    pub(super) fn resend_due(&mut self) -> Option<Instant> {
        for index in 0..self.layout.processes.len() {
            if std::mem::take(&mut self.programs.get_mut(index).has_restarted) {
                let node = self.programs.get(index).process.node;
                self.login.on_restart(self.layout.nodes);
                self.resends
                    .on_restart(Some(node).filter(|node| self.serves_clients(*node)));
            }
        }
        let now = Instant::now();
        if self.resends.next()? <= now {
            let nodes = Vec::from_iter(
                (1..=self.layout.nodes)
                    .map(Node)
                    .filter(|node| self.serves_clients(*node)),
            );
            for (request, reason) in self.resends.take_due(now, &nodes) {
                self.resend(request, &reason);
            }
        }
        self.resends.next()
    }

    /// Sends operations from before a restart to a node that has served a request.
    pub(super) fn resend_after_restart(&mut self, node: Node) {
        for request in self.resends.take_late(node, Instant::now()) {
            self.resend(request, "after a restart");
        }
    }

    pub(super) fn serves_clients(&self, node: Node) -> bool {
        self.layout.client_node(&self.system_file, node) == node
    }

    fn resend(&mut self, mut request: Request, reason: &str) {
        request.setup.clone_from(&self.layout.from_setup);
        // The history has one operation, so only this log can explain a duplicate.
        let Request { f, key, node, .. } = &request;
        let value = if request.new.is_null() {
            &request.value
        } else {
            &request.new
        };
        let (value, reason) = (sanitize(&value.to_string(), 60), sanitize(reason, 120));
        self.driver_logs[0].add_line(&format!("sending {f} {key} {value} again, to {node}: {reason}"));
        self.send_to_clients(request);
    }
}
