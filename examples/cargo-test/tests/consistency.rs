//! Consistency tests of `mykv`. Run them with `cargo test` or `cargo nextest run`.

use std::time::Duration;

use perjury::checker::{self, Finding, History, models::Cell};
use perjury::{Client, ClientError, Node, Operation, Response, Test, Value, Workload};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

struct LineClient;

impl Client for LineClient {
    type Connection = BufReader<TcpStream>;

    async fn connect(&self, node: &Node) -> Result<Self::Connection, ClientError> {
        Ok(BufReader::new(TcpStream::connect(node.address("tcp")).await?))
    }

    async fn invoke(
        &self,
        connection: &mut Self::Connection,
        operation: Operation,
    ) -> Result<Response, ClientError> {
        let request = match operation {
            Operation::Read { key } => format!("GET {key}\n"),
            Operation::Write { key, value } => format!("PUT {key} {value}\n"),
            other => panic!("mykv has no {other:?}"),
        };
        connection.write_all(request.as_bytes()).await?;
        let mut line = String::new();
        connection.read_line(&mut line).await?;
        Ok(match line.strip_suffix('\n').ok_or("connection reset")? {
            "OK" => Response::OK,
            "NIL" => Response::Ok(Value::Nil),
            // A write that reached no majority may still be on some replicas.
            "ERROR" => Response::Unknown("no majority".to_owned()),
            number => Response::Ok(Value::Int(number.parse()?)),
        })
    }
}

fn mykv() -> perjury::Result<Test> {
    Ok(Test::from_file("tests/mykv.toml")?
        .set("binary", env!("CARGO_BIN_EXE_mykv"))
        .client(LineClient)
        // Without a seed, each run has different faults.
        .seed(1)
        .rate(50.0)
        .time_limit(Duration::from_secs(10)))
}

#[test]
fn survives_partitions_and_crashes() -> perjury::Result<()> {
    mykv()?.nemesis("partition,kill").run()?.assert_valid();
    Ok(())
}

/// Change `assert_invalid` to `assert_valid` to see what a failing test prints.
#[test]
fn local_reads_are_stale_during_a_partition() -> perjury::Result<()> {
    let test = mykv()?.set("reads", "local").nemesis("partition-one");
    test.run()?.assert_invalid();
    Ok(())
}

/// One hot key, with four reads for each write.
#[derive(Default)]
struct HotKey {
    written: i64,
}

impl Workload for HotKey {
    fn next(&mut self, _client: usize, random: u64) -> Operation {
        if random % 5 < 4 {
            return Operation::read("hot");
        }
        self.written += 1;
        Operation::write("hot", self.written)
    }

    fn check(&self, history: &History, options: &checker::Options) -> Vec<Finding> {
        vec![checker::check(history, &Cell::register(), options)]
    }
}

#[test]
fn a_hot_key_survives_pauses() -> perjury::Result<()> {
    let test = mykv()?.custom_workload(HotKey::default()).nemesis("pause");
    test.run()?.assert_valid();
    Ok(())
}

/// A hunt varies the faults and the load by itself. Shrinking then reduces a failure to the faults that it needs.
#[test]
fn a_hunt_finds_the_stale_reads_and_shrinks_them() -> perjury::Result<()> {
    let test = || Ok::<_, perjury::Error>(mykv()?.set("reads", "local"));
    let hunt = test()?
        .nemesis("partition-one")
        .interval(Duration::from_secs(1))
        .time_limit(Duration::from_secs(5))
        .hunt(Duration::from_secs(8))?;
    let [failure, ..] = hunt.failures() else {
        panic!("{hunt}")
    };
    let smaller = test()?.shrink(failure, Duration::from_secs(24))?;
    let smaller = smaller.expect("the failure recurs");
    smaller.assert_invalid();
    assert!(smaller.history().faults.len() <= failure.history().faults.len());
    Ok(())
}
