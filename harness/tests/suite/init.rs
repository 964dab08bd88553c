//! `perjury init`.

use std::path::Path;
use std::process::Command;

use perjury_external::systems;

fn init(folder: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_perjury"));
    let output = command
        .arg("init")
        .args(arguments)
        .current_dir(folder)
        .output()
        .expect("the program runs");
    (
        output.status.code(),
        String::from_utf8_lossy(&output.stdout).into_owned(),
    )
}

/// The service that the gRPC template assumes.
const PROTO: &str = "syntax = 'proto3';
service KV { rpc Get(M) returns (M); rpc Put(M) returns (M); rpc Status(M) returns (M); }
message M { string key = 1; string value = 2; bool success = 3; string error = 4; bool is_leader = 5; }";

#[test]
fn each_template_is_a_valid_system_file_also_with_its_optional_keys() {
    for protocol in [
        "http", "grpc", "text", "redis", "sql", "driver", "embedded", "service",
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        let (code, printed) = init(folder.path(), &[protocol, "--name", "store"]);
        assert_eq!(code, Some(0));
        assert!(printed.contains("try ./store.toml"), "{printed}");
        assert_eq!(folder.path().join("driver.py").exists(), protocol == "driver");
        std::fs::write(folder.path().join("store.proto"), PROTO).expect("written");
        std::fs::create_dir(folder.path().join("third_party")).expect("created");
        let path = folder.path().join("store.toml");
        let text = std::fs::read_to_string(&path).expect("the file");
        let is_optional_key = |line: &&str| {
            line.split_once(" = ")
                .is_some_and(|(key, _)| !key.trim().contains(' ') && key != "read")
        };
        let uncommented = text
            .lines()
            .map(|line| line.strip_prefix("# ").filter(is_optional_key).unwrap_or(line));
        let uncommented = uncommented.collect::<Vec<_>>().join("\n");
        assert_ne!(uncommented.trim(), text.trim());
        for text in [text, uncommented] {
            std::fs::write(&path, text).expect("written");
            if let Err(error) = systems::open(&path.to_string_lossy(), &Default::default(), true) {
                panic!("{error}");
            }
        }
    }
}

#[test]
fn nothing_is_overwritten_or_written_elsewhere() {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("driver.py"), "mine").expect("written");
    assert_eq!(init(folder.path(), &["driver"]).0, Some(254));
    assert_eq!(init(folder.path(), &["--name", "../outside"]).0, Some(254));
    assert_eq!(std::fs::read_dir(folder.path()).expect("a folder").count(), 1);
    assert_eq!(
        std::fs::read_to_string(folder.path().join("driver.py")).expect("the file"),
        "mine"
    );
}
