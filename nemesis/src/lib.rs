//! Fault types, and fault plans generated from a seed.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! This crate decides which faults to inject and when, but injects nothing itself. A [`Plan`] is a timed list of
//! [`PlanStep`]s. The runner uses a [`Situation`] to resolve targets that are known only at run time, such as the leader. An
//! environment then injects each fault and reports whether it took effect.
//!
//! ```
//! use perjury_nemesis::{Nemesis, Options, plan, stream};
//!
//! let nemesis: Nemesis = "partition,kill".parse()?;
//! let plan = plan(&nemesis, &Options::new(5, 30_000), &mut stream(7, "nemesis"))?;
//! assert!(plan.validate(5).is_ok());
//! # Ok::<(), perjury_nemesis::NemesisError>(())
//! ```

pub mod describe;
mod error;
pub mod faults;
pub mod generals;
pub mod paced;
pub mod plan;
pub mod schedule;
pub mod selection;
pub mod shapes;
pub mod situation;
pub mod streams;
mod target;

#[cfg(test)]
#[path = "../../checker/tests/suite/size.rs"]
mod size;

pub use describe::describe;
pub use error::NemesisError;
pub use faults::catalogue::{self, CATALOGUE, FaultSort, NamedNemesis};
pub use faults::clock::ClockFault;
pub use faults::corruption::{Damage, FilePattern};
pub use faults::custom::FaultName;
pub use faults::disk::DiskFault;
pub use faults::enums::{Fault, ResolvedFault, kinds};
pub use faults::packets::Packets;
pub use faults::partition::Shape;
pub use faults::process::Crash;
pub use faults::{ExternalFault, ExternalSort, file_options};
pub use plan::{Condition, Plan, PlanError, PlanStep, StepKind};
pub use schedule::{Options, plan};
pub use selection::Nemesis;
pub use shapes::Grudge;
pub use situation::Situation;
pub use streams::stream;
pub use target::{Link, MAX_NODES, Node, Target, TargetClass, list_nodes};
