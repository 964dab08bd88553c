//! Relates a counterexample to the crash state on which it was found.

use super::contrast::ended;
use super::victims::Victims;
use crate::crash_states::{Crashes, Fate};
use crate::words;

pub(super) fn describe(crashes: &Crashes, victims: Option<&Victims<'_>>) -> Option<String> {
    let lost = victims
        .filter(|victims| victims.are_writes)
        .map_or(&[][..], |victims| &victims.bad);
    if lost.first()?.invoked.time > crashes.crashes.last()?.at_ns {
        return Some(
            "Every missing write came after the restart, so the instant of the crash may not matter."
                .to_owned(),
        );
    }
    for disk in crashes.crashes.iter().flat_map(|crash| &crash.disks) {
        for write in lost {
            let during = || {
                disk.operations
                    .iter()
                    .filter(|one| (write.invoked.time..=ended(write) as u64).contains(&one.at_ns))
            };
            // If anything was synced meanwhile, the lost operation may belong to another write.
            if let Some(operation) = during().find(|one| one.fate.is_loss())
                && during().all(|one| one.fate != Fate::Synced)
            {
                return Some(format!(
                    "Write #{} was acknowledged before it was synced: the crash undid `{}` on {}, which ran during it.",
                    write.invoked.index,
                    operation.describe(),
                    words::sanitize(&disk.name, 40)
                ));
            }
        }
    }
    None
}
