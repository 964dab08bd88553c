//! `perjury::Test` when something goes wrong. `examples/cargo-test` has the cases in which it works.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use libtest_mimic::{Failed, Trial};
use perjury::checker::{Finding, History, Options};
use perjury::{Client, ClientError, ErrorKind, Node, Operation, Response, Test, Value, Verdict, Workload};

use crate::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    let mut trials = vec![
        Trial::test("library: a violation panics with its evidence", violation),
        Trial::test("library: concurrent tests do not share ports", concurrent),
        Trial::test("library: a panic leaves no node running", panic_in_workload),
        Trial::test(
            "library: a client's mistake is an error, not a verdict",
            mistakes_of_clients,
        ),
        Trial::test(
            "library: many results of the wrong shape are not valid",
            wrong_shapes,
        ),
        Trial::test("library: a client performs the operations of a model", own_model),
        Trial::test("library: load options reach a client", load_options),
        Trial::test("library: invalid options are usage errors", invalid_options),
    ];
    for workload in ["queue", "kafka", "kafka-txn", "watch", "lock", "unique-ids"] {
        trials.push(Trial::test(
            format!("library: a client runs {workload}"),
            move || messaging(workload),
        ));
    }
    trials
}

fn test_of(folder: &Path, mistake: &str) -> Result<Test, Failed> {
    write(folder, &store_file(mistake)?)?;
    let test = Test::from_file(folder.join("mykv.toml"))?;
    Ok(test
        .store(folder.join("runs"))
        .time_limit(Duration::from_secs(4))
        .rate(100.0))
}

fn own_model() -> Result<(), Failed> {
    const MODEL: &str = "[client]\ncreate = true\n[model.seats]\nstate.left = 2\n\
        add = { args.n = [1], when = 'left >= n', then.left = 'left - n' }\nget.returns = 'left'";
    let (folder, file) = (tempfile::tempdir()?, store_file("none")?);
    write(
        folder.path(),
        &[file.split("[client]").next().unwrap_or_default(), MODEL].concat(),
    )?;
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
        let test = Test::from_file(folder.path().join("mykv.toml"))?.store(folder.path().join("runs"));
        assert_eq!(
            test.time_limit(Duration::from_secs(2))
                .client(client)
                .run()?
                .verdict(),
            verdict
        );
    }
    Ok(())
}

fn violation() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let report = test_of(folder.path(), "reads-a-cache")?.seed(4711).run()?;
    let panic = catch_unwind(AssertUnwindSafe(|| report.assert_valid())).expect_err("a panic");
    let message = panic.downcast_ref::<String>().ok_or("no message")?;
    for part in ["INVALID", "PERJURY_SEED=4711 cargo test", "report.html"] {
        assert!(message.contains(part), "{message}");
    }
    assert!(report.html_path().is_file());
    expect(
        perjury(
            folder.path(),
            &["check", &report.html_path().with_file_name("").to_string_lossy()],
        )?,
        1,
        &[],
    )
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

fn load_options() -> Result<(), Failed> {
    let (folder, client) = (tempfile::tempdir()?, Registers::default());
    let seen = Arc::clone(&client.seen);
    let test = || test_of(folder.path(), "none").map(|test| test.nodes(1).workload("cas").pipeline(3));
    let loaded = test()?.value_size(1_000).deletes(20).bursts(true);
    loaded.multiplexed_client(client).run()?.assert_valid();
    assert_eq!(*seen.lock()?, ["delete", "full pipeline", "padding"].into());
    for (test, message) in [
        (test()?.client(Registers::default()), "multiplexed_client"),
        (test()?.deletes(51), "expected 0.1% to 50%"),
    ] {
        assert!(
            test.run().is_err_and(|error| error.to_string().contains(message)),
            "{message}"
        );
    }
    Ok(())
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
fn messaging(workload: &str) -> Result<(), Failed> {
    let run = |is_faulty: bool| -> Result<Verdict, Failed> {
        let (folder, lists) = (tempfile::tempdir()?, Mutex::new(BTreeMap::new()));
        let client = move |_: Node, operation: Operation| {
            let (f, key, value) = match operation {
                Operation::Custom { name, key, value } => (name, key, value),
                Operation::Write { key, value } => ("write".to_owned(), key, value),
                other => panic!("{other:?}"),
            };
            let mut lists = lists.lock().expect("no panic");
            std::future::ready(Ok(broker(&mut lists, is_faulty, &f, &key, &value)))
        };
        let test = test_of(folder.path(), "none")?
            .nodes(1)
            .time_limit(Duration::from_secs(3));
        Ok(test
            .recovery_limit(Duration::from_secs(3))
            .workload(workload)
            .client(client)
            .run()?
            .verdict())
    };
    assert_eq!([run(false)?, run(true)?], [Verdict::Valid, Verdict::Invalid]);
    Ok(())
}

/// Every other send returns no offset, which makes its outcome indeterminate.
fn wrong_shapes() -> Result<(), Failed> {
    let (folder, lists) = (tempfile::tempdir()?, Mutex::new(BTreeMap::new()));
    let client = move |_: Node, operation: Operation| {
        let Operation::Custom { name, key, value } = operation else {
            panic!("{operation:?}")
        };
        let response = broker(&mut lists.lock().expect("no panic"), false, &name, &key, &value);
        let is_wrong = name == "send" && matches!(value, Value::Int(message) if message % 2 == 0);
        std::future::ready(Ok(if is_wrong { Response::OK } else { response }))
    };
    let test = test_of(folder.path(), "none")?
        .nodes(1)
        .time_limit(Duration::from_secs(2));
    assert_eq!(
        test.workload("kafka").client(client).run()?.verdict(),
        Verdict::Unknown
    );
    Ok(())
}

fn concurrent() -> Result<(), Failed> {
    let run = || -> Result<Verdict, Failed> {
        let folder = tempfile::tempdir()?;
        Ok(test_of(folder.path(), "none")?.rate(50.0).run()?.verdict())
    };
    std::thread::scope(|scope| {
        for thread in [(); 4].map(|()| scope.spawn(run)) {
            // Clusters with the same ports would fail to start, or serve each other's clients. On a busy machine, the verdict
            // may be unknown.
            assert_ne!(thread.join().expect("no panic")?, Verdict::Invalid);
        }
        Ok(())
    })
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

fn panic_in_workload() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let addresses: Arc<Mutex<Vec<SocketAddr>>> = Arc::default();
    let seen = Arc::clone(&addresses);
    let client = move |node: Node, _| {
        assert!(TcpStream::connect(node.address("http")).is_ok());
        seen.lock().expect("a lock").push(node.address("http"));
        async { Ok(Response::Ok(Value::Nil)) }
    };
    let test = test_of(folder.path(), "none")?
        .client(client)
        .custom_workload(Panics);
    assert!(catch_unwind(AssertUnwindSafe(|| test.run())).is_err());
    let addresses = addresses.lock().expect("a lock");
    assert!(addresses.len() >= 3);
    assert!(
        addresses
            .iter()
            .all(|address| TcpStream::connect(address).is_err())
    );
    Ok(())
}

fn mistakes_of_clients() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let wrong_port = |node: Node, _| async move { Ok(Response::Failed(node.address("grpc").to_string())) };
    let error = test_of(folder.path(), "none")?
        .client(wrong_port)
        .run()
        .expect_err("an error");
    assert_eq!(error.kind(), ErrorKind::Harness);
    assert!(error.to_string().contains("has no port"), "{error}");
    expect(
        perjury(folder.path(), &["replay", "--store", "runs"])?,
        254,
        &["cargo test"],
    )?;

    let wrong_response = |_, _| async { Ok(Response::Mismatch) };
    let error = test_of(folder.path(), "none")?
        .client(wrong_response)
        .run()
        .expect_err("an error");
    assert!(error.to_string().contains("Mismatch"), "{error}");

    // A client that cannot parse any response proves nothing about the system.
    let unparsed = |_, _| async { Err("invalid digit".into()) };
    let test = test_of(folder.path(), "none")?
        .client(unparsed)
        .recovery_limit(Duration::from_secs(3));
    assert!(
        !test
            .run()
            .is_ok_and(|report| report.verdict() != Verdict::Unknown)
    );
    Ok(())
}

fn invalid_options() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let changes: [fn(Test) -> Test; 8] = [
        |test| test.nemesis("earthquake"),
        |test| test.workload("gardening"),
        |test| test.expect("perfection"),
        |test| test.set("unused", 1),
        |test| test.nodes(0),
        |test| test.nodes(99),
        |test| test.concurrency(0),
        |test| test.rate(f64::NAN),
    ];
    for change in changes {
        let error = change(test_of(folder.path(), "none")?)
            .run()
            .expect_err("an error");
        assert_eq!(error.kind(), ErrorKind::Usage, "{error}");
    }
    assert!(!folder.path().join("runs").exists());
    let missing = Test::from_file("no/such.toml").expect_err("an error");
    assert_eq!(missing.kind(), ErrorKind::Usage);
    Ok(())
}
