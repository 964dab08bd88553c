//! Large histories of transactions that satisfy a level by construction, as JSON Lines.

use std::collections::BTreeMap;
use std::io::{self, Write};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// The strongest level that a generated history is sure to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    StrictSerializable,
    /// Read-only transactions see an old state.
    Serializable,
    StrongSnapshots,
    /// Snapshots are old.
    Snapshots,
}

impl Store {
    pub const ALL: [Store; 4] = [
        Store::StrictSerializable,
        Store::Serializable,
        Store::StrongSnapshots,
        Store::Snapshots,
    ];

    pub fn level(self) -> &'static str {
        match self {
            Store::StrictSerializable => "strict-serializable",
            Store::Serializable => "serializable",
            Store::StrongSnapshots => "strong-snapshot-isolation",
            Store::Snapshots => "snapshot-isolation",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Load {
    pub store: Store,
    pub lists: bool,
    pub transactions: u64,
    pub clients: u64,
    /// The keys in use at a time.
    pub keys: u64,
    /// The number of writes after which a key is replaced.
    pub writes_per_key: u64,
    pub seed: u64,
}

const UNKNOWN_PERCENT: u64 = 2;

/// How many commits a stale snapshot may lack.
const MAX_LAG: u64 = 20;

#[derive(Default)]
struct Running {
    /// A key, and the value if it is written.
    steps: Vec<(u64, Option<u64>)>,
    snapshot: Option<u64>,
    result: Option<(&'static str, Value)>,
}

impl Load {
    /// Ten clients, and Elle's defaults for keys.
    pub fn new(store: Store, lists: bool, transactions: u64) -> Self {
        Load {
            store,
            lists,
            transactions,
            clients: 10,
            keys: 10,
            writes_per_key: 32,
            seed: 1,
        }
    }

    /// Each transaction is invoked, takes its snapshot, commits and completes, in steps that interleave at random.
    pub fn write(self, mut out: impl Write) -> io::Result<()> {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        // By key: each value with the number of its commit.
        let mut versions: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
        let mut written = vec![0; self.keys as usize];
        let mut processes: Vec<u64> = (0..self.clients).collect();
        let mut open: BTreeMap<usize, Running> = BTreeMap::new();
        let (mut begun, mut commits, mut index) = (0, 0u64, 0);
        let mut event = |kind: &str, process: u64, value: Value| {
            index += 1;
            writeln!(
                out,
                r#"{{"index":{index},"type":"{kind}","f":"txn","process":{process},"time":{index}000,"value":{value}}}"#
            )
        };
        while begun < self.transactions || !open.is_empty() {
            let client = rng.random_range(0..self.clients) as usize;
            let Some(mut txn) = open.remove(&client) else {
                if begun < self.transactions {
                    begun += 1;
                    let mut txn = Running::default();
                    for _ in 0..rng.random_range(1..=4) {
                        let slot = rng.random_range(0..self.keys);
                        let count = &mut written[slot as usize];
                        let key = *count / self.writes_per_key * self.keys + slot;
                        let value = rng.random_bool(0.5).then_some(*count % self.writes_per_key + 1);
                        *count += u64::from(value.is_some());
                        txn.steps.push((key, value));
                    }
                    event(
                        "invoke",
                        processes[client],
                        self.execute(&txn, &BTreeMap::new(), None),
                    )?;
                    open.insert(client, txn);
                }
                continue;
            };
            let writes = || txn.steps.iter().filter_map(|&(key, value)| Some((key, value?)));
            match (txn.result.take(), txn.snapshot) {
                (Some((kind, value)), _) => {
                    event(kind, processes[client], value)?;
                    processes[client] += if kind == "info" { self.clients } else { 0 };
                    continue;
                }
                (None, None) => {
                    let is_stale =
                        matches!(self.store, Store::Serializable | Store::Snapshots) && rng.random_bool(0.3);
                    txn.snapshot =
                        Some(commits.saturating_sub(if is_stale { rng.random_range(0..MAX_LAG) } else { 0 }));
                }
                (None, Some(mut snapshot)) => {
                    if matches!(self.store, Store::StrictSerializable | Store::Serializable)
                        && writes().next().is_some()
                    {
                        snapshot = commits;
                    }
                    let last_commit = |key| {
                        versions
                            .get(&key)
                            .and_then(|list| list.last())
                            .map_or(0, |last| last.1)
                    };
                    let conflicts = writes().any(|(key, _)| last_commit(key) > snapshot);
                    let kind = match conflicts {
                        _ if rng.random_range(0..100) < UNKNOWN_PERCENT => "info",
                        true => "fail",
                        false => "ok",
                    };
                    let result = self.execute(&txn, &versions, (kind == "ok").then_some(snapshot));
                    if !conflicts && (kind == "ok" || rng.random_bool(0.5)) {
                        commits += 1;
                        writes()
                            .for_each(|(key, value)| versions.entry(key).or_default().push((value, commits)));
                    }
                    txn.result = Some((kind, result));
                }
            }
            open.insert(client, txn);
        }
        out.flush()
    }

    /// The steps, with the results of reads if there is a snapshot.
    fn execute(
        self,
        txn: &Running,
        versions: &BTreeMap<u64, Vec<(u64, u64)>>,
        snapshot: Option<u64>,
    ) -> Value {
        let steps = txn
            .steps
            .iter()
            .enumerate()
            .map(|(at, &(key, value))| match (value, snapshot) {
                (Some(value), _) => json!([if self.lists { "append" } else { "w" }, key, value]),
                (None, None) => json!(["r", key, null]),
                (None, Some(snapshot)) => {
                    let all = versions.get(&key).map_or(&[][..], |list| list);
                    let visible = all[..all.partition_point(|version| version.1 <= snapshot)].iter();
                    let own = txn.steps[..at]
                        .iter()
                        .filter(|step| step.0 == key)
                        .filter_map(|step| step.1);
                    let mut values = visible.map(|version| version.0).chain(own);
                    match self.lists {
                        true => json!(["r", key, values.collect::<Vec<_>>()]),
                        false => json!(["r", key, values.next_back()]),
                    }
                }
            });
        steps.collect()
    }
}
