//! Resends operations from before the last restart once the test is over, and checks that they change nothing.
//!
//! In the history, a duplicate can hide among the indeterminate operations of an outage. Here no other operation is in flight.

use std::time::Duration;

use perjury_clients::message::{Delivery, Request};
use perjury_nemesis::Node;
use perjury_runner::FinishedTest;
use perjury_workloads::{Gap, GapKind};
use serde_json::Value as Json;

use super::ExternalCluster;
use super::queries::QueryPurpose;

const LIMIT: Duration = Duration::from_secs(3);

impl ExternalCluster {
    pub(super) fn resend_last(&mut self, finished: &mut FinishedTest) {
        let spare = std::mem::take(&mut self.calls.resends.spare);
        if !finished.accepted_write || finished.test.is_short || !finished.failures.is_empty() {
            return;
        }
        // One change may be a replica that was catching up.
        let mut changed = Vec::from_iter(
            spare
                .into_iter()
                .filter(|one| self.changes_state(one) == Some(true)),
        );
        if let Some(Request { f, .. }) = changed.pop().filter(|_| !changed.is_empty()) {
            let message = format!(
                "after the final reads, resends of `{f}` from before a restart changed the data, so the system may have forgotten their IDs"
            );
            finished
                .coverage
                .add_gaps([Gap::new(GapKind::NoResends, message)]);
        }
    }

    /// Whether reads before and after a resend differ, at the first node that serves all three.
    fn changes_state(&mut self, update: &Request) -> Option<bool> {
        let (f, argument) = self.calls.read_of_state()?;
        (1..=self.layout.nodes).map(Node).find_map(|node| {
            let read = |cluster: &mut Self| {
                let arguments = [argument.clone(), Json::Null, Json::Null];
                let delivery = Delivery {
                    value_size: update.delivery.value_size,
                    ..Delivery::default()
                };
                let request = Request {
                    object: update.object.clone(),
                    ..cluster.manual_request(node, (&f, &update.key), arguments, delivery, LIMIT)
                };
                let response = cluster
                    .exchange(request, LIMIT)
                    .ok()
                    .filter(|response| response.ok)?;
                // A set has no order.
                let mut parts = Vec::from_iter(
                    response
                        .value
                        .as_array()
                        .into_iter()
                        .flatten()
                        .map(Json::to_string),
                );
                parts.sort();
                Some(if parts.is_empty() {
                    vec![response.value.to_string()]
                } else {
                    parts
                })
            };
            let before = read(self)?;
            let resend = Request {
                id: self.queries.register(QueryPurpose::Waited),
                node: self.layout.client_node(&self.system_file, node).to_string(),
                leader: self.known_leader().map(|leader| leader.to_string()),
                setup: self.layout.from_setup.clone(),
                connection: None,
                ..update.clone()
            };
            self.exchange(resend, LIMIT).ok().filter(|response| response.ok)?;
            Some(read(self)? != before)
        })
    }
}
