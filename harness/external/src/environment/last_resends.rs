//! Resends operations from before the last restart once the test is over, and checks that they change nothing.
//!
//! In the history, a duplicate can hide among the indeterminate operations of an outage. Here no other operation is in flight.

use std::time::Duration;

use perjury_clients::meaning::history_result;
use perjury_clients::message::{Delivery, Request};
use perjury_core::history::access::is_ok;
use perjury_core::{Function, History};
use perjury_nemesis::Node;
use perjury_runner::FinishedTest;
use perjury_system_file::key_of;
use perjury_verdict::requests::Stage;
use perjury_workloads::{Gap, GapKind};
use serde_json::{Value as Json, json};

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

/// The elements of a result, or the result itself. A set has no order.
fn parts_of(result: &Json) -> Vec<String> {
    let parts = match result {
        Json::Null => &[],
        Json::Array(elements) => &elements[..],
        other => std::slice::from_ref(other),
    };
    let mut parts = Vec::from_iter(parts.iter().map(Json::to_string));
    parts.sort();
    parts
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
        let (read, mut changes, mut unchanged) = (self.calls.read_of_state()?, Vec::new(), 0);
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
                match self.read_around(node, &read, update) {
                    Ok([before, after]) => {
                        let key = self.calls.objects.history_key(&update.key);
                        let lacks_data = |result| self.lacks_data(&finished.history, &read, key, result);
                        if lacks_data(&before) {
                            let message = format!(
                                "after the exam, a read of {key} at {node} lacked what the final reads had returned"
                            );
                            return Some(Gap::new(GapKind::StrayValue, message));
                        }
                        let has_changed = parts_of(&before) != parts_of(&after);
                        changes.extend(has_changed.then_some(&update.f));
                        changes.extend(lacks_data(&after).then_some(&update.f));
                        unchanged += usize::from(!has_changed);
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
        }
        // One change of several may be a replica that was catching up. A loss counts twice.
        if let Some(f) = changes.get(usize::from(unchanged > 1)) {
            let message = format!(
                "after the final reads, resends of `{f}` from before a restart changed the data, so the system may have forgotten their IDs"
            );
            return Some(Gap::new(GapKind::NoResends, message));
        }
        let are_the_only_ones = self
            .calls
            .resends
            .counts
            .is_some_and(|counts| counts.after_restart == 0);
        (are_the_only_ones && unchanged < updates.len().min(2)).then(|| {
            let message = "too few operations from before the restart were resent after it; let the first fault come later";
            Gap::new(GapKind::NoResends, message.to_owned())
        })
    }

    /// Whether a result contradicts the last read of its key in the history. Since then, the exam may have updated the key of a
    /// built-in workload.
    fn lacks_data(
        &self,
        history: &History,
        (f, argument): &(String, Json),
        key: &str,
        result: &Json,
    ) -> bool {
        let modelled = |f: &Function| self.system_file.modelled(f.name());
        let all = history.operations.iter().rev();
        let own = all.clone().filter(|one| one.key.as_deref() == Some(key));
        let mut reads =
            own.take_while(|one| modelled(&one.f).map_or(one.f == Function::Read, |one| one.is_read()));
        let Some(last) = reads.find(|one| {
            is_ok(one) && (one.f == Function::Read || one.f.name() == f) && json!(one.argument) == *argument
        }) else {
            return false;
        };
        let (known, definition) = (json!(last.completion.value), modelled(&last.f));
        let found = parts_of(&match definition {
            Some(definition) => json!(definition.history_result(result)),
            None => {
                history_result(key_of(&self.calls.workload, &last.f), argument, result).unwrap_or_default()
            }
        });
        match definition.is_some() || known.is_array() {
            true => parts_of(&known)
                .iter()
                .any(|part| found.binary_search(part).is_err()),
            false => found.is_empty() && !known.is_null() && all.clone().all(|one| one.f != Function::Delete),
        }
    }

    /// The results of reads before and after a resend.
    fn read_around(
        &mut self,
        node: Node,
        (f, argument): &(String, Json),
        update: &Request,
    ) -> Result<[Json; 2], Unserved> {
        let read = |cluster: &mut Self| {
            let arguments = [argument.clone(), Json::Null, Json::Null];
            let delivery = Delivery {
                value_size: update.delivery.value_size,
                ..Delivery::default()
            };
            cluster.send_until_settled(|cluster| Request {
                object: update.object.clone(),
                ..cluster.manual_request(node, (f, &update.key), arguments.clone(), delivery, LIMIT)
            })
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
        Ok([before, read(self)?].map(|result| self.calls.without_padding(f, result)))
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
