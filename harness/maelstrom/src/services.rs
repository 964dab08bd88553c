//! Maelstrom's services: three key-value stores with different consistency models, and a timestamp oracle.
//!
//! A node sends messages to a service by name, as it does to other nodes.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::value::RawValue;

use super::json::comparable;
use super::message::{Body, RawFields, build_body, codes, error_body, kind_of, to_raw};

/// A stored value, as its writer wrote it.
type Stored = Box<RawValue>;

/// Values by the JSON of their keys.
type Store = BTreeMap<String, Stored>;

/// The number of replicas of `lww-kv`.
const REPLICAS: usize = 3;

/// All services.
#[derive(Debug)]
pub struct Services {
    linearizable: Store,
    sequential: SequentialStore,
    last_writer: [BTreeMap<String, (u64, Stored)>; REPLICAS],
    clock: u64,
    timestamp: u64,
    rng: ChaCha8Rng,
}

/// A sequentially consistent store: all clients see the writes in one order, but may lag.
#[derive(Debug, Default)]
struct SequentialStore {
    now: Store,
    /// For each key, its values with the numbers of the writes that set them.
    past: BTreeMap<String, Vec<(u64, Stored)>>,
    changes: u64,
    /// For each client, the number of the latest write that it has seen.
    seen: BTreeMap<String, u64>,
}

impl Services {
    pub fn new(rng: ChaCha8Rng) -> Self {
        Services {
            linearizable: Store::new(),
            sequential: SequentialStore::default(),
            last_writer: Default::default(),
            clock: 0,
            timestamp: 0,
            rng,
        }
    }

    /// The response of a service; an error if there is no service of this name.
    pub fn answer_request(&mut self, service: &str, from: &str, asked: &RawFields) -> RawFields {
        let kind = &*kind_of(asked).unwrap_or_default();
        match service {
            "lin-kv" => match kind {
                "read" => read(self.linearizable.get(&key(asked))),
                _ => apply_change(&mut self.linearizable, asked).0,
            },
            "seq-kv" => self.sequential.answer(kind, from, asked, &mut self.rng),
            "lww-kv" => self.last_writer_wins(kind, asked),
            "lin-tso" if kind == "ts" => {
                self.timestamp += 1;
                to_fields(build_body("ts_ok", [("ts", self.timestamp.into())]))
            }
            "lin-tso" => to_fields(unsupported_error(kind)),
            _ => to_fields(error_body(
                codes::NODE_NOT_FOUND,
                &format!("there is nobody called {service}"),
            )),
        }
    }

    /// Lets a client's next read of any store return the latest write.
    pub fn converge(&mut self, client: &str) {
        self.sequential
            .seen
            .insert(client.to_owned(), self.sequential.changes);
        let mut entries: Vec<_> = self.last_writer.iter().flatten().collect();
        entries.sort_by_key(|(_, (written_at, _))| *written_at);
        let mut latest = BTreeMap::new();
        latest.extend(
            entries
                .into_iter()
                .map(|(key, entry)| (key.clone(), entry.clone())),
        );
        self.last_writer.fill(latest);
    }

    /// Serves a request from a random replica. Replicas converge only through occasional random read repair.
    fn last_writer_wins(&mut self, kind: &str, asked: &RawFields) -> RawFields {
        let (one, other) = (
            self.rng.random_range(0..REPLICAS),
            self.rng.random_range(0..REPLICAS),
        );
        let key = key(asked);
        if self.rng.random_range(0..2) == 0
            && let Some(entry) = self.last_writer[other].get(&key).cloned()
            && self.last_writer[one]
                .get(&key)
                .is_none_or(|known| known.0 < entry.0)
        {
            self.last_writer[one].insert(key.clone(), entry);
        }
        let replica = &mut self.last_writer[one];
        if kind == "read" {
            return read(replica.get(&key).map(|(_, value)| value));
        }
        let mut store: Store = replica
            .get(&key)
            .map(|(_, value)| (key.clone(), value.clone()))
            .into_iter()
            .collect();
        let (answer, changed) = apply_change(&mut store, asked);
        if changed && let Some(value) = store.remove(&key) {
            self.clock += 1;
            replica.insert(key, (self.clock, value));
        }
        answer
    }
}

impl SequentialStore {
    fn answer(&mut self, kind: &str, from: &str, asked: &RawFields, rng: &mut ChaCha8Rng) -> RawFields {
        let seen = self.seen.entry(from.to_owned()).or_default();
        if kind != "read" {
            let (answer, changed) = apply_change(&mut self.now, asked);
            if changed {
                self.changes += 1;
                let key = key(asked);
                let value = self.now.get(&key).cloned().unwrap_or_default();
                self.past.entry(key).or_default().push((self.changes, value));
            }
            // A write or compare-and-set observes the latest state, even if it fails.
            *seen = self.changes;
            return answer;
        }
        *seen = rng.random_range(*seen..=self.changes);
        let values = self.past.get(&key(asked)).map_or(&[][..], Vec::as_slice);
        let known = values.partition_point(|(change, _)| change <= seen);
        read(known.checked_sub(1).map(|position| &values[position].1))
    }
}

fn to_fields(body: Body) -> RawFields {
    body.into_iter()
        .map(|(name, value)| (name, to_raw(&value)))
        .collect()
}

fn key(asked: &RawFields) -> String {
    asked
        .get("key")
        .map(|key| comparable(key).to_string())
        .unwrap_or_default()
}

fn read(value: Option<&Stored>) -> RawFields {
    let Some(value) = value else {
        return to_fields(error_body(codes::KEY_DOES_NOT_EXIST, "key does not exist"));
    };
    let mut response = to_fields(build_body("read_ok", []));
    response.insert("value".to_owned(), value.clone());
    response
}

/// Applies a write or a compare-and-set. Returns the reply, and whether the store changed.
fn apply_change(store: &mut Store, asked: &RawFields) -> (RawFields, bool) {
    let kind = &*kind_of(asked).unwrap_or_default();
    let field = |name: &str| asked.get(name).cloned().unwrap_or_default();
    let key = key(asked);
    let (response, changed) = match kind {
        "write" => {
            store.insert(key, field("value"));
            (build_body("write_ok", []), true)
        }
        "cas" => {
            let create = field("create_if_not_exists").get() == "true";
            match store.get(&key) {
                None if !create => (error_body(codes::KEY_DOES_NOT_EXIST, "key does not exist"), false),
                Some(value) if comparable(value) != comparable(&field("from")) => {
                    let text = format!("expected {}, but had {value}", field("from"));
                    (error_body(codes::PRECONDITION_FAILED, &text), false)
                }
                _ => {
                    store.insert(key, field("to"));
                    (build_body("cas_ok", []), true)
                }
            }
        }
        _ => (unsupported_error(kind), false),
    };
    (to_fields(response), changed)
}

fn unsupported_error(kind: &str) -> Body {
    error_body(
        codes::NOT_SUPPORTED,
        &format!("this service does not know {kind:?}"),
    )
}

#[cfg(test)]
mod tests {
    use rand_chacha::rand_core::SeedableRng;
    use serde_json::{Value, json};

    use super::*;

    fn ask(services: &mut Services, service: &str, from: &str, asked: Value) -> Value {
        let asked = to_fields(asked.as_object().expect("a body").clone());
        let mut answer = services.answer_request(service, from, &asked);
        // Tests do not depend on the wording of errors.
        answer.remove("text");
        serde_json::to_value(answer).expect("JSON")
    }

    #[test]
    fn stores_return_and_compare_numbers_exactly() {
        const VALUE: &str = "[18446744073709551617, 0.21291890726713458]";
        for service in ["lin-kv", "seq-kv"] {
            let mut services = Services::new(ChaCha8Rng::seed_from_u64(1));
            let mut ask = |fields: String| {
                let request = serde_json::from_str(&format!(r#"{{"key": 1, {fields}}}"#)).expect("JSON");
                to_raw(&services.answer_request(service, "n1", &request)).to_string()
            };
            ask(format!(r#""type": "write", "value": {VALUE}"#));
            assert!(ask(r#""type": "read""#.to_owned()).contains(VALUE));
            let cas = |from: &str| format!(r#""type": "cas", "from": {from}, "to": 0"#);
            assert!(ask(cas(&VALUE.replace("617", "616"))).contains(r#""code":22"#));
            assert!(ask(cas(&VALUE.replace(' ', ""))).contains("cas_ok"));
        }
    }

    #[test]
    fn compare_and_set_creates_a_key_only_with_create_if_not_exists() {
        for service in ["lin-kv", "seq-kv"] {
            let mut services = Services::new(ChaCha8Rng::seed_from_u64(1));
            let mut cas = |from: i64, to: i64, create: bool| {
                let asked = json!({"type": "cas", "key": "a", "from": from, "to": to, "create_if_not_exists": create});
                ask(&mut services, service, "n1", asked)
            };
            assert_eq!(cas(0, 1, false), json!({"type": "error", "code": 20}));
            assert_eq!(cas(0, 1, true), json!({"type": "cas_ok"}));
            assert_eq!(cas(0, 2, true), json!({"type": "error", "code": 22}));
            assert_eq!(cas(1, 2, false), json!({"type": "cas_ok"}));
        }
    }

    #[test]
    fn sequential_reads_may_be_stale_but_are_monotonic() {
        let mut services = Services::new(ChaCha8Rng::seed_from_u64(2));
        let mut late = 0;
        let mut last = 0;
        for value in 1..=200 {
            ask(
                &mut services,
                "seq-kv",
                "n1",
                json!({"type": "write", "key": 0, "value": value}),
            );
            let own = ask(&mut services, "seq-kv", "n1", json!({"type": "read", "key": 0}));
            assert_eq!(own["value"], value);
            let seen = ask(&mut services, "seq-kv", "n2", json!({"type": "read", "key": 0}));
            let seen = seen["value"].as_i64().unwrap_or(0);
            assert!(seen >= last, "{seen} after {last}");
            late += i32::from(seen < value);
            last = seen;
        }
        assert!(late > 20, "only {late} reads were late");
    }

    #[test]
    fn weak_stores_return_the_latest_write_once_they_have_converged() {
        for service in ["seq-kv", "lww-kv"] {
            let mut services = Services::new(ChaCha8Rng::seed_from_u64(2));
            for value in 1..=20 {
                ask(
                    &mut services,
                    service,
                    "n1",
                    json!({"type": "write", "key": 0, "value": value}),
                );
                services.converge("n2");
                assert_eq!(
                    ask(&mut services, service, "n2", json!({"type": "read", "key": 0}))["value"],
                    value
                );
            }
        }
    }

    #[test]
    fn timestamps_grow_and_unknown_services_are_an_error() {
        let mut services = Services::new(ChaCha8Rng::seed_from_u64(3));
        assert_eq!(
            ask(&mut services, "lin-tso", "n1", json!({"type": "ts"}))["ts"],
            1
        );
        assert_eq!(
            ask(&mut services, "lin-tso", "n2", json!({"type": "ts"}))["ts"],
            2
        );
        assert_eq!(ask(&mut services, "n9", "n1", json!({}))["code"], 1);
    }
}
