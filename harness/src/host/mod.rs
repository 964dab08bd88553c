//! Processes on this machine: how they are started, and why none of them outlives the control node.

pub mod allowed;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod clocks;
#[cfg(all(target_os = "linux", not(target_arch = "x86_64")))]
#[path = "clocks/elsewhere.rs"]
mod clocks;
pub(crate) mod command;
#[cfg(target_os = "linux")]
mod disk;
#[cfg(target_os = "linux")]
mod faults;
pub mod guard;
#[cfg(target_os = "linux")]
pub(crate) mod interfaces;
pub mod keeper;
#[cfg(target_os = "linux")]
pub(crate) mod namespaces;
pub mod processes;
pub(crate) mod spawn;
pub(crate) mod sys;
