//! The reports of etcd's robustness tests.

use crate::framework::Sandbox;

tests! {
    []: watches_are_checked_or_named_as_unchecked, a_damaged_file_is_named,
        a_copied_or_missing_client_is_no_violation;
}

const OPERATIONS: &str = r#"
{"ClientId": 1, "Call": 1, "Return": 2, "Output": {"Revision": 2}, "Input": {"Type": "txn", "Txn":
  {"OperationsOnSuccess": [{"Type": "put-operation", "Put": {"Key": "k", "Value": {"Value": "a"}}}]}}}
{"ClientId": 1, "Call": 3, "Return": 4, "Input": {"Type": "range", "Range": {"Start": "k"}}, "Output":
  {"Revision": 2, "Range": {"KVs": [{"Key": "k", "Value": {"Value": "a"}, "ModRevision": 2}]}}}
"#;

const WATCH: &str =
    r#"{"Request": {"Key": "k", "Revision": 2}, "Responses": [{"IsProgressNotify": true, "Revision": 2}]}"#;

fn watches_are_checked_or_named_as_unchecked(sandbox: &Sandbox) {
    sandbox.write("run/client-1/operations.json", OPERATIONS);
    sandbox.write("run/client-1/watch.json", WATCH);
    sandbox.expect(
        "check run --report page.html",
        1,
        &["watch: invalid", "client-1/watch.json:1", "report: page.html"],
    );
    sandbox.expect(
        "check run --results use --nil-read absent",
        1,
        &["watch: invalid"],
    );
    sandbox.expect("check run/client-1/operations.json", 0, &["Not checked: watches"]);
    sandbox.expect(
        "check run --model versioned-register",
        0,
        &["Not checked", "conditions", "watches"],
    );
    sandbox.write("run/client-1/watch.json", "{}");
    sandbox.expect("check run", 254, &["watch.json:1", "not a watch"]);
}

fn a_damaged_file_is_named() {
    let torn = "{\n\"ClientId\": 2,\n\"Input\":";
    for (name, text, code, words) in [
        ("client-0/operations.json", "", 2, "is empty"),
        ("client-0/operations.json", torn, 2, "is truncated"),
        ("client-2/operations.json", torn, 2, "is truncated"),
        (
            "client-2/operations.json",
            "{}",
            254,
            ":1: this is not an operation",
        ),
        ("client-2/watch.json", "", 2, "is empty"),
        ("client-2/watch.json", torn, 2, "is truncated"),
    ] {
        let sandbox = Sandbox::new();
        sandbox.write("run/client-1/operations.json", OPERATIONS);
        sandbox.write(&format!("run/{name}"), text);
        sandbox.expect("check run", code, &[name, words]);
    }
}

fn a_copied_or_missing_client_is_no_violation(sandbox: &Sandbox) {
    let (put, get) = OPERATIONS.split_at(OPERATIONS.rfind("{\"ClientId").expect("two records"));
    for (name, text) in [("client-1", put), ("client-2", get), ("merged", OPERATIONS)] {
        sandbox.write(&format!("{name}/operations.json"), text);
    }
    sandbox.expect("check .", 0, &["clients (2)"]);
    let alone = "check client-2/operations.json --model versioned-register";
    sandbox.expect(alone, 2, &["only one client"]);
    let file = sandbox.path("client-1/operations.json");
    std::fs::rename(&file, file.with_extension("json.gz")).expect("renamed");
    sandbox.expect("check .", 254, &["client-1/operations.json"]);
}
