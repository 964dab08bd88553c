//! The operations that a description can give, and which of them a workload needs.

use perjury_checker::Function;

/// An operation of a description.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DescribedOperation {
    /// The key under `[client]`.
    pub key: &'static str,
    /// What stands in its template besides `key`.
    pub names: &'static [&'static str],
    /// An example.
    pub example: &'static str,
}

/// The operations that a description can give.
pub const OPERATIONS: &[DescribedOperation] = &[
    DescribedOperation {
        key: "read",
        names: &[],
        example: r#""GET /kv/{{ key }}""#,
    },
    DescribedOperation {
        key: "write",
        names: &["value"],
        example: r#""PUT /kv/{{ key }} {{ value }}""#,
    },
    DescribedOperation {
        key: "cas",
        names: &["old", "new"],
        example: r#"["POST /kv/{{ key }}/cas {{ old }} {{ new }}", "json.swapped"]"#,
    },
    DescribedOperation {
        key: "delete",
        names: &[],
        example: r#""DELETE /kv/{{ key }}""#,
    },
    DescribedOperation {
        key: "append",
        names: &["value"],
        example: r#""POST /list/{{ key }} {{ value }}""#,
    },
    DescribedOperation {
        key: "add",
        names: &["value"],
        example: r#""POST /set/{{ key }} {{ value }}""#,
    },
    DescribedOperation {
        key: "members",
        names: &[],
        example: r#"["GET /set/{{ key }}", "json"]"#,
    },
    DescribedOperation {
        key: "increment",
        names: &["value"],
        example: r#""POST /counter/{{ key }} {{ value }}""#,
    },
    DescribedOperation {
        key: "txn",
        names: &["steps"],
        example: r#""BEGIN; {% for f, key, value in steps %} … {% endfor %} COMMIT""#,
    },
];

/// The keys under `[client]` that clients of a workload need.
pub fn required_keys(workload: &str) -> &'static [&'static str] {
    perjury_workloads::find(workload).map_or(&[], |row| row.operations())
}

/// The key under `[client]` for what a workload's client does.
pub(crate) fn key_of(workload: &str, f: &Function) -> Option<&'static str> {
    match f {
        Function::Read if required_keys(workload).contains(&"members") => Some("members"),
        Function::Read => Some("read"),
        other => OPERATIONS
            .iter()
            .map(|asked| asked.key)
            .find(|key| *key == other.name()),
    }
}
