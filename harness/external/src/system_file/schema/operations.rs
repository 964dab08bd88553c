//! The operations of a system file that each workload needs.

use perjury_checker::Function;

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
