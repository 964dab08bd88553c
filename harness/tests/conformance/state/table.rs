//! The host of the workload `table`: ordered keys with snapshot isolation.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::State;
use crate::conformance::case::Bug;
use crate::conformance::request::{Command, Reply};
use crate::conformance::truth::Witness;

/// A null deletes its key.
type Changes = BTreeMap<String, Value>;

#[derive(Default)]
pub struct Table {
    /// Each key's values, with the numbers of their commits.
    versions: BTreeMap<String, Vec<(u64, Value)>>,
    last_commit: u64,
    /// The open transactions, each with the last commit that it sees.
    open: BTreeMap<String, (u64, Changes)>,
}

impl Table {
    fn execute(&mut self, step: &Value, bug: Option<Bug>) -> Reply {
        let text = |field: &str| step[field].as_str().unwrap_or_default().to_owned();
        let kept = step["keep"].as_array().cloned().unwrap_or_default();
        self.open.retain(|name, _| kept.iter().any(|other| other == name));
        let (f, name) = (text("f"), text("txn"));
        let (snapshot, mut changes) = match self.open.remove(&name) {
            Some(open) => open,
            None if name.is_empty() || f == "begin" => (self.last_commit, Changes::new()),
            None => return Reply::Rejected,
        };
        let seen = snapshot.saturating_sub(u64::from(bug == Some(Bug::StaleRead)));
        let result = match &*f {
            "get" => {
                let rows = self.rows(text("key")..text("key") + "\0", seen, &changes);
                rows.into_values().next().unwrap_or_default()
            }
            "scan" => {
                let rows = self.rows(text("start")..text("end"), seen, &changes);
                let mut pairs = Vec::from_iter(rows.into_iter().map(|pair| json!(pair)));
                if step["descending"] == true {
                    pairs.reverse();
                }
                pairs.truncate(step["limit"].as_u64().map_or(usize::MAX, |limit| limit as usize));
                pairs.into()
            }
            "write" => {
                let pairs: Vec<(String, Value)> =
                    serde_json::from_value(step["changes"].clone()).expect("pairs");
                changes.extend(pairs);
                true.into()
            }
            _ => true.into(),
        };
        if name.is_empty() || f == "commit" {
            let last_write = |key| self.versions.get(key)?.last().map(|(commit, _)| *commit);
            if changes.keys().any(|key| last_write(key) > Some(snapshot)) {
                return Reply::Rejected;
            }
            self.commit(changes, bug == Some(Bug::LostWrite));
        } else if f != "rollback" {
            self.open.insert(name, (snapshot, changes));
        }
        Reply::Ok(result)
    }

    fn rows(&self, range: std::ops::Range<String>, snapshot: u64, changes: &Changes) -> Changes {
        if range.is_empty() {
            return Changes::new();
        }
        let committed = self.versions.range(range.clone()).filter_map(|(key, versions)| {
            Some((key, &versions.iter().rfind(|(commit, _)| *commit <= snapshot)?.1))
        });
        let all = committed.chain(changes.range(range));
        let mut rows = Changes::from_iter(all.map(|(key, value)| (key.clone(), value.clone())));
        rows.retain(|_, value| !value.is_null());
        rows
    }

    /// A lost commit repeats the old values, so that it causes the same conflicts.
    fn commit(&mut self, changes: Changes, is_lost: bool) {
        self.last_commit += u64::from(!changes.is_empty());
        for (key, value) in changes {
            let versions = self.versions.entry(key).or_default();
            let old = versions.last().map(|(_, old)| old.clone()).unwrap_or_default();
            versions.push((self.last_commit, if is_lost { old } else { value }));
        }
    }
}

impl State {
    /// Each step has one right result, which a second table without the bug has.
    pub(super) fn table_step(&mut self, command: &Command) -> Reply {
        let step = &command.request.argument;
        let right = self.correct_table.execute(step, None);
        let Some(bug @ (Bug::StaleRead | Bug::LostWrite)) = self.case.bug else {
            return right;
        };
        let is_triggered = self.triggers(bug, command);
        let reply = self.faulty_table.execute(step, is_triggered.then_some(bug));
        if reply != right {
            self.witness(Witness::AnyResponse);
        }
        reply
    }
}
