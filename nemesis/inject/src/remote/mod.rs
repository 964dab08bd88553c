//! Clusters on other hosts: one node on each, reached by SSH or by a command such as `docker exec`.
//!
//! This program runs on every host as an agent, and talks to the control node over that command's standard streams. Every
//! fault lives in the agent or in a process below it, and none in the host's kernel. So nothing needs root, and everything
//! heals when the agent ends, which it does when its input ends or its lease expires.

#[cfg(target_os = "linux")]
pub mod agent;
mod bootstrap;
mod connection;
mod hosts;
mod protocol;

pub use bootstrap::Launcher;
pub use hosts::{HostTarget, Hosts};
pub use protocol::LEASE;

/// The directory for copied files, within a host's folder.
pub const COPIES: &str = "work";
