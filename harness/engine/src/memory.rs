//! The memory that this process has, and that it may still get. It needs Linux's `/proc`.

use std::fs;
use std::path::{Path, PathBuf};

/// Where versions 2 and 1 of cgroups are mounted, and their files with a memory limit.
const MEMORY_LIMITS: [(&str, &str); 2] = [
    ("/sys/fs/cgroup", "memory.max"),
    ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
];

/// Reads a line such as `MemAvailable:   123 kB`.
fn read_bytes(file: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}

/// What this process has now.
pub fn resident_bytes() -> Option<u64> {
    read_bytes("/proc/self/status", "VmRSS:")
}

/// What is free on this machine, or in a container of which `used_bytes` are taken.
pub fn free_bytes(used_bytes: u64) -> Option<u64> {
    let cgroups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limits =
        limit_files(&cgroups).filter_map(|path| fs::read_to_string(path).ok()?.trim().parse::<u64>().ok());
    let of_machine = read_bytes("/proc/meminfo", "MemAvailable:")?;
    Some(
        limits
            .map(|limit| limit.saturating_sub(used_bytes))
            .fold(of_machine, u64::min),
    )
}

/// The default limit for this process: what it has, and half of what is free.
pub fn default_limit() -> Option<u64> {
    let own = resident_bytes()?;
    Some(own + free_bytes(own)? / 2)
}

/// The limits of a process's cgroups and of all above them. In a container, only the top one may exist.
fn limit_files(cgroups: &str) -> impl Iterator<Item = PathBuf> {
    let own = cgroups
        .lines()
        .filter_map(|line| line.splitn(3, ':').nth(2)?.strip_prefix('/'));
    let all = own.flat_map(|path| Path::new(path).ancestors());
    all.flat_map(|cgroup| MEMORY_LIMITS.map(|(mount, file)| Path::new(mount).join(cgroup).join(file)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_enclosing_cgroups_apply() {
        let files = Vec::from_iter(limit_files("0::/ci.slice/job:1.scope\n"));
        for cgroup in ["", "ci.slice/", "ci.slice/job:1.scope/"] {
            assert!(
                files.contains(&format!("/sys/fs/cgroup/{cgroup}memory.max").into()),
                "{files:?}"
            );
        }
    }
}
