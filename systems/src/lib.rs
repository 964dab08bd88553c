//! The bundled replicated systems, each a deterministic state machine without I/O.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A [`Replica`] receives events and produces outputs: messages, responses and log writes. It never reads a clock,
//! opens a socket, touches a file or spawns a task, and it uses only the random number generator in its [`Context`]. An
//! environment runs it through a [`Driver`], under the contract described in [`replica`]. A node process supplies real
//! sockets, a disk and clocks, and the simulator supplies simulated ones, so both run the same protocol code.
//!
//! # Systems
//!
//! | module | system |
//! |---|---|
//! | [`raft`] | Raft |
//! | [`paxos`] | basic Paxos and Multi-Paxos |
//! | [`zab`] | ZAB, ZooKeeper's atomic broadcast |
//! | [`pbft`] | Practical Byzantine Fault Tolerance |
//! | [`nwr`] | a Dynamo-style quorum store on a consistent-hash [`ring`] |
//! | [`gossip`] | an eventually consistent store with membership and failure detection |
//! | [`commit`] | 2PC, 3PC, TCC, sagas, the outbox pattern and transactional messages |
//!
//! [`registry`] lists the systems by name. [`skeleton`] has the parts that they share, and `CONTRIBUTING.md` explains
//! how to add one.
//!
//! # Layout of a system
//!
//! - `rules/` has the decisions that the protocol's proof depends on. Each is a small pure function that is named in
//!   the paper's terms and cites its source.
//! - `mutants/` has the *mutants*. Each replaces exactly one rule with a realistic bug, to test whether Perjury detects
//!   it. A run with a mutant also evaluates the correct rule, and counts how often the rule was reached and how often
//!   the results differed.
//! - `invariants` has the properties that are checked from outside the protocol, using the nodes' state and recorded
//!   steps (*traces*).
//! - `marks.rs` names the rare code paths that a campaign should reach. Marks that no run reached are reported.

// Some helpers serve only the protocols.
#![cfg_attr(not(feature = "bundled"), allow(unused))]

pub mod api;
#[cfg(feature = "bundled")]
pub mod atomicity;
#[cfg(feature = "bundled")]
pub mod commit;
pub mod digest;
pub mod driver;
#[cfg(feature = "bundled")]
pub mod gossip;
#[cfg(feature = "bundled")]
pub mod hashed;
mod ids;
pub mod invariants;
pub mod kv;
#[cfg(feature = "bundled")]
pub mod machine;
pub mod marks;
#[cfg(feature = "bundled")]
pub mod node_map;
#[cfg(feature = "bundled")]
pub mod nwr;
pub mod observation;
#[cfg(feature = "bundled")]
pub mod paxos;
#[cfg(feature = "bundled")]
pub mod pbft;
#[cfg(feature = "bundled")]
pub mod raft;
pub mod registry;
pub mod replica;
#[cfg(feature = "bundled")]
pub mod ring;
#[cfg(feature = "bundled")]
pub mod sessions;
pub mod skeleton;
#[cfg(feature = "bundled")]
mod slow_apply;
#[cfg(feature = "bundled")]
mod snapshot_transfer;
mod traces;
pub mod traitor;
pub mod vec_map;
pub mod wal;
#[cfg(feature = "bundled")]
pub mod zab;

pub use api::{Command, Failure, MicroOp, Request, RequestOptions, Response, Value};
pub use driver::Driver;
pub use replica::{
    Cluster, Context, Durable, Event, LogWrite, Lsn, NodeId, Output, Replica, RequestId, Role, Status,
};
