//! Scans and range deletes, by themselves and in transactions.

use serde_json::{Value, json};

use super::{Entry, PHANTOM, State, View};
use crate::conformance::case::Bug;
use crate::conformance::request::{Command, Reply};
use crate::conformance::truth::{Step, Witness};

/// What a read saw of each key, for the witnesses.
#[derive(Default)]
struct Observed {
    /// The visible version, and a later one that the bug hid.
    missed: Vec<(String, Option<Entry>, Entry)>,
    has_phantom: bool,
}

impl State {
    /// The keys in `[start, end, limit, descending]`, in order.
    fn keys_in(&self, range: &Value) -> Vec<String> {
        let [start, end] = [0, 1].map(|index| range[index].as_str().unwrap_or_default().to_owned());
        let mut keys = Vec::from_iter(self.entries.range(start..end).map(|(key, _)| key.clone()));
        if range[3] == true {
            keys.reverse();
        }
        keys
    }

    fn get(&mut self, command: &Command, key: &str, observed: &mut Observed) -> Value {
        let View {
            mut visible,
            mut hidden,
        } = self.view(command, key);
        let seen = visible.pop();
        let value = seen.as_ref().map_or(Value::Null, |entry| entry.value.clone());
        observed
            .missed
            .extend(hidden.pop().map(|later| (key.to_owned(), seen, later)));
        value
    }

    fn pairs(&mut self, command: &Command, range: &Value, observed: &mut Observed) -> Value {
        let mut pairs = Vec::new();
        for key in self.keys_in(range) {
            let mut value = self.get(command, &key, observed);
            if value.is_null() {
                continue;
            } else if self.triggers(Bug::PhantomValue, command) {
                (value, observed.has_phantom) = (PHANTOM.into(), true);
            }
            pairs.push(json!([key, value]));
            if range[2] == pairs.len() {
                break;
            }
        }
        pairs.into()
    }

    fn witness_observed(&mut self, observed: Observed, read: &Step) {
        if observed.has_phantom {
            return self.witness(Witness::All(vec![read.clone()]));
        }
        for (key, seen, later) in observed.missed {
            self.witness_overwritten(&key, seen.as_ref(), &later, read.clone());
        }
    }

    pub(super) fn scan(&mut self, command: &Command) -> Reply {
        let (request, mut observed) = (&command.request, Observed::default());
        let pairs = self.pairs(command, &request.argument, &mut observed);
        let scan = Step {
            result: Some(pairs.clone()),
            ..request.ended("ok")
        };
        self.witness_observed(observed, &scan);
        Reply::Ok(pairs)
    }

    pub(super) fn delete_range(&mut self, command: &Command, range: &Value) -> Reply {
        for key in self.keys_in(range) {
            self.push(command, &key, &Value::Null);
        }
        Reply::Ok(true.into())
    }

    pub(super) fn range_txn(&mut self, command: &Command) -> Reply {
        let (request, mut observed) = (&command.request, Observed::default());
        let mut steps = request.argument.as_array().cloned().unwrap_or_default();
        let mut written = Vec::new();
        for step in &mut steps {
            let key = step[1].as_str().unwrap_or_default().to_owned();
            match step[0].as_str().unwrap_or_default() {
                "r" => step[2] = self.get(command, &key, &mut observed),
                "scan" => step[2] = self.pairs(command, &step[1], &mut observed),
                "delete_range" => drop(self.delete_range(command, &step[1])),
                _ => {
                    self.push(command, &key, &step[2]);
                    written.push((self.entries_of(&key).len() - 1, key));
                }
            }
        }
        self.lose_writes(command, written);
        let result = Value::from(steps);
        self.witness_observed(observed, &request.returned(Some(&result), 1));
        Reply::Ok(result)
    }
}
