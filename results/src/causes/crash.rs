//! Relates a counterexample to the crash state on which it was found.

use perjury_checker::Witness;

use super::contrast::ended;
use super::victims::Victims;
use crate::crash_states::Crashes;
use crate::words;

pub(super) fn describe(
    crashes: &Crashes,
    witness: &Witness,
    victims: Option<&Victims<'_>>,
) -> Option<String> {
    let began = witness.operations.iter().map(|one| one.invoked.time).min()?;
    let lost = victims
        .filter(|victims| victims.are_writes)
        .map_or(&[][..], |victims| &victims.bad);
    if lost.first()?.invoked.time.min(began) > crashes.crashes.last()?.at_ns {
        return Some(
            "The missing write came after the restart, so the instant of the crash may not matter."
                .to_owned(),
        );
    }
    crashes.crashes.iter().flat_map(|crash| &crash.disks).find_map(|disk| {
        disk.operations.iter().filter(|one| one.fate.is_loss()).find_map(|operation| {
            let write = lost.iter().find(|write| (write.invoked.time..=ended(write) as u64).contains(&operation.at_ns))?;
            Some(format!(
                "Write #{} was acknowledged before it was synced: the crash undid `{}` on {}, which ran during it.",
                write.invoked.index,
                operation.describe(),
                words::sanitize(&disk.name, 40)
            ))
        })
    })
}
