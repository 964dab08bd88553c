//! Ends the built-in driver when it exceeds a limit. Its clients' errors would otherwise be blamed on the nodes.

use nix::sys::resource::{UsageWho, getrusage};
use perjury_clients::protocol::limit;
use perjury_engine::limits::{POLL_INTERVAL, descriptor_shortage};

/// The beginning of the driver's last line, which goes on with the reason.
pub(super) const REPORT: &str = "perjury-over-limit: ";

/// The driver's memory, in responses of the largest size. This bounds what client libraries and parsers allocate.
const MAX_RESPONSES: usize = 32;

/// Starts a thread that checks the limits of this process. `end` gets the last line.
pub(super) fn watch(end: fn(String)) {
    // The peak survives `exec`, so it begins with the control node's memory.
    let initial = peak_bytes();
    perjury_runtime::thread::spawn(move || {
        loop {
            perjury_runtime::thread::sleep(POLL_INTERVAL);
            let max_bytes = MAX_RESPONSES.saturating_mul(limit::max_bytes());
            let memory = (peak_bytes() - initial > max_bytes).then(|| {
                format!(
                    "its clients need more than their limit of {} MiB of memory. Request less data, or lower --concurrency",
                    max_bytes >> 20
                )
            });
            if let Some(why) = limit::exceeded().or(memory).or_else(descriptor_shortage) {
                return end(format!("{REPORT}{why}"));
            }
        }
    });
}

fn peak_bytes() -> usize {
    let unit = if cfg!(target_vendor = "apple") { 1 } else { 1024 };
    getrusage(UsageWho::RUSAGE_SELF).map_or(0, |usage| usage.max_rss().unsigned_abs() as usize * unit)
}
