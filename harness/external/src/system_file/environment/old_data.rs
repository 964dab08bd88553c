//! Checks that a cluster starts empty. The checkers assume that, and would take an earlier run's values for a violation.
//!
//! When a node has served its first probe, the probe's client reads the workload's first keys there, and the runner waits.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use perjury_checker::{Function, Value};
use perjury_engine::event_loop::Inbox;
use perjury_runner::{HarnessError, HarnessErrorKind, Input};
use perjury_workloads::Call;
use serde_json::Value as Json;

use super::ExternalCluster;
use super::outside_files::FRESH_DIRECTORY_HINT;
use super::queries::QueryPurpose;
use crate::system_file::driver::message::{Request, Response};
use crate::system_file::protocol::abbreviate;
use crate::system_file::schema::{key_of, required_keys};

/// Every run of a named workload begins with these.
const FIRST_KEYS: [&str; 3] = ["k0", "k1", "k2"];

/// A key that no workload uses.
const SPARE_KEY: &str = "start";

const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct OldDataCheck {
    /// Whether the run is in its start phase.
    pub is_starting: bool,
    /// The probes that await a response, by id.
    probes: BTreeMap<u64, Request>,
    /// The clients whose probes have succeeded.
    clients: BTreeSet<usize>,
    /// By the id of their current request.
    running: BTreeMap<u64, NodeCheck>,
}

#[derive(Debug)]
struct NodeCheck {
    probe: Request,
    /// The first one awaits its response.
    calls: VecDeque<Call>,
    /// Its previous result. A value that does not repeat is no stored data, and is left to the checkers.
    found: Option<Json>,
    deadline: Instant,
}

impl OldDataCheck {
    pub fn note_request(&mut self, request: &Request) {
        if self.is_starting {
            self.probes.insert(request.id, request.clone());
        }
    }

    /// Gives up on a driver that does not respond, and returns the next deadline.
    pub fn expire(&mut self, now: Instant, inbox: &mut Inbox) -> Option<Instant> {
        let before = self.running.len();
        self.running.retain(|_, check| check.deadline > now);
        if before > 0 && self.running.is_empty() {
            inbox.push(Input::HoldStart(false));
        }
        self.running.values().map(|check| check.deadline).min()
    }
}

/// Whether a result contains what workloads write: a positive integer, perhaps as a padded string.
fn has_data(result: &Json) -> bool {
    match result {
        Json::Array(items) => items.iter().any(has_data),
        Json::String(text) => text.starts_with(|c| matches!(c, '1'..='9')),
        other => other.as_i64() > Some(0),
    }
}

/// The read of a key, if the workload has one that changes nothing and expects no initial value.
fn read_of(workload: &str, key: &str) -> Option<Call> {
    let needs = |operation| required_keys(workload).contains(&operation);
    let (f, key, value) = if needs("read") || needs("members") {
        (Function::Read, key, Value::Nil)
    } else if needs("txn") && workload != "bank" {
        (
            Function::Txn,
            "",
            vec![Value::from(vec!["r".into(), key.into(), Value::Nil])].into(),
        )
    } else {
        return None;
    };
    Some(Call {
        f,
        key: key.into(),
        value,
    })
}

impl ExternalCluster {
    /// Advances the check if the response is to a probe or to one of its own requests.
    pub(super) fn check_old_data(&mut self, response: &Response, inbox: &mut Inbox) {
        if let Some(probe) = self.old_data.probes.remove(&response.id) {
            if !response.ok || !self.old_data.is_starting || !self.old_data.clients.insert(probe.client) {
                return;
            }
            self.send_check_request(NodeCheck {
                calls: self.initial_calls(&probe, &response.value),
                probe,
                found: None,
                deadline: Instant::now(),
            });
        } else if let Some(mut check) = self.old_data.running.remove(&response.id) {
            if !response.ok || check.calls[0].writes() || !has_data(&response.value) {
                check.calls.pop_front();
                check.found = None;
                self.send_check_request(check);
            } else if check.found.is_none() {
                check.found = Some(response.value.clone());
                self.send_check_request(check);
            } else if check.found.as_ref() == Some(&response.value) {
                self.old_data = OldDataCheck::default();
                inbox.push(Input::HarnessError(self.old_data_error(&check, &response.value)));
            }
        } else {
            return;
        }
        inbox.push(Input::HoldStart(!self.old_data.running.is_empty()));
    }

    fn initial_calls(&self, probe: &Request, probed: &Json) -> VecDeque<Call> {
        let uses_key = |f| {
            self.system_file
                .clients
                .operations
                .get(f)
                .map(|request| request.uses("key"))
        };
        // No run writes the probe's key, so its value is a placeholder or a phantom.
        if has_data(probed) && (probe.f != "read" || uses_key("read") != Some(false)) {
            return VecDeque::new();
        }
        let mut calls = VecDeque::from_iter(FIRST_KEYS.iter().filter_map(|key| read_of(&self.workload, key)));
        // A Raft leader may apply the entries of earlier terms only with its first write.
        if !calls.is_empty() && uses_key("write") == Some(true) && self.uses_old_files() {
            calls.push_front(Call {
                f: Function::Write,
                key: SPARE_KEY.into(),
                value: Value::Int(1),
            });
        }
        calls
    }

    fn send_check_request(&mut self, mut check: NodeCheck) {
        let Some(call) = check.calls.front() else { return };
        let f = match self.system_file.clients.has_driver() {
            true => call.f.name(),
            false => key_of(&self.workload, &call.f),
        };
        let id = self.queries.register(QueryPurpose::Waited);
        self.send_to_clients(Request {
            id,
            f: f.to_owned(),
            key: call.key.to_string(),
            value: serde_json::json!(call.value),
            timeout_ms: TIMEOUT.as_millis() as u64,
            ..check.probe.clone()
        });
        check.deadline = Instant::now() + 2 * TIMEOUT;
        self.old_data.running.insert(id, check);
    }

    fn old_data_error(&self, check: &NodeCheck, value: &Json) -> HarnessError {
        let key = FIRST_KEYS[FIRST_KEYS.len() - check.calls.len()];
        let value = abbreviate(&self.secrets.redact(&value.to_string()), 60);
        let files = self
            .describe_outside_files()
            .map(|files| format!("; it may be in {files}"));
        let message = format!(
            "the cluster started with old data, probably from an earlier run: {} returned {value} for {key} before the first write{}\n\
             hint: {FRESH_DIRECTORY_HINT}",
            check.probe.node,
            files.unwrap_or_default()
        );
        HarnessError::new(HarnessErrorKind::StartFailed, message)
    }
}
