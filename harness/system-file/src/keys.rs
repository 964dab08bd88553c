//! The keys of a system file. Error messages, the JSON Schema and the reference page all come from these tables.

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
    /// A table of strings, numbers, Booleans or lists.
    Values,
    /// A request, or a request with an expression for its response.
    Request,
    /// The same, a table with the keys of [`OPERATION`], or a list of such tables.
    Operation,
    /// A request or a table, or a list of those.
    Steps,
    /// The same, or a Boolean.
    Creation,
    /// An expression, or a table of any values.
    Data,
    /// A positive integer.
    Number,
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
        name: "cwd",
        kind: Kind::String,
        about: "The working directory of the process and of its other commands. Default: the system file's folder.",
        example: r#""{{ data }}""#,
    },
    Key {
        name: "env",
        kind: Kind::Values,
        about: "Environment variables of the process and of its other commands.",
        example: r#"{ NODE_ID = "{{ index }}" }"#,
    },
    Key {
        name: "ports",
        kind: Kind::Values,
        about: "The ports whose numbers are fixed in the program: a number, a list with one per node, or a template with `index`. `\"auto\"` allocates one.",
        example: r#"{ http = [4001, 4002, 4003] }"#,
    },
    Key {
        name: "hostname",
        kind: Kind::OneOrMore,
        about: "The name by which other nodes reach it, as a template with `index` or a list with one per node. Aliases follow after spaces.",
        example: r#""node{{ index }}""#,
    },
    Key {
        name: "localhost",
        kind: Kind::Boolean,
        about: "Whether nodes reach each other at localhost, also during network faults. Default: true if their fixed ports differ.",
        example: r#"true"#,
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
        about: "A command that runs once on each node, before its first start. Indented lines continue it.",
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
        name: "durability",
        kind: Kind::String,
        about: "`prefix` if a power failure may lose the latest writes, but leaves no hole before a surviving one. It implies `durable_setup`. Default: `full`.",
        example: r#""prefix""#,
    },
    Key {
        name: "max_loss",
        kind: Kind::String,
        about: "With `prefix`: a write has to survive once the system has served for this long without a fault. Default: no bound.",
        example: r#""3s""#,
    },
    Key {
        name: "kill_loses_writes",
        kind: Kind::Boolean,
        about: "With `prefix`: whether a kill may lose the latest writes too, as with a buffered log. Default: false.",
        example: "true",
    },
    Key {
        name: "keep_page_cache",
        kind: Kind::Boolean,
        about: "Whether a power failure can still lose the data that an earlier process of the node did not sync, as on Linux. Default: false.",
        example: "true",
    },
    Key {
        name: "durable_setup",
        kind: Kind::Boolean,
        about: "Whether everything written before the clients start survives a simulated power failure. Default: false.",
        example: r#"true"#,
    },
    Key {
        name: "fixed_keys",
        kind: Kind::Boolean,
        about: "Whether the store holds only a limited set of keys, so that tests use no fresh keys. Default: false.",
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
        name: "integrity_interval",
        kind: Kind::String,
        about: "Also runs `integrity` this often under load, while no fault is active.",
        example: r#""100ms""#,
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

/// The keys under `[model.NAME]`, besides the operations.
pub(super) const MODEL: &[Key] = &[
    Key {
        name: "state",
        kind: Kind::Data,
        about: "The variables of a new object. Required.",
        example: r#"{ stock = 3 }"#,
    },
    Key {
        name: "lifetime",
        kind: Kind::Number,
        about: "How many contending calls each object gets. Default: 16.",
        example: r#"8"#,
    },
];

/// The keys of a model's operation.
pub(super) const MODEL_OPERATION: &[Key] = &[
    Key {
        name: "args",
        kind: Kind::Data,
        about: "For each argument, a list of values to choose from, or an expression.",
        example: r#"{ n = [1, 2] }"#,
    },
    Key {
        name: "when",
        kind: Kind::String,
        about: "The condition. The system has to refuse the call exactly if it is false.",
        example: r#""stock >= n""#,
    },
    Key {
        name: "then",
        kind: Kind::Values,
        about: "The new value of each variable that changes.",
        example: r#"{ stock = "stock - n" }"#,
    },
    Key {
        name: "choices",
        kind: Kind::String,
        about: "The results that the system may choose from. It has to refuse the call exactly if `when` allows none.",
        example: r#""free""#,
    },
    Key {
        name: "returns",
        kind: Kind::Data,
        about: "The result, or a table with some of its fields.",
        example: r#""stock - n""#,
    },
    Key {
        name: "weight",
        kind: Kind::Number,
        about: "How often it is chosen, relative to the others. Default: 1.",
        example: r#"2"#,
    },
];

/// The keys under `[client]`, besides the operations.
pub(super) const CLIENT: &[Key] = &[
    Key {
        name: "url",
        kind: Kind::String,
        about: "The protocol and address; without `[node]`, those of a running service. Default: HTTP on the port named `http` or `client`, or on the only port.",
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
        name: "insecure",
        kind: Kind::Boolean,
        about: "Whether to accept any TLS certificate, such as a self-signed one. Default: false.",
        example: r#"true"#,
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
        name: "renew_login",
        kind: Kind::OneOrMore,
        about: "A request whose response renews `from_setup` when a node rejects the login. If that has several values, a list of the request and the names to renew. `never` says that they stay valid.",
        example: r#""POST /login""#,
    },
    Key {
        name: "login",
        kind: Kind::Steps,
        about: "The requests with which each client begins its session, and begins a new one after a rejection.",
        example: r#"{ request = "POST /login", form.user = "ann" }"#,
    },
    Key {
        name: "create",
        kind: Kind::Creation,
        about: "A request that creates the object of each key, or a list of them in order. With a driver: true.",
        example: r#"{ request = "POST /items", keep.id = "json.id" }"#,
    },
    Key {
        name: "refused",
        kind: Kind::String,
        about: "An expression for the responses which say that a model's `when` did not hold.",
        example: r#""status == 409""#,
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
        name: "compare_responses",
        kind: Kind::Boolean,
        about: "Whether a violation has to hold under every reading of the responses. Set it to false if all mean what they seem to. Default: true.",
        example: r#"false"#,
    },
    Key {
        name: "version",
        kind: Kind::String,
        about: "An expression for the version in a read's response, for operations that use `{{ version }}`.",
        example: r#""headers.etag""#,
    },
    Key {
        name: "idempotent",
        kind: Kind::OneOrMore,
        about: "Operations that take effect at most once, however often they are sent. Clients resend them, with the same `{{ request_id }}`.",
        example: r#"["add"]"#,
    },
    Key {
        name: "txn_steps",
        kind: Kind::OneOrMore,
        about: "The further steps that `txn` supports: any of `delete`, `scan` and `delete_range`.",
        example: r#"["delete"]"#,
    },
    Key {
        name: "watch_deletes",
        kind: Kind::Boolean,
        about: "Whether `watch` reports a delete as an event without a value, so that hunts send deletes. Default: false.",
        example: "true",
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
        about: "Nemeses, ingredients and workloads that a hunt uses only if they are named, such as faults that the system does not claim to survive. Also `crash-states`.",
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
        about: "The request. Required without `steps`.",
        example: r#""PUT /kv/{{ key }} {{ new }}""#,
    },
    Key {
        name: "response",
        kind: Kind::String,
        about: "For `text://`: a regular expression for the responses that are not errors. Its group captures the value.",
        example: r"'VALUE (\d+)|NOT_FOUND'",
    },
    Key {
        name: "refused",
        kind: Kind::String,
        about: "Replaces `refused` under `[client]`.",
        example: r#""status == 402""#,
    },
    Key {
        name: "steps",
        kind: Kind::Steps,
        about: "Several requests in order, instead of `request`. Each is a string, or a table with the other keys.",
        example: r#"["POST /cart/{{ key }}", "POST /checkout/{{ key }}"]"#,
    },
    Key {
        name: "form",
        kind: Kind::Values,
        about: "The fields of a URL-encoded body.",
        example: r#"{ quantity = "{{ n }}" }"#,
    },
    Key {
        name: "ok",
        kind: Kind::String,
        about: "Replaces `ok` under `[client]`.",
        example: r#""status == 302""#,
    },
    Key {
        name: "fail",
        kind: Kind::String,
        about: "Replaces `fail` under `[client]`. In a step, it says that the earlier steps had no effect either.",
        example: r#""status == 412""#,
    },
    Key {
        name: "keep",
        kind: Kind::Table,
        about: "In `login`, `create` and `steps`: variables for later requests, each with an expression for the response.",
        example: r#"{ id = "json.id" }"#,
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::OPERATIONS;
    use crate::protocol_keys::PROTOCOL_KEYS;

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
            "{}[scan]\n{}[table]\n{}[hunt]\n{}[node]\n{}[fault.x]\n{}[membership]\n{}[workload.x]\n{}[client]\n{}{operations}",
            lines(TOP),
            lines(crate::scans::SCAN_KEYS),
            lines(crate::programs::TABLE_KEYS),
            lines(HUNT),
            lines(NODE),
            lines(FAULT),
            lines(MEMBERSHIP),
            lines(WORKLOAD),
            lines(CLIENT) + &lines(PROTOCOL_KEYS)
        );
        if let Err(problems) = crate::read::read("all.toml", Path::new("."), &text, true) {
            panic!("{problems}");
        }
    }
}
