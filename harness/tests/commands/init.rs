//! `perjury init`.

use perjury_external::systems;

use super::assert_contains;
use crate::framework::{Sandbox, USAGE};

tests! {
    []: each_template_is_a_valid_system_file_also_with_its_optional_keys,
        nothing_is_overwritten_or_written_elsewhere;
}

/// The service that the gRPC template assumes.
const PROTO: &str = "syntax = 'proto3';
service KV { rpc Get(M) returns (M); rpc Put(M) returns (M); rpc Status(M) returns (M); }
message M { string key = 1; string value = 2; bool success = 3; string error = 4; bool is_leader = 5; }";

fn each_template_is_a_valid_system_file_also_with_its_optional_keys() {
    for protocol in "http grpc text redis sql driver embedded service".split(' ') {
        let sandbox = Sandbox::new();
        let outcome = sandbox.expect(&format!("init {protocol} --name store"), 0, &[]);
        assert_contains(&outcome.stdout, &["try ./store.toml"]);
        assert_eq!(sandbox.path("driver.py").exists(), protocol == "driver");
        sandbox.write("store.proto", PROTO);
        std::fs::create_dir(sandbox.path("third_party")).expect("created");
        let (path, text) = (sandbox.path("store.toml"), sandbox.read("store.toml"));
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
            sandbox.write("store.toml", text);
            if let Err(error) = systems::open(&path.to_string_lossy(), &Default::default(), true) {
                panic!("{error}");
            }
        }
    }
}

fn nothing_is_overwritten_or_written_elsewhere(sandbox: &Sandbox) {
    sandbox.write("driver.py", "mine");
    sandbox.expect("init driver", USAGE, &[]);
    sandbox.expect("init --name ../outside", USAGE, &[]);
    assert_eq!(sandbox.folder().read_dir().expect("a folder").count(), 1);
    assert_eq!(sandbox.read("driver.py"), "mine");
}
