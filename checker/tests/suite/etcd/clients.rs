//! Seeded concurrent clients and watches of the simulated etcd.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::server::{Mutant, Server, number, text};
use super::{delete, get, leased_put, put, record, revoke, txn};

#[derive(Clone, Copy)]
pub struct Load {
    pub requests: usize,
    /// The share of requests that time out. Half of those take effect, some long after their error.
    pub timeouts: f64,
    pub watches: usize,
    pub compacts: bool,
    pub mutant: Option<Mutant>,
}

const KEYS: [&str; 4] = ["k0", "k1", "k2", "x"];

struct Run {
    load: Load,
    rng: ChaCha8Rng,
    server: Server,
    lease: usize,
}

/// Returns the requests and the watches.
pub fn simulate(seed: u64, load: Load) -> (Vec<Value>, Vec<Value>) {
    let mut run = Run {
        load,
        rng: ChaCha8Rng::seed_from_u64(seed),
        server: Server::new(),
        lease: 1,
    };
    let mut records = vec![record(1, 2, &get("k0"), &run.server.apply(&get("k0"), None))];
    // The time at which each revision was created.
    let mut created = vec![0; 2];
    for index in 0..load.requests {
        let (now, input) = (1_000 + 10 * index, run.request(index));
        let times_out = run.rng.random_bool(load.timeouts);
        let mut output = Value::Null;
        if !times_out || run.rng.random_bool(0.5) {
            let bug = run.bug();
            output = run.server.apply(&input, bug);
        }
        created.resize(run.server.revision() + 1, now);
        let call = now - run.rng.random_range(0..if times_out { 200 } else { 30 });
        records.push(match times_out {
            true => record(call, call + 50, &input, &json!({"Error": "timeout"})),
            false => record(call, now + run.rng.random_range(0..30), &input, &output),
        });
    }
    records.sort_by_key(|record| number(&record["Call"]));
    (
        records,
        (0..load.watches)
            .map(|index| run.watch(index, &created))
            .collect(),
    )
}

impl Run {
    fn below(&mut self, bound: usize) -> usize {
        self.rng.random_range(0..bound)
    }

    fn bug(&mut self) -> Option<Mutant> {
        self.load.mutant.filter(|_| self.rng.random_bool(0.5))
    }

    fn request(&mut self, index: usize) -> Value {
        let first = self.below(KEYS.len());
        let [key, second, third] = [0, 1, 2].map(|offset| KEYS[(first + offset) % KEYS.len()]);
        // Some values repeat.
        let value = &(index * self.below(4).min(1)).to_string();
        let recent = (self.server.revision() + 1).saturating_sub(self.below(8));
        let list = json!({"Type": "range-operation", "Range": {"Start": "k", "End": "l"}});
        match self.below(16) {
            0..=2 => txn([put(key, value)]),
            3 => txn([delete(key)]),
            4 => txn([put(key, value), list, delete(second), put(third, value)]),
            5 | 6 => {
                let fields = [
                    ("ExpectedRevision", "ModRevision"),
                    ("ExpectedVersion", "Version"),
                ];
                let (name, field) = fields[self.below(2)];
                let expected = self.server.field(key, field).saturating_sub(self.below(2));
                let otherwise = &[list, delete(second)][self.below(2)];
                json!({"Type": "txn", "Txn": {"Conditions": [{"Key": key, name: expected}],
                    "OperationsOnSuccess": [put(key, value)], "OperationsOnFailure": [otherwise]}})
            }
            7 | 8 => txn([leased_put(key, value, self.lease)]),
            9 => revoke(self.lease),
            10 => {
                self.lease += 1;
                json!({"Type": "leaseGrant", "LeaseGrant": {"LeaseID": self.lease}})
            }
            11 if self.load.compacts => json!({"Type": "compact", "Compact": {"Revision": recent}}),
            12 => get(key),
            _ => json!({"Type": "range", "Range": {"Start": "k", "End": "l", "Limit": self.below(3),
                "KeysOnly": self.below(3) == 0, "Revision": recent * self.below(2)}}),
        }
    }

    /// The second watch covers everything, like those that etcd's tests open on each member.
    fn watch(&mut self, index: usize, created: &[usize]) -> Value {
        let key = ["k", "", "k1"][index % 3];
        let mut next = if index == 1 {
            1
        } else {
            1 + self.below(created.len())
        };
        let request = json!({"Key": key, "WithPrefix": key != "k1", "Revision": next * self.below(2), "WithPrevKV": true});
        let mut responses = Vec::new();
        while next < created.len() {
            let last = (next + self.below(3)).min(created.len() - 1);
            let is_due = |event: &&Value| {
                (next..=last).contains(&number(&event["Revision"])) && text(&event["Key"]).starts_with(key)
            };
            let mut events: Vec<Value> = self.server.events.iter().filter(is_due).cloned().collect();
            if last <= self.server.compacted && self.below(2) == 0 {
                events
                    .iter_mut()
                    .for_each(|event| event["PrevValue"] = Value::Null);
            }
            let mut respond = |events: Vec<Value>| {
                responses.push(
                    json!({"IsProgressNotify": events.is_empty(), "Events": events, "Revision": last,
                    "Time": created[last] + 1}),
                );
            };
            match self.bug().filter(|_| !events.is_empty()) {
                Some(Mutant::WatchDropsEvent) => drop(events.remove(0)),
                Some(Mutant::WatchRepeatsEvent) => respond(events.clone()),
                Some(Mutant::WatchSplitsRevision) => respond(vec![events.remove(0)]),
                Some(Mutant::WatchReversesEvents) => events.reverse(),
                Some(Mutant::EarlyProgress) => respond(Vec::new()),
                Some(Mutant::WrongIsCreate) => events[0]["IsCreate"] = json!(events[0]["IsCreate"] == false),
                Some(Mutant::WrongPrevValue) if events[0]["PrevValue"].is_object() => {
                    events[0]["PrevValue"]["Value"] = json!({"Value": "other"});
                }
                _ => {}
            }
            respond(events);
            next = last + 1;
        }
        responses.push(json!({"Error": "canceled", "Revision": self.server.revision()}));
        json!({"Request": request, "Responses": responses})
    }
}
