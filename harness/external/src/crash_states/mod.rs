//! Crash states of an external system: which ones a file allows, what a recording holds, and where its images are started.

pub(super) mod faults;
mod images;
mod recording;
mod rules;
mod site;

pub(super) use recording::recording_options;
pub use rules::{allows_fault, crash_kinds, maintenance_faults, obstacle};
pub(super) use site::Site;
