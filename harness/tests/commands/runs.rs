//! `perjury test`, and the runs that it stores.

use std::io::{Read, Write};
use std::net::TcpStream;

use perjury_results::NODE_DATA;

use super::{assert_contains, expect_usage_error};
use crate::framework::Sandbox;

tests! {
    []: stored_run_can_be_checked_shown_listed_and_pruned,
        node_data_is_not_served,
        rerun_command_includes_quorum_sizes,
        expect_overrides_the_guarantee_of_the_system,
        simulated_nwr_report_compares_visibility_with_the_wars_prediction,
        a_bundled_system_rejects_a_plan_with_an_external_fault;
}

fn stored_run_can_be_checked_shown_listed_and_pruned(sandbox: &Sandbox) {
    let test = "test --nodes 3 --workload register --nemesis partition-one --time-limit 3s --interval 1s \
                --concurrency 4 --seed 11 --json";
    let tested = sandbox.expect(test, 0, &[]);
    let stderr = &tested.stderr;
    assert!(stderr.starts_with("run "), "the run's id comes first: {stderr}");
    assert_eq!(tested.json()["verdict"]["outcome"], "valid");
    let run = sandbox.path("results/runs/latest");
    let files = "test.json history.jsonl faults.json verdict.json report.html junit.xml nodes/n1.log";
    for file in files.split(' ') {
        assert!(run.join(file).exists(), "{file} is missing");
    }
    let check = format!("check '{}/history.jsonl' --model register", run.display());
    sandbox.expect(&check, 0, &[]);
    assert_contains(&sandbox.run("show latest").stdout, &["--seed 11"]);
    assert_eq!(sandbox.run("list runs --json").stdout.lines().count(), 1);
    let pruned = sandbox.run("prune --keep 0");
    assert_eq!(pruned.stdout.lines().count(), 1, "{}", pruned.stderr);
    assert_eq!(sandbox.run("list runs").stdout, "");
}

fn node_data_is_not_served(sandbox: &Sandbox) {
    let run = sandbox
        .expect("test --env sim -t 1s --seed 1 --json", 0, &[])
        .json();
    sandbox.write(&format!("results/runs/latest/{NODE_DATA}/report.html"), "private");
    let mut server = sandbox
        .start("serve --port 0")
        .until(|output| output.ends_with("/\n"));
    let (url, id) = (
        server.outcome().stdout,
        run["test"]["id"].as_str().expect("an id"),
    );
    let get = |rest: &str| {
        let mut stream = TcpStream::connect(url.split('/').nth(2).expect(&url)).expect("a connection");
        write!(stream, "GET /runs/{id}{rest} HTTP/1.0\r\nHost: localhost\r\n\r\n").expect("a request");
        let mut response = Vec::new();
        stream.read_to_end(&mut response).expect("a response");
        String::from_utf8_lossy(&response).into_owned()
    };
    // A zip does not compress its file names.
    let archive = get("/run.zip");
    assert!(archive.contains("history.jsonl") && !archive.contains(NODE_DATA));
    for separator in ["/", "%2F"] {
        let response = get(&format!("{separator}{NODE_DATA}/report.html"));
        assert!(response.starts_with("HTTP/1.0 404"), "{response}");
    }
}

fn rerun_command_includes_quorum_sizes(sandbox: &Sandbox) {
    sandbox.run("test --system nwr --n 3 --w 2 --r 2 --set reads=abd --env sim --time-limit 1s --seed 1");
    let record = sandbox.read_json("results/runs/latest/test.json");
    let rerun = record["command"].as_str().expect("a command");
    assert_contains(rerun, &["--set n=3 --set w=2 --set r=2 --set reads=abd"]);
}

fn expect_overrides_the_guarantee_of_the_system(sandbox: &Sandbox) {
    let partitioned = |options: &str, exit| {
        let test = "test --system nwr --env sim --nemesis partition --time-limit 10s --seed 1";
        sandbox.expect(&format!("{test} {options}"), exit, &[]).stdout
    };
    partitioned("--set n=2,w=1,r=1", 0);
    let verdict = partitioned("--set n=2,w=1,r=1 --expect linearizable", 1);
    assert_contains(
        &verdict,
        &["registers are linearizable (requested with --expect)"],
    );
    sandbox.expect("check results/runs/latest", 1, &[]);
    // Clients saw no anomaly here. Quorums that are too small for linearizability are not a violation by
    // themselves.
    let healthy =
        "test --system nwr --set n=3,w=1,r=2 --env sim --time-limit 2s --seed 1 --expect linearizable";
    sandbox.expect(healthy, 0, &[]);
    partitioned("--set n=3,w=1,r=2 --expect regular", 1);
}

fn simulated_nwr_report_compares_visibility_with_the_wars_prediction(sandbox: &Sandbox) {
    sandbox.run("test --system nwr --n 3 --w 1 --r 1 --env sim --time-limit 2s --seed 1");
    let report = sandbox.read("results/runs/latest/report.html");
    assert_contains(&report, &["the WARS prediction", "class=\"line predicted\""]);
    assert_contains(&report, &["predicted at exactly this delay"]);
}

fn a_bundled_system_rejects_a_plan_with_an_external_fault(sandbox: &Sandbox) {
    let plan = r#"{"steps":[{"at_ms":500,"id":1,"inject":{"kind":"external","target":{"nodes":["n1"]},
        "action":{"power-failure":{"effect":"disk-lose-pages","seed":7}}}},{"at_ms":900,"id":1,"heal":true}]}"#;
    sandbox.write("plan.json", plan);
    for environment in ["sim", "process"] {
        let line = format!("test --plan plan.json --env {environment}");
        expect_usage_error(sandbox, &line, "needs a system file");
    }
}
