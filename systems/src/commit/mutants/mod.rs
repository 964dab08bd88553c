//! Mutants: each replaces exactly one rule with a realistic bug.

use super::rules::{self, Rules, Swap};
use super::settings::Scheme;
use crate::replica::{ConfigError, MutantInfo};

pub mod mq;
pub mod outbox;
pub mod saga;
pub mod tcc;
pub mod three_phase;
pub mod two_phase;

impl Scheme {
    /// The scheme's mutants.
    pub const fn mutants(self) -> &'static [MutantInfo] {
        match self {
            Scheme::TwoPhase => two_phase::MUTANTS,
            Scheme::ThreePhase => three_phase::MUTANTS,
            Scheme::Tcc => tcc::MUTANTS,
            Scheme::Saga => saga::MUTANTS,
            Scheme::Outbox => outbox::MUTANTS,
            Scheme::Mq => mq::MUTANTS,
        }
    }
}

/// Looks up a scheme's mutant by name. Returns `None` if no name is given.
pub(super) fn find(scheme: Scheme, name: Option<&str>) -> Result<Option<Swap>, ConfigError> {
    match scheme {
        Scheme::TwoPhase => two_phase::find(name),
        Scheme::ThreePhase => three_phase::find(name),
        Scheme::Tcc => tcc::find(name),
        Scheme::Saga => saga::find(name),
        Scheme::Outbox => outbox::find(name),
        Scheme::Mq => mq::find(name),
    }
}

/// The rules for one node, with the named mutant if there is one.
pub(super) fn rules(scheme: Scheme, name: Option<&str>) -> Rules {
    match scheme {
        Scheme::TwoPhase => two_phase::rules(name),
        Scheme::ThreePhase => three_phase::rules(name),
        Scheme::Tcc => tcc::rules(name),
        Scheme::Saga => saga::rules(name),
        Scheme::Outbox => outbox::rules(name),
        Scheme::Mq => mq::rules(name),
    }
}
