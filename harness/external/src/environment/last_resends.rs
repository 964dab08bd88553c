//! Resends operations from before the last restart once the test is over, and checks that they change nothing.
//!
//! In the history, a duplicate can hide among the indeterminate operations of an outage. Here no other operation is in flight.

use std::time::Duration;

use perjury_clients::message::{Delivery, Request};
use perjury_nemesis::Node;
use perjury_runner::FinishedTest;
use perjury_verdict::requests::Stage;
use perjury_workloads::{Gap, GapKind};
use serde_json::Value as Json;

use super::ExternalCluster;
use super::queries::QueryPurpose;

const LIMIT: Duration = Duration::from_secs(3);

/// How often a request is sent while it gets an error that is neither definite nor temporary.
const MAX_ATTEMPTS: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Why a request was not served.
enum Unserved {
    Rejected,
    /// Every attempt had such an error. This is the last one.
    Broken(String),
}

impl ExternalCluster {
    pub(super) fn resend_last(&mut self, finished: &mut FinishedTest) {
        let spare = std::mem::take(&mut self.calls.resends.spare);
        if finished.accepted_write && !finished.test.is_short && finished.failures.is_empty() {
            let gap = self.check_resends(&spare, finished);
            finished.coverage.add_gaps(gap);
        }
    }

    fn check_resends(&mut self, updates: &[Request], finished: &FinishedTest) -> Option<Gap> {
        let (read, mut changes) = (self.calls.read_of_state()?, 0);
        for update in updates {
            // Any other node may be a follower.
            let has_passed_exam = |node: Node| {
                let served = finished.requests.successes(Stage::Comparison);
                let is_update = served
                    .filter(|one| one.node == node)
                    .map(|one| one.f.as_ref() == Some(&update.f));
                is_update.clone().any(|is| is) && is_update.clone().any(|is| !is)
            };
            for node in self.client_nodes() {
                match self.changes_state(node, &read, update) {
                    Ok(has_changed) => {
                        changes += u32::from(has_changed);
                        break;
                    }
                    Err(Unserved::Broken(error)) if has_passed_exam(node) => {
                        let message = format!(
                            "{node} stopped serving after the exam: {}",
                            self.secrets.redact(&error)
                        );
                        return Some(Gap::new(GapKind::LastingErrors, message));
                    }
                    Err(_) => {}
                }
            }
            // One change may be a replica that was catching up.
            if changes > 1 {
                let message = format!(
                    "after the final reads, resends of `{}` from before a restart changed the data, so the system may have forgotten their IDs",
                    update.f
                );
                return Some(Gap::new(GapKind::NoResends, message));
            }
        }
        None
    }

    /// Whether reads before and after a resend differ.
    fn changes_state(
        &mut self,
        node: Node,
        (f, argument): &(String, Json),
        update: &Request,
    ) -> Result<bool, Unserved> {
        let read = |cluster: &mut Self| {
            let arguments = [argument.clone(), Json::Null, Json::Null];
            let delivery = Delivery {
                value_size: update.delivery.value_size,
                ..Delivery::default()
            };
            let result = cluster.send_until_settled(|cluster| Request {
                object: update.object.clone(),
                ..cluster.manual_request(node, (f, &update.key), arguments.clone(), delivery, LIMIT)
            })?;
            // A set has no order.
            let parts = result
                .as_array()
                .map_or(std::slice::from_ref(&result), Vec::as_slice);
            let mut parts = Vec::from_iter(parts.iter().map(Json::to_string));
            parts.sort();
            Ok(parts)
        };
        let before = read(self)?;
        self.send_until_settled(|cluster| Request {
            id: cluster.queries.register(QueryPurpose::Waited),
            node: node.to_string(),
            leader: cluster.known_leader().map(|leader| leader.to_string()),
            setup: cluster.layout.from_setup.clone(),
            connection: None,
            ..update.clone()
        })?;
        Ok(read(self)? != before)
    }

    fn send_until_settled(&mut self, request: impl Fn(&mut Self) -> Request) -> Result<Json, Unserved> {
        let mut error = String::new();
        for _ in 0..MAX_ATTEMPTS {
            let request = request(self);
            let response = self.exchange(request, LIMIT).map_err(|_| Unserved::Rejected)?;
            if response.ok {
                return Ok(response.value);
            }
            let is_denied = response.details.is_some_and(|details| details.is_denied);
            error = response
                .info
                .filter(|_| !response.temporary && !is_denied)
                .ok_or(Unserved::Rejected)?;
            // No query has this id.
            self.wait_at_most(0, RETRY_PAUSE)
                .map_err(|_| Unserved::Rejected)?;
        }
        Err(Unserved::Broken(error))
    }
}
