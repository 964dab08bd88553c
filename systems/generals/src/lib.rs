//! The Byzantine generals problem: loyal generals must agree although traitors send false messages.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A *commander* orders an attack or a retreat. All loyal lieutenants must decide the same (IC1), and must obey the
//! commander if the commander is loyal (IC2). With three generals, one traitor makes this impossible:
//!
//! ```text
//!   n1 loyal: attack!                     n1 a traitor
//!   n1 ──attack──▶ n2                     n1 ──attack──▶ n2
//!   n1 ──attack──▶ n3 (a traitor)         n1 ──retreat─▶ n3
//!   n3 ──"he said retreat"──▶ n2          n3 ──"he said retreat"──▶ n2
//! ```
//!
//! n2 receives the same messages in both cases, so any decision is wrong in one of them. With unsigned messages
//! ([`oral`]) it takes four generals to tolerate one traitor. With signatures ([`signed`]) three are enough.
//!
//! [`rounds`] is the synchronous network, and [`traitors`] has the traitors' strategies. [`agreement`] runs and checks
//! one agreement, and [`campaign`] runs many. The crate does no I/O and takes its randomness as an input.

pub mod agreement;
pub mod campaign;
mod counterexample;
pub mod exhaustive;
pub mod mutants;
pub mod oral;
pub mod order;
pub mod rounds;
pub mod rules;
pub mod signed;
pub mod traitors;

pub use agreement::{Agreement, AgreementOutcome, Condition, MessageKind, ReportedMessage};
pub use campaign::{AgreementTally, Campaign, Counterexample};
pub use order::Order;
pub use traitors::Strategy;
