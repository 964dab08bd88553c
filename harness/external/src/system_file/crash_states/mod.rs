//! Crash states of an external system: which ones a file allows, and where its images are started.

mod rules;

pub use rules::{allows_fault, crash_kinds, maintenance_faults, obstacle};
