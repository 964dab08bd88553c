//! The operations that a system file can define, and those that each workload needs.

use perjury_checker::Function;

/// An operation in a system file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DescribedOperation {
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
pub const OPERATIONS: &[DescribedOperation] = &[
    DescribedOperation {
        key: "read",
        about: "Reads the value of `{{ key }}`.",
        names: &[],
        example: r#""GET /kv/{{ key }}""#,
    },
    DescribedOperation {
        key: "write",
        about: "Sets `{{ key }}` to `{{ value }}`.",
        names: &["value"],
        example: r#""PUT /kv/{{ key }} {{ value }}""#,
    },
    DescribedOperation {
        key: "cas",
        about: "Sets `{{ key }}` to `{{ new }}` if it is `{{ old }}`. The expression says whether it was.",
        names: &["old", "new"],
        example: r#"["POST /kv/{{ key }}/cas {{ old }} {{ new }}", "json.swapped"]"#,
    },
    DescribedOperation {
        key: "delete",
        about: "Deletes `{{ key }}`.",
        names: &[],
        example: r#""DELETE /kv/{{ key }}""#,
    },
    DescribedOperation {
        key: "append",
        about: "Appends `{{ value }}` to the list at `{{ key }}`.",
        names: &["value"],
        example: r#""POST /list/{{ key }} {{ value }}""#,
    },
    DescribedOperation {
        key: "add",
        about: "Adds `{{ value }}` to the set at `{{ key }}`.",
        names: &["value"],
        example: r#""POST /set/{{ key }} {{ value }}""#,
    },
    DescribedOperation {
        key: "members",
        about: "Reads the whole list or set at `{{ key }}`.",
        names: &[],
        example: r#"["GET /set/{{ key }}", "json"]"#,
    },
    DescribedOperation {
        key: "increment",
        about: "Adds `{{ value }}` to the counter at `{{ key }}`.",
        names: &["value"],
        example: r#""POST /counter/{{ key }} {{ value }}""#,
    },
    DescribedOperation {
        key: "txn",
        about: "Runs all `steps` in one transaction.",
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
