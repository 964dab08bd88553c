//! Reading is linear in every format: `cargo bench -p perjury-checker --bench reading [-- NAME]`.
//!
//! Prints a Markdown table with the CPU time to read N and 10 N operations from memory, the fastest of three runs each.
//! `PERJURY_OPERATIONS` sets N (20,000).

use std::hint::black_box;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use perjury_checker::formats::{FileFormat, open, transactions};
use perjury_checker::generate::{Generator, Recipe};
use serde_json::{Value, json};

fn cpu() -> Duration {
    Duration::from(clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("every system has this clock"))
}

/// A register history on 100 keys, as `perjury generate` writes it.
fn generated(format: FileFormat, operations: u64) -> String {
    let recipe = Recipe {
        operations,
        keys: if format == FileFormat::EtcdLog { 1 } else { 100 },
        ..Recipe::default()
    };
    let mut file = Vec::new();
    for event in Generator::new(&recipe) {
        format
            .write(&event, &mut file)
            .expect("every format of events holds registers");
    }
    String::from_utf8(file).expect("histories are text")
}

fn join(count: u64, separator: &str, item: impl Fn(u64) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(separator)
}

/// The two events of a transaction.
fn transaction(number: u64, steps: &Value) -> [Value; 2] {
    ["invoke", "ok"].map(|kind| json!({"process": number % 10, "type": kind, "f": "txn", "value": steps}))
}

fn appends(count: u64, separator: &str, print: fn(&Value) -> String) -> String {
    join(count, separator, |n| {
        let steps = json!([["append", n / 4, n % 4], ["r", n / 4, Vec::from_iter(0..=n % 4)]]);
        transaction(n, &steps).each_ref().map(print).join(separator)
    })
}

/// One transaction that reads each of its appends.
fn long_transaction(count: u64, print: fn(&Value) -> String) -> String {
    let steps = (0..count).flat_map(|n| [json!(["append", n, 1]), json!(["r", n, [1]])]);
    transaction(0, &steps.collect()).each_ref().map(print).join("\n")
}

fn compact(json: &Value) -> String {
    json.to_string()
}

fn pretty(json: &Value) -> String {
    format!("{json:#}")
}

type Case = (&'static str, fn(u64) -> String);

const HISTORIES: [Case; 11] = [
    ("jsonl", |n| generated(FileFormat::Jsonl, n)),
    ("json, one line", |n| {
        format!(
            "[{}]",
            generated(FileFormat::Json, n).trim_end().replace('\n', ",")
        )
    }),
    ("json, indented", |n| {
        generated(FileFormat::Json, n)
            .replace(",\"", ",\n  \"")
            .replace("\":", "\": ")
    }),
    ("json, with unused fields", |n| {
        generated(FileFormat::Json, n).replace("\"f\":", "\"host\":\"a\",\"debug\":{\"retries\":[1]},\"f\":")
    }),
    ("json, one value", |n| {
        let write = json!({"process": 0, "type": "invoke", "f": "write", "value": Vec::from_iter(0..10 * n)});
        pretty(&write)
    }),
    ("edn", |n| generated(FileFormat::Edn, n)),
    ("etcd-log", |n| generated(FileFormat::EtcdLog, n)),
    ("kv-log", |n| generated(FileFormat::KvLog, n)),
    ("operations", |n| {
        join(n, "\n", |n| {
            compact(
                &json!({"client": n % 10, "op": "put", "key": n % 100, "value": n, "call": n, "return": n + 5}),
            )
        })
    }),
    ("etcd-operations", |n| {
        join(n, "\n", |n| {
            let input = json!({"Type": "range", "Range": {"Start": n % 100}});
            compact(&json!({"ClientID": n % 10, "Input": input, "Call": n, "Output": {}, "Return": n + 5}))
        })
    }),
    ("csv", |n| {
        let rows = join(n, "\n", |n| {
            format!("c{},write,k{},{n},{n},{}", n % 10, n % 100, n + 5)
        });
        format!("client,op,key,value,start,end\n{rows}")
    }),
];

const TRANSACTIONS: [Case; 8] = [
    ("transactions, a line each", |n| appends(n, "\n", compact)),
    ("transactions, one line", |n| {
        format!("[{}]", appends(n, ",", compact))
    }),
    ("transactions, indented", |n| {
        format!("[{}]", appends(n, ",\n", pretty))
    }),
    ("transactions, edn", |n| {
        appends(n, "\n", |json| {
            compact(json)
                .replace("\":", " ")
                .replace("\",", " ")
                .replace('"', ":")
        })
    }),
    ("one transaction, one line", |n| long_transaction(n, compact)),
    ("one transaction, indented", |n| long_transaction(n, pretty)),
    ("plume", |n| {
        join(n, "\n", |n| {
            format!("r({0},0,{1},{n})\nw({0},{n},{1},{n})", n % 100, n % 10)
        })
    }),
    ("dbcop", |n| {
        let write =
            |n| json!({"events": [{"Write": {"variable": n % 100, "version": n}}], "committed": true});
        format!("[[{}]]", join(n, ",", |n| compact(&write(n))))
    }),
];

fn main() {
    let small = std::env::var("PERJURY_OPERATIONS").map_or(20_000, |size| size.parse().expect("a number"));
    let filter = std::env::args().skip(1).find(|word| !word.starts_with('-'));
    let history: fn(&[u8]) = |file| drop(black_box(open(file, None).expect("a history")));
    let direct: fn(&[u8]) = |file| drop(black_box(transactions::read(file).expect("transactions")));
    println!(
        "| file | {small}, CPU ms | {}, CPU ms | ratio | MB/s |",
        10 * small
    );
    println!("|---|--:|--:|--:|--:|");
    let cases = HISTORIES.map(|case| (case, history)).into_iter();
    for ((name, write), read) in cases.chain(TRANSACTIONS.map(|case| (case, direct))) {
        if filter.as_ref().is_some_and(|filter| !name.contains(filter)) {
            continue;
        }
        let [(few, _), (many, bytes)] = [small, 10 * small].map(|size| {
            let file = write(size);
            let run = |_| {
                let before = cpu();
                read(file.as_bytes());
                cpu() - before
            };
            let fastest = (0..3).map(run).min().unwrap_or_default();
            (fastest.as_secs_f64() * 1e3, file.len() as f64)
        });
        println!(
            "| {name} | {few:.1} | {many:.1} | {:.1} | {:.0} |",
            many / few,
            bytes / 1e3 / many
        );
    }
}
