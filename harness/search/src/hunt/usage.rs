//! Measures what a hunt's processes use of the machine, and what is left. It needs Linux's `/proc`.

use std::fs;
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;
use nix::unistd::{SysconfVar, sysconf};
use perjury_engine::memory::free_bytes;
use perjury_inject::host::processes::list_descendants;

use crate::launcher::cores;

const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// How much of a resource the hunt uses, and how much more it could have.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Share {
    pub used: f64,
    pub free: f64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    /// On average since the last sample.
    pub cores: Share,
    /// The bytes of memory, and of the disk for temporary files.
    pub space: [Share; 2],
}

/// The counters at one time.
struct Reading {
    at: Instant,
    own_seconds: f64,
    idle_seconds: f64,
    resident_bytes: f64,
}

pub(super) struct Meter {
    last: Option<Reading>,
    free_disk_at_start: f64,
}

impl Meter {
    pub fn new() -> Self {
        Meter {
            last: read_counters(),
            free_disk_at_start: free_disk().unwrap_or_default(),
        }
    }

    /// `None` if the last sample is too recent, or the machine has no such counters.
    pub fn sample(&mut self) -> Option<Usage> {
        self.last
            .as_ref()
            .filter(|last| last.at.elapsed() >= SAMPLE_EVERY)?;
        let last = self.last.replace(read_counters()?)?;
        let now = self.last.as_ref()?;
        let seconds = (now.at - last.at).as_secs_f64();
        let used = (now.own_seconds - last.own_seconds).max(0.0) / seconds;
        // A container may see idle cores that its quota does not let it use.
        let free = ((now.idle_seconds - last.idle_seconds) / seconds)
            .min(cores() as f64 - used)
            .max(0.0);
        let memory = Share {
            used: now.resident_bytes,
            free: free_bytes(now.resident_bytes as u64)? as f64,
        };
        let disk = free_disk().map(|free| Share {
            used: (self.free_disk_at_start - free).max(0.0),
            free,
        });
        Some(Usage {
            cores: Share { used, free },
            space: [memory, disk.unwrap_or_default()],
        })
    }
}

fn read_counters() -> Option<Reading> {
    let ticks = sysconf(SysconfVar::CLK_TCK).ok()?? as f64;
    let page = sysconf(SysconfVar::PAGE_SIZE).ok()?? as f64;
    let machine = fs::read_to_string("/proc/stat").ok()?;
    // Idle, and idle while waiting for a disk.
    let idle: f64 = machine
        .split_whitespace()
        .skip(4)
        .take(2)
        .flat_map(str::parse::<f64>)
        .sum();
    let processes = list_descendants(std::process::id())
        .ok()?
        .into_iter()
        .chain([std::process::id()]);
    let stats = processes.filter_map(|id| parse_stat(&fs::read_to_string(format!("/proc/{id}/stat")).ok()?));
    let (own, pages) = stats.fold((0.0, 0.0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
    Some(Reading {
        at: Instant::now(),
        own_seconds: own / ticks,
        idle_seconds: idle / ticks,
        resident_bytes: pages * page,
    })
}

/// The clock ticks of a process and of its children that have ended, and its resident pages. See proc_pid_stat(5).
fn parse_stat(stat: &str) -> Option<(f64, f64)> {
    let fields = Vec::from_iter(stat.rsplit_once(')')?.1.split_whitespace());
    let field = |number: usize| fields.get(number - 3)?.parse::<f64>().ok();
    Some(((14..=17).map(field).sum::<Option<f64>>()?, field(24)?))
}

fn free_disk() -> Option<f64> {
    let disk = statvfs(&std::env::temp_dir()).ok()?;
    Some(disk.blocks_available() as f64 * disk.fragment_size() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_counts_with_its_ended_children_whatever_its_name() {
        let stat = "7 (a) 1 b) S 1 7 7 0 -1 4194560 90 0 0 0 11 20 300 4000 20 0 1 0 55 8000000 512 18446744073709551615";
        assert_eq!(parse_stat(stat), Some((4331.0, 512.0)));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn this_process_has_memory_and_the_machine_has_more() {
        let reading = read_counters().unwrap();
        assert!(reading.resident_bytes > 1e6 && reading.idle_seconds > 0.0);
        assert!(free_bytes(0) > Some(1 << 20) && free_disk() > Some(0.0));
    }
}
