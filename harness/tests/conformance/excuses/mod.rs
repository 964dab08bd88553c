//! For each excuse, a correct store that needs it and a bug that it must not hide.
//!
//! Each family of the manual has a module. A case is simulated, unless it needs a disk, an image or the bundled simulator.

mod assumptions;
mod case;
mod evidence;
mod followers;
mod incidents;
#[path = "../../../../verdict/tests/rules/observed.rs"]
mod observed;
mod scope;
mod side_effects;
mod stores;

use perjury_verdict::excuse_kinds;

use case::{Bug, Case};

fn cases() -> impl Iterator<Item = &'static Case> {
    let tables = [
        incidents::CASES,
        scope::CASES,
        assumptions::CASES,
        side_effects::CASES,
        followers::CASES,
        evidence::CASES,
    ];
    tables.into_iter().flatten()
}

tests! {
    []: every_rule_has_a_correct_store_and_a_bug;
    ..cases().flat_map(Case::tests);
}

fn every_rule_has_a_correct_store_and_a_bug() {
    let has_bug = |case: &Case| case.bugs.iter().any(|bug| matches!(bug, Bug::Invalid(..)));
    let missing = Vec::from_iter(
        excuse_kinds().filter(|kind| !cases().any(|case| case.excuse == *kind && has_bug(case))),
    );
    assert!(
        missing.is_empty(),
        "{missing:?}: add a correct store that needs the rule and a bug that stays invalid, or delete the rule"
    );
}
