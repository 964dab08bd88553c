//! Transactions with scans and deletes.

use serde_json::{Value, json};

use crate::conformance::scripted::{Call, Data, Scripted};

tests! {
    []: keys_must_survive_a_restart, deletes_must_take_effect;
}

const CLIENT: &str = r#"
txn = 'POST /txn {{ steps|tojson }}'
txn_steps = ["scan", "delete"]

[scan]
atomic = true
supports = ["bounds", "limit", "descending"]

[fault.reindex]
do = "POST /reindex"
"#;

/// Serializable transactions, whose response has the results of their reads.
pub fn store(ignores_deletes: bool, options: &str) -> Scripted {
    let respond = move |call: &Call<'_>| {
        let steps: Vec<Value> = serde_json::from_str(&call.message.body).unwrap_or_default();
        let (mut data, mut reads) = (call.node.data(), Vec::new());
        for step in &steps {
            match (step[0].as_str()?, step[1].as_str().unwrap_or_default()) {
                ("r", key) => reads.push(json!(data.get(key))),
                ("scan", _) => reads.push(scan(&data, &step[1])?),
                ("delete", _) if ignores_deletes => {}
                ("delete", key) => drop(data.remove(key)),
                (_, key) => drop(data.insert(key.to_owned(), step[2].clone())),
            }
        }
        Some((
            200,
            if reads.len() == 1 {
                reads.remove(0)
            } else {
                reads.into()
            },
        ))
    };
    Scripted::new(respond)
        .with_client(CLIENT)
        .options(&format!("--nodes 1 -t 3s --rate 60 -c 3 {options}"))
}

/// The range is `[start, end, limit, descending]`.
fn scan(data: &Data, range: &Value) -> Option<Value> {
    let mut pairs = Vec::from_iter(data.range(range[0].as_str()?.to_owned()..range[1].as_str()?.to_owned()));
    if range[3] == true {
        pairs.reverse();
    }
    pairs.truncate(range[2].as_u64().map_or(usize::MAX, |limit| limit as usize));
    Some(json!(pairs))
}

fn killed() -> Scripted {
    store(false, "-w txn-scan -t 4s --isolation read-committed").kill(2000, &["n1"])
}

pub fn forgetful() -> Scripted {
    killed().with_start(|node| node.data().clear())
}

fn keys_must_survive_a_restart() {
    killed().gets(0, &[]);
    forgetful().gets(1, &[]).prints(&["none deleted it"]);
}

fn deletes_must_take_effect() {
    for options in [
        "-w txn-scan",
        "-w txn-register --deletes 30% -n reindex --interval 200ms",
    ] {
        let history = store(false, options).gets(0, &[]).stored("history.jsonl");
        // Deletes before maintenance are not for transactions.
        assert!(history.contains(r#""f":"txn""#) && !history.contains(r#""f":"delete""#));
        store(true, options).gets(1, &[]);
    }
}
