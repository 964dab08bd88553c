//! `perjury::Test` when something goes wrong. `examples/cargo-test` has the cases in which it works.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use perjury::checker::{Finding, History, Options};
use perjury::{Client, ClientError, ErrorKind, Node, Operation, Response, Test, Value, Verdict, Workload};

use super::system::{library_test, store};
use crate::framework::{Sandbox, USAGE};

tests! {
    []: a_violation_panics_with_its_evidence, concurrent_tests_do_not_share_ports, a_panic_leaves_no_node_running,
        a_client_bug_is_an_error_and_no_verdict, many_results_of_the_wrong_shape_are_not_valid,
        a_client_performs_the_operations_of_a_model, load_options_reach_a_client, invalid_options_are_usage_errors;
    ..["queue", "kafka", "kafka-txn", "watch", "lock", "unique-ids"].map(|workload| {
        test!(format!("a_client_runs_{workload}"), move |sandbox: &Sandbox| run_broker(sandbox, workload))
    });
}

fn test_of(sandbox: &Sandbox, bug: &str, seconds: u64) -> Test {
    store(sandbox, bug);
    let test = library_test(sandbox).rate(100.0);
    test.time_limit(Duration::from_secs(seconds))
}

#[track_caller]
fn verdict_of(test: Test) -> Verdict {
    test.run().expect("a report").verdict()
}

fn a_client_performs_the_operations_of_a_model(sandbox: &Sandbox) {
    let model = "[model.seats]\nstate.left = 2\n\
        add = { args.n = [1], when = 'left >= n', then.left = 'left - n' }\nget.returns = 'left'";
    store(sandbox, "none").client("create = true").append(model);
    for (has_race, verdict) in [(false, Verdict::Valid), (true, Verdict::Invalid)] {
        let shows = Arc::new(Mutex::new(Vec::<i64>::new()));
        let client = move |_: Node, operation: Operation| {
            let Operation::Custom { name, key, .. } = operation else {
                panic!("unexpected {operation:?}")
            };
            let mut all = shows.lock().expect("no panic");
            let response = match (&*name, key.parse::<usize>()) {
                ("get", Ok(id)) => Response::Ok(all[id].into()),
                ("add", Ok(id)) if all[id] <= 0 => Response::Mismatch,
                ("add", Ok(id)) => {
                    if has_race {
                        drop(all);
                        std::thread::sleep(Duration::from_millis(10));
                        all = shows.lock().expect("no panic");
                    }
                    all[id] -= 1;
                    Response::OK
                }
                _ => {
                    all.push(2);
                    Response::Ok(Value::Int(all.len() as i64 - 1))
                }
            };
            async move { Ok(response) }
        };
        let test = library_test(sandbox).time_limit(Duration::from_secs(2));
        assert_eq!(verdict_of(test.client(client)), verdict);
    }
}

fn a_violation_panics_with_its_evidence(sandbox: &Sandbox) {
    let test = test_of(sandbox, "reads-a-cache", 4).seed(4711);
    let report = test.run().expect("a report");
    let panic = catch_unwind(AssertUnwindSafe(|| report.assert_valid())).expect_err("a panic");
    let message = panic.downcast_ref::<String>().expect("a message");
    for part in ["INVALID", "PERJURY_SEED=4711 cargo test", "report.html"] {
        assert!(message.contains(part), "{message}");
    }
    assert!(report.html_path().is_file());
    let run = report.html_path().with_file_name("");
    sandbox.expect(&format!("check '{}'", run.display()), 1, &[]);
}

/// Registers in memory, and what their client has seen of the load.
#[derive(Default)]
struct Registers {
    values: Mutex<BTreeMap<String, Value>>,
    seen: Arc<Mutex<BTreeSet<&'static str>>>,
}

impl Client for Registers {
    /// The number of outstanding requests.
    type Connection = Rc<Cell<u32>>;

    async fn connect(&self, _: &Node) -> Result<Self::Connection, ClientError> {
        Ok(Rc::default())
    }

    async fn invoke(
        &self,
        outstanding: &mut Self::Connection,
        operation: Operation,
    ) -> Result<Response, ClientError> {
        outstanding.set(outstanding.get() + 1);
        tokio::time::sleep(Duration::from_millis(10)).await;
        let (mut values, mut seen) = (
            self.values.lock().expect("no panic"),
            self.seen.lock().expect("no panic"),
        );
        assert!(outstanding.get() <= 3);
        seen.extend((outstanding.replace(outstanding.get() - 1) == 3).then_some("full pipeline"));
        let read = |key: &String| values.get(key).cloned().unwrap_or_default();
        let (key, value) = match operation {
            Operation::Read { key } => return Ok(Response::Ok(read(&key))),
            Operation::Cas { key, old, .. } if read(&key) != old => return Ok(Response::Mismatch),
            Operation::Cas { key, new: value, .. } | Operation::Write { key, value } => (key, value),
            Operation::Delete { key } => (key, Value::Nil),
            other => panic!("{other:?}"),
        };
        seen.insert(match value {
            Value::Nil => "delete",
            Value::Text(_) => "padding",
            _ => "integer",
        });
        values.insert(key, value);
        Ok(Response::OK)
    }
}

fn load_options_reach_a_client(sandbox: &Sandbox) {
    let client = Registers::default();
    let seen = Arc::clone(&client.seen);
    let test = || test_of(sandbox, "none", 4).nodes(1).workload("cas").pipeline(3);
    let loaded = test().value_size(1_000).deletes(20).bursts(true);
    let report = loaded.multiplexed_client(client).run();
    report.expect("a report").assert_valid();
    let expected = BTreeSet::from(["delete", "full pipeline", "padding"]);
    assert_eq!(*seen.lock().expect("no panic"), expected);
    for (test, message) in [
        (test().client(Registers::default()), "multiplexed_client"),
        (test().deletes(51), "expected 0.1% to 50%"),
    ] {
        let error = test.run().expect_err(message);
        assert!(error.to_string().contains(message), "{error}");
    }
}

/// A broker in memory. With `is_faulty`, it drops every tenth message, grants every lock and repeats IDs.
fn broker(
    lists: &mut BTreeMap<String, Vec<Value>>,
    is_faulty: bool,
    f: &str,
    key: &str,
    value: &Value,
) -> Response {
    let list = lists.entry(key.to_owned()).or_default();
    let next = list.len() as i64 + 1;
    match (f, value) {
        ("enqueue" | "send" | "write", Value::Int(number)) if is_faulty && number % 10 == 0 => {
            Response::Ok(next.into())
        }
        ("acquire", _) if !is_faulty && !list.is_empty() => Response::Mismatch,
        ("generate", _) if is_faulty => Response::Ok(next.into()),
        ("enqueue" | "send" | "write" | "acquire" | "generate", _) => {
            list.push(value.clone());
            Response::Ok(next.into())
        }
        ("poll" | "watch", Value::Int(from)) => {
            let records = (1..).zip(list.iter()).filter(|(offset, _)| offset >= from);
            let records = records.map(|(offset, message)| vec![Value::Int(offset), message.clone()].into());
            Response::Ok(records.collect::<Vec<Value>>().into())
        }
        ("log_txn", Value::List(steps)) => {
            let run = |step: &Value| {
                let Value::List(step) = step else { panic!("{step}") };
                let [Value::Text(f), Value::Text(key), value] = &step[..] else {
                    panic!("{step:?}")
                };
                match broker(lists, is_faulty, f, key, value) {
                    Response::Ok(result) => result,
                    other => panic!("{other:?}"),
                }
            };
            Response::Ok(steps.iter().map(run).collect::<Vec<_>>().into())
        }
        _ => Response::Ok(list.pop().unwrap_or_default()),
    }
}

/// The client is the whole system here.
fn run_broker(sandbox: &Sandbox, workload: &str) {
    for (is_faulty, verdict) in [(false, Verdict::Valid), (true, Verdict::Invalid)] {
        let lists = Mutex::new(BTreeMap::new());
        let client = move |_: Node, operation: Operation| {
            let (f, key, value) = match operation {
                Operation::Custom { name, key, value } => (name, key, value),
                Operation::Write { key, value } => ("write".to_owned(), key, value),
                other => panic!("{other:?}"),
            };
            let mut lists = lists.lock().expect("no panic");
            std::future::ready(Ok(broker(&mut lists, is_faulty, &f, &key, &value)))
        };
        let test = test_of(sandbox, "none", 3).nodes(1).workload(workload);
        let test = test.recovery_limit(Duration::from_secs(3));
        assert_eq!(verdict_of(test.client(client)), verdict);
    }
}

/// Every other send returns no offset, which makes its outcome indeterminate.
fn many_results_of_the_wrong_shape_are_not_valid(sandbox: &Sandbox) {
    let lists = Mutex::new(BTreeMap::new());
    let client = move |_: Node, operation: Operation| {
        let Operation::Custom { name, key, value } = operation else {
            panic!("{operation:?}")
        };
        let response = broker(&mut lists.lock().expect("no panic"), false, &name, &key, &value);
        let is_wrong = name == "send" && matches!(value, Value::Int(message) if message % 2 == 0);
        std::future::ready(Ok(if is_wrong { Response::OK } else { response }))
    };
    let test = test_of(sandbox, "none", 2).nodes(1).workload("kafka");
    assert_eq!(verdict_of(test.client(client)), Verdict::Unknown);
}

/// Clusters with the same ports would fail to start, or serve each other's clients. On a busy machine, the verdict may be unknown.
fn concurrent_tests_do_not_share_ports(_: &Sandbox) {
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let sandbox = Sandbox::new();
                let test = test_of(&sandbox, "none", 4).rate(50.0);
                assert_ne!(verdict_of(test), Verdict::Invalid);
            });
        }
    });
}

struct Panics;

impl Workload for Panics {
    fn next(&mut self, _: usize, _: u64) -> Operation {
        panic!("as planned")
    }

    fn check(&self, _: &History, _: &Options) -> Vec<Finding> {
        Vec::new()
    }
}

fn a_panic_leaves_no_node_running(sandbox: &Sandbox) {
    let addresses: Arc<Mutex<Vec<SocketAddr>>> = Arc::default();
    let seen = Arc::clone(&addresses);
    let client = move |node: Node, _| {
        assert!(TcpStream::connect(node.address("http")).is_ok());
        seen.lock().expect("a lock").push(node.address("http"));
        async { Ok(Response::Ok(Value::Nil)) }
    };
    let test = test_of(sandbox, "none", 4).client(client).custom_workload(Panics);
    assert!(catch_unwind(AssertUnwindSafe(|| test.run())).is_err());
    let addresses = addresses.lock().expect("a lock");
    assert!(addresses.len() >= 3);
    for address in addresses.iter() {
        assert!(TcpStream::connect(address).is_err(), "{address}");
    }
}

fn a_client_bug_is_an_error_and_no_verdict(sandbox: &Sandbox) {
    let test = || test_of(sandbox, "none", 4);
    let wrong_port = |node: Node, _| async move { Ok(Response::Failed(node.address("grpc").to_string())) };
    let error = test().client(wrong_port).run().expect_err("an error");
    assert_eq!(error.kind(), ErrorKind::Harness);
    assert!(error.to_string().contains("has no port"), "{error}");
    sandbox.expect("replay --store runs", USAGE, &["cargo test"]);

    let wrong_response = |_, _| async { Ok(Response::Mismatch) };
    let error = test().client(wrong_response).run().expect_err("an error");
    assert!(error.to_string().contains("Mismatch"), "{error}");

    // A client that cannot parse any response proves nothing about the system.
    let unparsed = |_, _| async { Err("invalid digit".into()) };
    let test = test().client(unparsed).recovery_limit(Duration::from_secs(3));
    if let Ok(report) = test.run() {
        assert_eq!(report.verdict(), Verdict::Unknown);
    }
}

fn invalid_options_are_usage_errors(sandbox: &Sandbox) {
    let test = || test_of(sandbox, "none", 4);
    for test in [
        test().nemesis("earthquake"),
        test().workload("gardening"),
        test().expect("perfection"),
        test().set("unused", 1),
        test().nodes(0),
        test().nodes(99),
        test().concurrency(0),
        test().rate(f64::NAN),
    ] {
        let error = test.run().expect_err("an error");
        assert_eq!(error.kind(), ErrorKind::Usage, "{error}");
    }
    assert!(!sandbox.path("runs").exists());
    let missing = Test::from_file("no/such.toml").expect_err("an error");
    assert_eq!(missing.kind(), ErrorKind::Usage);
}
