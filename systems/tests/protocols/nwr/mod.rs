//! Quorum NWR.

mod disks;

use perjury_systems::Failure;
use perjury_systems::nwr::{Message, Nwr};

use crate::bed::{Bed, Tested};

impl Tested for Nwr {}

#[test]
fn write_stored_by_too_few_replicas_is_indeterminate() {
    let mut bed = Bed::<Nwr>::new(3, 0, &[("request-timeout-ms", "200")], None);
    bed.run(100);
    let partial = bed.write(1, "x", 1);
    bed.run(2);
    assert!(
        bed.packets
            .iter()
            .any(|(.., message)| matches!(message, Message::Store { .. }))
    );
    bed.isolate(1);
    let unsent = bed.write(1, "x", 2);
    bed.run(400);
    assert!(matches!(
        bed.answer(partial),
        Some(Err(Failure::Indefinite { .. }))
    ));
    assert!(matches!(
        bed.answer(unsent),
        Some(Err(Failure::Unavailable { .. }))
    ));
}
