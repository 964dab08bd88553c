//! Systems that we did not write: described in a file, asked through drivers.

pub mod credentials;
pub mod description;
pub mod driver;
pub mod environment;
pub mod examine;
pub mod failed_writes;
pub mod feasible;
pub mod layout;
pub mod protocol;
mod system;
pub mod systems;
pub mod workloads;

pub use system::{CUSTOM_WORKLOAD, CustomWorkload, ExternalSystem};
