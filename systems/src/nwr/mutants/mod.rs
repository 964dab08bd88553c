//! Mutants: each replaces exactly one rule with a realistic bug. The names of placement mutants begin with `ring-`.

mod placement;
mod quorums;
mod removals;
mod repair;
mod versions;

crate::skeleton::rules::mutants!("nwr": quorums, versions, repair, removals, placement);
