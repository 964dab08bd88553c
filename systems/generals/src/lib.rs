//! The Byzantine generals: loyal nodes have to agree although others lie.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A *commander* orders to attack or to retreat. All loyal lieutenants have to do the same (IC1), and what a loyal
//! commander ordered (IC2). One traitor among three generals prevents it:
//!
//! ```text
//!   n1 loyal: attack!                     n1 a traitor
//!   n1 ──attack──▶ n2                     n1 ──attack──▶ n2
//!   n1 ──attack──▶ n3 (a traitor)         n1 ──retreat─▶ n3
//!   n3 ──"he said retreat"──▶ n2          n3 ──"he said retreat"──▶ n2
//! ```
//!
//! n2 hears the same in both, so whatever it makes of it is wrong in one. Four generals bear one traitor: [`oral`] has the
//! protocol for messages that prove nothing, [`signed`] the one for signatures, with which three are enough.
//! [`rounds`] is the synchronous network in which [`traitors`] lie, [`agreement`] judges one agreement, and
//! [`campaign`] tries many of them. Like the other crates that decide something it does no I/O and takes randomness as an
//! input.

pub mod agreement;
pub mod campaign;
pub mod exhaustive;
pub mod oral;
pub mod order;
pub mod planted;
pub mod rounds;
pub mod rules;
pub mod signed;
mod story;
pub mod traitors;

pub use agreement::{Agreement, AgreementOutcome, Condition, MessageKind, ReportedMessage};
pub use campaign::{AgreementTally, Campaign, Counterexample};
pub use order::Order;
pub use traitors::Strategy;
