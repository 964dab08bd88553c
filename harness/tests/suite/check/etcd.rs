//! The reports of etcd's robustness tests.

use super::{assert_exit, perjury};

const OPERATIONS: &str = r#"
{"ClientId": 1, "Call": 1, "Return": 2, "Output": {"Revision": 2}, "Input": {"Type": "txn", "Txn":
  {"OperationsOnSuccess": [{"Type": "put-operation", "Put": {"Key": "k", "Value": {"Value": "a"}}}]}}}
{"ClientId": 1, "Call": 3, "Return": 4, "Input": {"Type": "range", "Range": {"Start": "k"}}, "Output":
  {"Revision": 2, "Range": {"KVs": [{"Key": "k", "Value": {"Value": "a"}, "ModRevision": 2}]}}}
"#;

const WATCH: &str =
    r#"{"Request": {"Key": "k", "Revision": 2}, "Responses": [{"IsProgressNotify": true, "Revision": 2}]}"#;

#[test]
fn watches_are_checked_or_named_as_unchecked() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let client = folder.path().join("run/client-1");
    std::fs::create_dir_all(&client).expect("a folder");
    std::fs::write(client.join("operations.json"), OPERATIONS).expect("written");
    std::fs::write(client.join("watch.json"), WATCH).expect("written");
    let expect =
        |arguments, code, words: &[&str]| assert_exit(&mut perjury(folder.path(), arguments), code, words);
    expect(
        "check run --report page.html",
        1,
        &["watch: invalid", "client-1/watch.json:1", "report: page.html"],
    );
    expect(
        "check run --results use --nil-read absent",
        1,
        &["watch: invalid"],
    );
    expect("check run/client-1/operations.json", 0, &["Not checked: watches"]);
    expect(
        "check run --model versioned-register",
        0,
        &["Not checked", "conditions", "watches"],
    );
    std::fs::write(client.join("watch.json"), "{}").expect("written");
    expect("check run", 254, &["watch.json:1", "not a watch"]);
}

#[test]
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
        let folder = tempfile::tempdir().expect("a temporary folder");
        for (name, text) in [("client-1/operations.json", OPERATIONS), (name, text)] {
            let file = folder.path().join("run").join(name);
            std::fs::create_dir_all(file.parent().expect("a parent")).expect("a folder");
            std::fs::write(file, text).expect("written");
        }
        assert_exit(&mut perjury(folder.path(), "check run"), code, &[name, words]);
    }
}

#[test]
fn a_copied_or_missing_client_is_no_violation() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let (put, get) = OPERATIONS.split_at(OPERATIONS.rfind("{\"ClientId").expect("two records"));
    for (name, text) in [("client-1", put), ("client-2", get), ("merged", OPERATIONS)] {
        std::fs::create_dir(folder.path().join(name)).expect("a folder");
        std::fs::write(folder.path().join(name).join("operations.json"), text).expect("written");
    }
    let expect = |arguments, code, word| assert_exit(&mut perjury(folder.path(), arguments), code, &[word]);
    expect("check .", 0, "clients (2)");
    expect(
        "check client-2/operations.json --model versioned-register",
        2,
        "only one client",
    );
    let file = folder.path().join("client-1/operations.json");
    std::fs::rename(&file, file.with_extension("json.gz")).expect("renamed");
    expect("check .", 254, "client-1/operations.json");
}
