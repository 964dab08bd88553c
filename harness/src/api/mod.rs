//! The public API. Everything that the crate root exports from here is permanent.

pub mod client;
mod client_threads;
pub mod error;
mod load;
pub mod operation;
pub mod recorder;
pub mod regression;
pub mod report;
pub mod search;
pub mod test;
pub mod workload;
