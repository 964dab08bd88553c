//! Nodes that leave the cluster and join it again.

use rand::RngExt;

use crate::catalogue::{FaultSort, NamedNemesis};
use crate::draw::FaultGenerator;
use crate::fault::{Fault, Target};

pub(crate) const NEMESES: &[NamedNemesis] = &[NamedNemesis {
    name: "membership",
    about: "remove nodes and add them back; a majority remains",
    parts: &[FaultSort::Membership],
}];

pub(super) fn generate(generator: &mut FaultGenerator) -> Fault {
    let members = generator.file.map_or(&[][..], |file| &file.members);
    let target = generator.among(members, |generator| {
        let otherwise = generator.draw_node();
        if generator.rng.random_bool(0.5) && generator.may_hit_leader() {
            Target::Leader { otherwise }
        } else {
            Target::Nodes([otherwise].into())
        }
    });
    Fault::Leave { target }
}

pub(crate) fn describe(nodes: &str) -> String {
    format!("{nodes} leaves the cluster")
}
