//! ZAB.

mod clients;
mod election;
mod epochs;
mod mutants;
mod sync;

use std::collections::BTreeSet;

use perjury_systems::Cluster;
use perjury_systems::invariants::Invariants;
use perjury_systems::zab::{Zab, invariants};

use crate::bed::{self, Tested};

type Bed = bed::Bed<Zab>;

impl Tested for Zab {
    const SETTINGS: &[(&str, &str)] = &[];

    fn invariants(_: &Cluster) -> Option<Box<dyn Invariants<Self>>> {
        Some(Box::new(invariants::Invariants::default()))
    }
}

impl Bed {
    /// Asserts that no invariant was violated and that all running nodes have the same state.
    fn assert_sound(&self) {
        assert_eq!(self.invariant_violation, None);
        let machines = self.replicas().map(|(_, zab)| zab.machine());
        let states: BTreeSet<_> = machines.map(|one| (one.applied(), one.hash())).collect();
        assert_eq!(states.len(), 1, "{states:?}");
    }
}
