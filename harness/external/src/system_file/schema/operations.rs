//! The operations that a system file can define, and those that each workload needs.

use perjury_checker::Function;

/// An operation in a system file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OperationTemplate {
    /// The key under `[client]`.
    pub key: &'static str,
    /// What it does, for the reference.
    pub about: &'static str,
    /// The variables of its template, besides `key`.
    pub names: &'static [&'static str],
    /// An example.
    pub example: &'static str,
}

/// The operations that a system file can define.
pub const OPERATIONS: &[OperationTemplate] = &[
    OperationTemplate {
        key: "read",
        about: "Reads the value of `{{ key }}`.",
        names: &[],
        example: r#""GET /kv/{{ key }}""#,
    },
    OperationTemplate {
        key: "write",
        about: "Sets `{{ key }}` to `{{ value }}`. For the workload `watch`, the expression gives the revision.",
        names: &["value"],
        example: r#""PUT /kv/{{ key }} {{ value }}""#,
    },
    OperationTemplate {
        key: "cas",
        about: "Sets `{{ key }}` to `{{ new }}` if it is `{{ old }}`. The expression says whether it was.",
        names: &["old", "new"],
        example: r#"["POST /kv/{{ key }}/cas {{ old }} {{ new }}", "json.swapped"]"#,
    },
    OperationTemplate {
        key: "delete",
        about: "Deletes `{{ key }}`.",
        names: &[],
        example: r#""DELETE /kv/{{ key }}""#,
    },
    OperationTemplate {
        key: "append",
        about: "Appends `{{ value }}` to the list at `{{ key }}`.",
        names: &["value"],
        example: r#""POST /list/{{ key }} {{ value }}""#,
    },
    OperationTemplate {
        key: "add",
        about: "Adds `{{ value }}` to the set at `{{ key }}`.",
        names: &["value"],
        example: r#""POST /set/{{ key }} {{ value }}""#,
    },
    OperationTemplate {
        key: "members",
        about: "Reads the whole list or set at `{{ key }}`.",
        names: &[],
        example: r#"["GET /set/{{ key }}", "json"]"#,
    },
    OperationTemplate {
        key: "increment",
        about: "Adds `{{ value }}` to the counter at `{{ key }}`.",
        names: &["value"],
        example: r#""POST /counter/{{ key }} {{ value }}""#,
    },
    OperationTemplate {
        key: "txn",
        about: "Runs all `steps` in one transaction.",
        names: &["steps"],
        example: r#""BEGIN; {% for f, key, value in steps %} … {% endfor %} COMMIT""#,
    },
    OperationTemplate {
        key: "enqueue",
        about: "Adds the message `{{ value }}` to the queue `{{ key }}`.",
        names: &["value"],
        example: r#""POST /queue/{{ key }} {{ value }}""#,
    },
    OperationTemplate {
        key: "dequeue",
        about: "Removes one message from the queue `{{ key }}`. The expression gives it, or nothing if the queue is empty.",
        names: &[],
        example: r#"["POST /queue/{{ key }}/pop", "json.message"]"#,
    },
    OperationTemplate {
        key: "send",
        about: "Appends the message `{{ value }}` to the log `{{ key }}`. The expression gives its offset.",
        names: &["value"],
        example: r#"["POST /log/{{ key }} {{ value }}", "json.offset"]"#,
    },
    OperationTemplate {
        key: "poll",
        about: "Reads the log `{{ key }}` from `{{ offset }}` on. The expression gives `[offset, message]` pairs, or consecutive messages.",
        names: &["offset"],
        example: r#"["GET /log/{{ key }}?from={{ offset }}", "json.records"]"#,
    },
    OperationTemplate {
        key: "log_txn",
        about: "Runs `steps`, which are sends and polls, in one transaction. The expression gives a list with the result of each.",
        names: &["steps"],
        example: r#"["POST /logs/txn {{ steps|tojson }}", "json.results"]"#,
    },
    OperationTemplate {
        key: "watch",
        about: "Listens for `{{ listen_ms }}` to the changes of `{{ key }}` from `{{ revision }}` on. The expression gives `[revision, value]` pairs.",
        names: &["revision", "listen_ms"],
        example: r#"["GET /watch/{{ key }}?from={{ revision }}", "json.events"]"#,
    },
    OperationTemplate {
        key: "acquire",
        about: "Takes the lock `{{ key }}` for the holder `{{ value }}`. The expression says whether it did, or gives a fencing token.",
        names: &["value"],
        example: r#"["PUT /lock/{{ key }}/{{ value }}", "json.token"]"#,
    },
    OperationTemplate {
        key: "release",
        about: "Releases the lock `{{ key }}` if `{{ value }}` holds it.",
        names: &["value"],
        example: r#""DELETE /lock/{{ key }}/{{ value }}""#,
    },
    OperationTemplate {
        key: "generate",
        about: "Returns a new ID.",
        names: &[],
        example: r#"["POST /ids", "json.id"]"#,
    },
];

/// The keys under `[client]` that clients of a workload need.
pub fn required_keys(workload: &str) -> &'static [&'static str] {
    perjury_workloads::find(workload).map_or(&[], |row| row.operations())
}

/// The key under `[client]` for a workload's function.
pub(crate) fn key_of<'f>(workload: &str, f: &'f Function) -> &'f str {
    match f {
        Function::Read if required_keys(workload).contains(&"members") => "members",
        other => other.name(),
    }
}
