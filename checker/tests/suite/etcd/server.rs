//! A sequential etcd that takes and returns the JSON of reports, and its mutants. It shares no code with the checker.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Mutant {
    StaleRead,
    RangeLacksKey,
    CountsOnlyPage,
    IgnoresLimit,
    IgnoresReadRevision,
    ReadsCompacted,
    InvertsCondition,
    TornTransaction,
    LosesWrite,
    SkipsRevision,
    ResetsVersion,
    RevokeKeepsKeys,
    PutKeepsLease,
    AcceptsRevokedLease,
    WatchDropsEvent,
    WatchRepeatsEvent,
    WatchSplitsRevision,
    WatchReversesEvents,
    EarlyProgress,
    WrongIsCreate,
    WrongPrevValue,
}

/// For each key, its entry and its lease.
type Keys = BTreeMap<String, (Value, usize)>;

#[derive(Clone)]
pub struct Server {
    /// By revision.
    states: Vec<Keys>,
    revoked: BTreeSet<usize>,
    pub compacted: usize,
    pub events: Vec<Value>,
}

pub fn number(value: &Value) -> usize {
    value.as_u64().unwrap_or(0) as usize
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn range(keys: &Keys, options: &Value, bug: Option<Mutant>) -> Value {
    let (start, end) = (text(&options["Start"]), text(&options["End"]));
    let inside = keys
        .iter()
        .filter(|(key, _)| *key == start || (start..end).contains(&key.as_str()));
    let mut found: Vec<Value> = inside.map(|(_, (entry, _))| entry.clone()).collect();
    if bug == Some(Mutant::RangeLacksKey) {
        found.pop();
    }
    let total = found.len();
    if number(&options["Limit"]) > 0 && bug != Some(Mutant::IgnoresLimit) {
        found.truncate(number(&options["Limit"]));
    }
    if options["KeysOnly"] == true {
        found.iter_mut().for_each(|entry| entry["Value"] = json!({}));
    }
    let count = if bug == Some(Mutant::CountsOnlyPage) {
        found.len()
    } else {
        total
    };
    json!({"KVs": found, "Count": count})
}

impl Server {
    pub fn new() -> Self {
        Server {
            states: vec![Keys::new(); 2],
            revoked: BTreeSet::new(),
            compacted: 0,
            events: Vec::new(),
        }
    }

    pub fn revision(&self) -> usize {
        self.states.len() - 1
    }

    /// A number of a key's current entry, or 0.
    pub fn field(&self, key: &str, name: &str) -> usize {
        self.states[self.revision()]
            .get(key)
            .map_or(0, |(entry, _)| number(&entry[name]))
    }

    pub fn apply(&mut self, input: &Value, bug: Option<Mutant>) -> Value {
        let now = self.revision();
        match text(&input["Type"]) {
            "range" => {
                let now = (now - usize::from(bug == Some(Mutant::StaleRead))).max(1);
                let at = match number(&input["Range"]["Revision"]) {
                    at if at > 0 && bug != Some(Mutant::IgnoresReadRevision) => at,
                    _ => now,
                };
                if at > now || at < self.compacted && bug != Some(Mutant::ReadsCompacted) {
                    return json!({"Error": "no such revision"});
                }
                json!({"Range": range(&self.states[at], &input["Range"], bug), "Revision": now})
            }
            "txn" => self.transact(&input["Txn"], bug),
            "leaseRevoke" => {
                let lease = number(&input["LeaseRevoke"]["LeaseID"]);
                let keys = self.states[now].iter().filter(|(_, (_, own))| *own == lease);
                let deletes: Vec<Value> = keys.map(|(key, _)| super::delete(key)).collect();
                if bug != Some(Mutant::RevokeKeepsKeys) {
                    self.transact(&json!({"OperationsOnSuccess": deletes}), None);
                }
                self.revoked.insert(lease);
                json!({"LeaseRevoke": {}, "Revision": self.revision()})
            }
            "compact" => match number(&input["Compact"]["Revision"]) {
                at if at <= self.compacted => json!({"ClientError": "compacted"}),
                at if at > now => json!({"ClientError": "a future revision"}),
                at => {
                    self.compacted = at;
                    json!({"Compact": {}, "Revision": -1})
                }
            },
            _ => json!({"LeaseGrant": {}, "Revision": now}),
        }
    }

    fn transact(&mut self, txn: &Value, bug: Option<Mutant>) -> Value {
        let holds = |condition: &Value| match (text(&condition["Key"]), number(&condition["ExpectedVersion"]))
        {
            (key, 0) => self.field(key, "ModRevision") == number(&condition["ExpectedRevision"]),
            (key, version) => self.field(key, "Version") == version,
        };
        let inverts = bug == Some(Mutant::InvertsCondition);
        let failed = items(&txn["Conditions"])
            .iter()
            .any(|condition| holds(condition) == inverts);
        let (mut keys, next) = (self.states[self.revision()].clone(), self.revision() + 1);
        let (mut results, mut events) = (Vec::new(), Vec::new());
        for step in items(
            &txn[if failed {
                "OperationsOnFailure"
            } else {
                "OperationsOnSuccess"
            }],
        ) {
            let mut event = |key: &str, value: &Value, old: Option<(Value, usize)>| {
                events.push(
                    json!({"Type": step["Type"], "Key": key, "Value": value, "Revision": next,
                    "IsCreate": old.is_none(), "PrevValue": old.map(|(entry, _)| entry)}),
                );
            };
            let result = match text(&step["Type"]) {
                "range-operation" => range(&keys, &step["Range"], bug),
                "delete-operation" => {
                    let key = text(&step["Delete"]["Key"]);
                    let existed = keys.contains_key(key);
                    if existed {
                        event(key, &json!({}), keys.remove(key));
                    }
                    json!({"Deleted": u8::from(existed)})
                }
                _ if bug == Some(Mutant::TornTransaction) && !results.is_empty() => json!({}),
                _ => {
                    let (key, value) = (text(&step["Put"]["Key"]), &step["Put"]["Value"]);
                    let (mut lease, mut version) =
                        (number(&step["Put"]["LeaseID"]), self.field(key, "Version") + 1);
                    if self.revoked.contains(&lease) && bug != Some(Mutant::AcceptsRevokedLease) {
                        return json!({"Error": "lease not found"});
                    }
                    match (bug, keys.get(key)) {
                        (Some(Mutant::PutKeepsLease), Some((_, old))) if lease == 0 => lease = *old,
                        (Some(Mutant::ResetsVersion), _) => version = 1,
                        _ => {}
                    }
                    let entry = json!({"Key": key, "Value": value, "ModRevision": next, "Version": version});
                    event(key, value, keys.insert(key.to_owned(), (entry, lease)));
                    json!({})
                }
            };
            results.push(result);
        }
        let is_write = !events.is_empty() || bug == Some(Mutant::SkipsRevision);
        if is_write && bug != Some(Mutant::LosesWrite) {
            self.states.push(keys);
            self.events.append(&mut events);
        }
        json!({"Txn": {"Failure": failed, "Results": results}, "Revision": next - usize::from(!is_write)})
    }
}
