//! Sends the attempts of idempotent operations.

use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

use perjury_checker::words::sanitize;
use perjury_nemesis::Node;

use super::ExternalCluster;
use crate::system_file::driver::message::Request;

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
        let now = Instant::now();
        if self.resends.next()? <= now {
            let mut nodes = Vec::from_iter((1..=self.layout.nodes).map(Node));
            nodes.retain(|node| self.layout.client_node(&self.system_file, *node) == *node);
            for (request, reason) in self.resends.take_due(now, &nodes) {
                // The history has one operation, so only this log can explain a duplicate.
                let Request { f, key, node, .. } = &request;
                let value = if request.new.is_null() {
                    &request.value
                } else {
                    &request.new
                };
                let (value, reason) = (sanitize(&value.to_string(), 60), sanitize(&reason, 120));
                self.driver_logs[0]
                    .add_line(&format!("sending {f} {key} {value} again, to {node}: {reason}"));
                self.send_to_clients(request);
            }
        }
        self.resends.next()
    }
}
