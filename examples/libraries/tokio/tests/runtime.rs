//! What the simulator's Tokio runtime seeds, detects and rejects.

use std::collections::HashSet;
use std::time::{Duration, Instant, SystemTime};

use perjury_sim::{
    AsyncContext, AsyncProtocol, NodeId, Operation, Report, Response, Result, Simulation, Store, Tokio,
};
use tokio::sync::Mutex;
use tokio::time::sleep;

struct Node(Mutex<Store>);

/// A crash runs no destructors, so this one must never count.
impl Drop for Node {
    fn drop(&mut self) {
        assert!(std::thread::panicking(), "dropped");
    }
}

async fn background(cx: AsyncContext<Node>) {
    let (began, nap) = (Instant::now(), Duration::from_millis(200));
    sleep(nap).await;
    assert!((nap..nap + Duration::from_millis(12)).contains(&began.elapsed()));
    match cx.setting("task").unwrap() {
        "random" => {
            for number in HashSet::<u32>::from_iter(0..32) {
                let branch = tokio::select! { () = async {} => 1, () = async {} => 2 };
                cx.trace(format!(
                    "{:?}",
                    (number, branch, rand::random::<u64>(), began, SystemTime::now())
                ));
            }
        }
        "panics" => panic!("in the background"),
        "sleeps" => std::thread::sleep(Duration::from_secs(1_000)),
        "spawn-blocking" => tokio::task::spawn_blocking(|| {}).await.unwrap(),
        "thread" => drop(std::thread::spawn(|| {})),
        other => unreachable!("{other}"),
    }
}

impl AsyncProtocol for Node {
    type Message = ();
    type Reply = ();
    type Record = ();
    type Trace = String;

    async fn recover(_: Vec<()>, cx: AsyncContext<Self>) -> Self {
        tokio::spawn(background(cx));
        Node(Mutex::default())
    }

    async fn on_request(&self, operation: Operation) -> Option<Response> {
        Some(self.0.lock().await.apply(&operation))
    }

    async fn on_message(&self, _: NodeId, (): ()) -> Option<()> {
        None
    }
}

fn hunt(task: &str) -> Result<Report> {
    let simulation = Simulation::<Tokio<Node>>::new()
        .nodes(1)
        .nemesis("none")
        .workload("register");
    let timeout = Duration::from_secs(if task == "sleeps" { 1 } else { 600 });
    simulation
        .set("task", task)
        .handler_timeout(timeout)
        .seed(1)
        .runs(3)
        .shrink(false)
        .hunt()
}

#[test]
fn hash_order_select_random_numbers_and_clocks_follow_from_the_seed() {
    hunt("random").unwrap().assert_valid();
}

#[test]
fn a_panic_in_a_detached_task_is_a_violation() {
    let report = hunt("panics").unwrap();
    report.assert_invalid();
    assert!(
        report.counterexample()[0].contains("in the background at tokio/tests/runtime.rs"),
        "{report}"
    );
}

#[test]
fn real_time_is_an_error_and_not_a_violation() {
    for (task, message) in [
        ("sleeps", "n1 has been blocked"),
        ("spawn-blocking", "another thread"),
        ("thread", "another thread"),
    ] {
        let error = hunt(task).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
}
