//! The keys of a system file. Error messages, the JSON Schema and the reference page all come from these tables.

use perjury_checker::transactions::IsolationLevel;
use perjury_workloads::Property;
use serde_json::{Map, Value, json};

use super::OPERATIONS;
use super::protocol_keys::PROTOCOL_KEYS;

/// A key, with the text that an editor shows for it.
pub(super) struct Key {
    pub name: &'static str,
    pub kind: Kind,
    pub about: &'static str,
    pub example: &'static str,
}

#[derive(Clone, Copy)]
pub(super) enum Kind {
    String,
    Strings,
    /// A string, or a list of them.
    OneOrMore,
    Boolean,
    Count,
    Counts,
    /// A table of strings.
    Table,
    /// A request, or a request with an expression for its response.
    Request,
    /// The same, a table with the keys of [`OPERATION`], or a list of such tables.
    Operation,
    Guarantees,
    /// A table of lists of strings.
    Alternatives,
}

/// The keys before the first table.
pub(super) const TOP: &[Key] = &[
    Key {
        name: "about",
        kind: Kind::String,
        about: "A description of the system, in one sentence.",
        example: r#""a replicated key-value store""#,
    },
    Key {
        name: "install",
        kind: Kind::String,
        about: "How to install the programs. It is shown when one is missing.",
        example: r#""apt install mykv""#,
    },
    Key {
        name: "hosts",
        kind: Kind::Strings,
        about: "The SSH destination of each node, at most 15. Default: all nodes run on this machine.",
        example: r#"["a", "user@b"]"#,
    },
    Key {
        name: "ssh",
        kind: Kind::String,
        about: "The command to use instead of `ssh`, with its options.",
        example: r#""ssh -i key""#,
    },
    Key {
        name: "exec",
        kind: Kind::String,
        about: "A command that runs another command on a node's host, instead of SSH.",
        example: r#""docker exec {{ name }}""#,
    },
    Key {
        name: "addresses",
        kind: Kind::Strings,
        about: "The IPv4 address that each node listens on. Default: that of the SSH connection, or the only one of the host.",
        example: r#"["10.0.0.1", "10.0.0.2"]"#,
    },
    Key {
        name: "copy",
        kind: Kind::Strings,
        about: "Files and folders to copy to each host.",
        example: r#"["mykv"]"#,
    },
];

/// The keys under `[node]`, `[node.NAME]` and `[role.NAME]`.
pub(super) const NODE: &[Key] = &[
    Key {
        name: "start",
        kind: Kind::String,
        about: "The command that starts the process, and restarts it after a kill. It must stay in the foreground. Required.",
        example: r#""mykv --listen {{ http.listen }} --data {{ data }}""#,
    },
    Key {
        name: "count",
        kind: Kind::Count,
        about: "The number of nodes; `--nodes` overrides it. Under `[node.NAME]`, the number of nodes that run this process. Default: 3, or 1 for a role.",
        example: r#"5"#,
    },
    Key {
        name: "file",
        kind: Kind::Table,
        about: "Files to write before the first start, by path. A relative path is in `{{ data }}`.",
        example: r#"{ "my.conf" = "port={{ http.listen.port }}" }"#,
    },
    Key {
        name: "init",
        kind: Kind::String,
        about: "A command that runs once on each node, before its first start.",
        example: r#""mykv format {{ data }}""#,
    },
    Key {
        name: "setup",
        kind: Kind::String,
        about: "Commands or HTTP requests, one per line, that run once for the cluster. Each is retried until it succeeds.",
        example: r#""POST /cluster/init""#,
    },
    Key {
        name: "ready",
        kind: Kind::Request,
        about: "A command, HTTP request or `client: REQUEST` that succeeds when the node is usable. Default: it listens on a port.",
        example: r#""GET /health""#,
    },
    Key {
        name: "leader",
        kind: Kind::Request,
        about: "A command, HTTP request or `client: REQUEST`, with an expression for whether this node is the leader, or which node is. Or `driver: leader`.",
        example: r#"["GET /status", "json.leader == json.id"]"#,
    },
    Key {
        name: "version",
        kind: Kind::Request,
        about: "A command or HTTP request whose first line, or expression, is the system's version. Reports show it.",
        example: r#"["GET /version", "json.version"]"#,
    },
    Key {
        name: "failover",
        kind: Kind::String,
        about: "How long the system takes to replace its leader, at most an hour, or `never`. Long faults wait for that.",
        example: r#""10s""#,
    },
    Key {
        name: "max_outage",
        kind: Kind::String,
        about: "A guarantee: while a majority is connected, some write succeeds within this time. Default: outages are only reported.",
        example: r#""15s""#,
    },
    Key {
        name: "start_timeout",
        kind: Kind::String,
        about: "How long a node may take to start, and to become usable after a fault. Default: 30s.",
        example: r#""2m""#,
    },
    Key {
        name: "patience",
        kind: Kind::String,
        about: "An alias of `start_timeout`.",
        example: r#""2m""#,
    },
    Key {
        name: "durable_setup",
        kind: Kind::Boolean,
        about: "Whether everything written before the clients start survives a simulated power failure. Default: false.",
        example: r#"true"#,
    },
    Key {
        name: "shared_disk",
        kind: Kind::Boolean,
        about: "Whether disk and file faults cover `{{ shared }}` instead of `{{ data }}`. Each then hits all nodes. Default: false.",
        example: r#"true"#,
    },
    Key {
        name: "integrity",
        kind: Kind::Request,
        about: "The system's own check of a running node's data, with an expression that holds if it is intact. It runs after restarts and at the end.",
        example: r#"["GET /fsck", "json.errors == 0"]"#,
    },
    Key {
        name: "replica_state",
        kind: Kind::Request,
        about: "Reads the data that this node holds, without asking its peers. After healing, all nodes have to converge on the same.",
        example: r#"["GET /dump?local=true", "json.items"]"#,
    },
    Key {
        name: "fail_on_log",
        kind: Kind::OneOrMore,
        about: "Text that must not occur in the log. `/…/` is a regular expression.",
        example: r#"["panicked at", "/^FATAL/"]"#,
    },
    Key {
        name: "assertions",
        kind: Kind::Boolean,
        about: "Whether to check the assertions that the process writes with an Antithesis SDK. Default: false.",
        example: r#"true"#,
    },
    Key {
        name: "corrupt",
        kind: Kind::OneOrMore,
        about: "The files that corruption faults choose from, as patterns in `{{ data }}`. A suffix such as `:0..8192` confines the damage to those bytes.",
        example: r#""wal/*.log""#,
    },
    Key {
        name: "releases",
        kind: Kind::Strings,
        about: "The values of `{{ release }}` in `start`, oldest first. `--nemesis upgrade` goes through them; otherwise the last one runs.",
        example: r#"["old/mykv", "new/mykv"]"#,
    },
];

/// The keys under `[fault.NAME]`.
pub(super) const FAULT: &[Key] = &[
    Key {
        name: "do",
        kind: Kind::String,
        about: "Commands or requests, one per line, that inject the fault into a node. Required.",
        example: r#""mykv-admin --node {{ http }} pause-replication""#,
    },
    Key {
        name: "undo",
        kind: Kind::String,
        about: "The same for healing it.",
        example: r#""mykv-admin --node {{ http }} resume-replication""#,
    },
    Key {
        name: "stopped",
        kind: Kind::Boolean,
        about: "Whether the node is killed before `do` and restarted after `undo`. Default: false.",
        example: r#"true"#,
    },
    Key {
        name: "crashes",
        kind: Kind::Boolean,
        about: "Whether the node may exit because of the fault. With `stopped`, it may also refuse to start. Default: false.",
        example: r#"true"#,
    },
    Key {
        name: "target",
        kind: Kind::String,
        about: "`one`, `minority`, `majority`, `leader` or `all`. Default: one node; with `stopped`, always of the same minority.",
        example: r#""leader""#,
    },
    Key {
        name: "role",
        kind: Kind::String,
        about: "The role or process that the fault is for. Required if the file has several roles.",
        example: r#""storage""#,
    },
    Key {
        name: "timeout",
        kind: Kind::String,
        about: "How long each line may take. Default: 10s.",
        example: r#""30s""#,
    },
];

/// The keys under `[membership]`.
pub(super) const MEMBERSHIP: &[Key] = &[
    Key {
        name: "members",
        kind: Kind::Request,
        about: "A command or request for a node's view, with an expression for the list of members. Required.",
        example: r#"["GET /members", "json.members"]"#,
    },
    Key {
        name: "leave",
        kind: Kind::String,
        about: "Commands or requests, one per line, that remove the node. They go to another member, `{{ via }}`. Required.",
        example: r#""DELETE /members/{{ name }}""#,
    },
    Key {
        name: "join",
        kind: Kind::String,
        about: "The same for adding it again, after its data was wiped.",
        example: r#""POST /members/{{ name }} {{ http }}""#,
    },
    Key {
        name: "start_first",
        kind: Kind::Boolean,
        about: "Whether the node is started before `join` instead of after it. Default: false.",
        example: r#"true"#,
    },
    Key {
        name: "role",
        kind: Kind::String,
        about: "The role or process that has members. Required if the file has several roles.",
        example: r#""storage""#,
    },
];

/// The keys under `[workload.NAME]`.
pub(super) const WORKLOAD: &[Key] = &[
    Key {
        name: "operations",
        kind: Kind::OneOrMore,
        about: "The operations that clients choose from at random. Required, unless NAME is a built-in workload.",
        example: r#"["insert", "scan"]"#,
    },
    Key {
        name: "final",
        kind: Kind::OneOrMore,
        about: "The operations that read each key after all faults are healed.",
        example: r#"["scan"]"#,
    },
    Key {
        name: "check",
        kind: Kind::String,
        about: "A command that checks `{{ history }}` and exits with 0 (valid), 1 (invalid) or 2 (unknown). Required.",
        example: r#""python3 check.py {{ history }}""#,
    },
];

/// The keys under `[client]`, besides the operations.
pub(super) const CLIENT: &[Key] = &[
    Key {
        name: "url",
        kind: Kind::String,
        about: "The protocol and address. Default: HTTP on the port named `http` or `client`, or on the only port.",
        example: r#""redis://{{ tcp }}""#,
    },
    Key {
        name: "headers",
        kind: Kind::Table,
        about: "HTTP headers or gRPC metadata for every request.",
        example: r#"{ Authorization = "Bearer {{ password }}" }"#,
    },
    Key {
        name: "role",
        kind: Kind::String,
        about: "The role that clients send their requests to. Default: all nodes that have the client port.",
        example: r#""gateway""#,
    },
    Key {
        name: "certificate",
        kind: Kind::String,
        about: "A file with the certificates to trust for `https://` and `grpcs://`.",
        example: r#""ca.pem""#,
    },
    Key {
        name: "driver",
        kind: Kind::String,
        about: "A program that performs the operations, instead of the built-in protocols.",
        example: r#""python3 driver.py""#,
    },
    Key {
        name: "pad",
        kind: Kind::Boolean,
        about: "Whether the driver can store strings in place of integers, which `--value-size` needs. Default: false.",
        example: "true",
    },
    Key {
        name: "setup",
        kind: Kind::String,
        about: "Requests, one per line, that are sent once through the client protocol before the clients start.",
        example: r#""CREATE TABLE kv (k text PRIMARY KEY, v int)""#,
    },
    Key {
        name: "from_setup",
        kind: Kind::Table,
        about: "Variables for the clients, each with an expression for a response to `setup`. They are redacted like credentials.",
        example: r#"{ token = "json.token" }"#,
    },
    Key {
        name: "ok",
        kind: Kind::String,
        about: "An expression that must hold for a response to count as a success.",
        example: r#""not json.failure""#,
    },
    Key {
        name: "fail",
        kind: Kind::String,
        about: "An expression for responses which guarantee that the request had no effect and never will.",
        example: r#""status == 421""#,
    },
    Key {
        name: "version",
        kind: Kind::String,
        about: "An expression for the version in a read's response, for operations that use `{{ version }}`.",
        example: r#""headers.etag""#,
    },
    Key {
        name: "promises",
        kind: Kind::Guarantees,
        about: "A consistency model, an isolation level, and any of `exactly-once`, `fifo`, `mutex` and `fencing`. Default: linearizable, strict-serializable and mutex.",
        example: r#"["regular", "snapshot-isolation"]"#,
    },
];

pub(super) const HUNT: &[Key] = &[
    Key {
        name: "known",
        kind: Kind::OneOrMore,
        about: "Kinds of failure that are counted, but do not fail a hunt: as a hunt prints them, or `/…/` for a regular expression.",
        example: r#"["linearizability: stale read", "/pager.rs:269/"]"#,
    },
    Key {
        name: "nodes",
        kind: Kind::Counts,
        about: "Alternatives for the number of nodes. Each run gets one of them, unless `--nodes` or `--nemesis` is given.",
        example: "[1, 3, 5]",
    },
    Key {
        name: "skip",
        kind: Kind::OneOrMore,
        about: "Nemeses and workloads that a hunt uses only if they are named, such as faults that the system does not claim to survive.",
        example: r#"["disk-fsync-error", "bank"]"#,
    },
    Key {
        name: "settings",
        kind: Kind::Alternatives,
        about: "Alternatives for settings. Each run gets one of them, unless `--set` fixes it.",
        example: r#"{ engine = ["btree", "lsm"] }"#,
    },
];

/// The keys of an operation that is written as a table.
pub(super) const OPERATION: &[Key] = &[
    Key {
        name: "request",
        kind: Kind::String,
        about: "The request. Required.",
        example: r#""PUT /kv/{{ key }} {{ new }}""#,
    },
    Key {
        name: "response",
        kind: Kind::String,
        about: "For `text://`: a regular expression for the responses that are not errors. Its group captures the value.",
        example: r"'VALUE (\d+)|NOT_FOUND'",
    },
    Key {
        name: "result",
        kind: Kind::String,
        about: "The expression that interprets the response.",
        example: r#""json.swapped""#,
    },
    Key {
        name: "headers",
        kind: Kind::Table,
        about: "HTTP headers that add to or replace those under `[client]`. An empty one is not sent.",
        example: r#"{ If-Match = "{{ version|default('') }}" }"#,
    },
];

pub(super) fn names(keys: &[Key]) -> Vec<&'static str> {
    keys.iter().map(|key| key.name).collect()
}

fn property(kind: Kind, about: &str, example: &str) -> Value {
    let string = json!({ "type": "string" });
    let count = json!({ "type": "integer", "minimum": 1, "maximum": perjury_engine::MAX_NODES });
    let list = |items: &Value, most: usize| json!({ "type": "array", "items": items, "minItems": 1, "maxItems": most });
    let mut schema = match kind {
        Kind::String => string,
        Kind::Strings => json!({ "type": "array", "items": string, "minItems": 1 }),
        Kind::OneOrMore => json!({ "anyOf": [string, { "type": "array", "items": string, "minItems": 1 }] }),
        Kind::Boolean => json!({ "type": "boolean" }),
        Kind::Count => count,
        Kind::Counts => json!({ "type": "array", "items": count }),
        Kind::Table => json!({ "type": "object", "additionalProperties": string }),
        Kind::Alternatives => {
            json!({ "type": "object", "additionalProperties": { "type": "array", "items": string } })
        }
        Kind::Request => {
            json!({ "anyOf": [string, { "type": "array", "items": string, "minItems": 2, "maxItems": 2 }] })
        }
        Kind::Operation => {
            let table = json!({ "$ref": "#/definitions/operation" });
            let pair = json!({ "type": "array", "items": string, "minItems": 2, "maxItems": 2 });
            json!({ "anyOf": [string, pair, table, { "type": "array", "items": table, "minItems": 1 }] })
        }
        Kind::Guarantees => {
            let levels = IsolationLevel::all().map(IsolationLevel::name);
            let known: Vec<&str> = ["linearizable", "sequential", "regular", "eventual"]
                .into_iter()
                .chain(levels)
                .chain(Property::ALL.map(Property::name))
                .collect();
            // Isolation levels have further spellings, so the names are suggested and not required.
            let name = json!({ "anyOf": [{ "enum": known }, string] });
            json!({ "anyOf": [name, list(&name, 6)] })
        }
    };
    schema["description"] = about.into();
    schema["x-toml-example"] = example.into();
    schema
}

fn properties(keys: &[Key]) -> Map<String, Value> {
    let entry = |key: &Key| (key.name.to_owned(), property(key.kind, key.about, key.example));
    keys.iter().map(entry).collect()
}

/// The JSON Schema of a system file.
pub fn schema() -> Value {
    let mut client = properties(CLIENT);
    client.extend(properties(PROTOCOL_KEYS));
    for operation in OPERATIONS {
        client.insert(
            operation.key.to_owned(),
            property(Kind::Operation, operation.about, operation.example),
        );
    }
    let process = json!({ "type": "object", "properties": properties(NODE), "required": ["start"], "additionalProperties": false });
    let mut top = properties(TOP);
    let node = json!({
        "description": "How to run a node. For several processes per node, use one table `[node.NAME]` for each.",
        "type": "object",
        "properties": properties(NODE),
        "additionalProperties": process,
    });
    let table = |keys, required: &[&str]| json!({ "type": "object", "properties": properties(keys), "required": required, "additionalProperties": false });
    let named = |about: &str, table: Value| json!({ "description": about, "type": "object", "additionalProperties": table });
    let mut operation = table(OPERATION, &["request"]);
    operation["description"] =
        "An operation as a table. In a list of such tables, each request chooses one at random.".into();
    let mut membership = table(MEMBERSHIP, &["members", "leave"]);
    membership["description"] = "How nodes leave and join, for `--nemesis membership`.".into();
    let mut hunt = table(HUNT, &[]);
    hunt["description"] = "What `perjury hunt` varies, leaves out and already knows.".into();
    top.extend([
        ("hunt".to_owned(), hunt),
        ("role".to_owned(), named("Nodes of different kinds, started in the order of the file. Each takes the keys of `[node]`.", process)),
        ("fault".to_owned(), named("A fault of your own, for `--nemesis NAME`.", table(FAULT, &["do"]))),
        ("workload".to_owned(), named("A checker of your own, for a built-in workload or for your own operations.", table(WORKLOAD, &["check"]))),
        ("membership".to_owned(), membership),
    ]);
    let client = json!({
        "description": "How to send operations. A test with a client written in Rust does not need it.",
        "type": "object",
        "properties": client,
        "additionalProperties": property(Kind::Operation, "An operation that a `[workload.NAME]` lists.", r#""POST /insert {{ value }}""#),
    });
    top.extend([("node".to_owned(), node), ("client".to_owned(), client)]);
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Perjury system file",
        "type": "object",
        "properties": top,
        "definitions": { "operation": operation },
        "anyOf": [{ "required": ["node"] }, { "required": ["role"] }],
        "additionalProperties": false,
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_reader_accepts_the_example_of_every_key() {
        let lines = |keys: &[Key]| -> String {
            keys.iter()
                .map(|key| format!("{} = {}\n", key.name, key.example))
                .collect()
        };
        let operations: String = OPERATIONS
            .iter()
            .map(|one| format!("{} = {}\n", one.key, one.example))
            .collect();
        let text = format!(
            "{}[hunt]\n{}[node]\n{}[fault.x]\n{}[membership]\n{}[workload.x]\n{}[client]\n{}{operations}",
            lines(TOP),
            lines(HUNT),
            lines(NODE),
            lines(FAULT),
            lines(MEMBERSHIP),
            lines(WORKLOAD),
            lines(CLIENT) + &lines(PROTOCOL_KEYS)
        );
        if let Err(problems) = crate::system_file::schema::read::read("all.toml", Path::new("."), &text, true)
        {
            panic!("{problems}");
        }
    }
}
