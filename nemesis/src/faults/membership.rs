//! Nodes that leave the cluster and join it again.

use rand::RngExt;

use super::Properties;
use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::Fault;
use super::generator::FaultGenerator;
use crate::target::Target;

pub(super) const PROPERTIES: Properties = Properties {
    stops_node: true,
    removes_node: true,
    heals_slowly: true,
    explains_no_effect: true,
    ..Properties::NONE
};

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
