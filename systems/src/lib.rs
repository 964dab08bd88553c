//! The bundled replicated systems, each a deterministic state machine without I/O.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! A [`Replica`] is handed events and says what it wants done. It never reads a clock, opens a socket, touches a file,
//! spawns a task or draws randomness that was not given to it; whoever drives it (a process with sockets and a
//! disk, or a simulator) carries that out under the contract in [`replica`].

pub mod api;
pub mod atomicity;
pub mod commit;
pub mod context;
pub mod digest;
pub mod driver;
pub mod gossip;
pub mod hashed;
pub mod invariants;
pub mod kv;
pub mod machine;
pub mod node_map;
pub mod nwr;
pub mod observation;
pub mod paxos;
pub mod pbft;
pub mod raft;
pub mod registry;
pub mod replica;
pub mod ring;
pub mod sessions;
pub mod skeleton;
mod slow_apply;
mod snapshot_transfer;
pub mod traitor;
pub mod wal;
pub mod zab;

pub use api::{Command, Failure, MicroOp, Request, RequestOptions, Response, Value};
pub use context::{Context, LogWrite, Output};
pub use driver::Driver;
pub use replica::{Cluster, Durable, Event, Lsn, NodeId, Replica, RequestId, Role, Status};
