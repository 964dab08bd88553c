//! Nodes that speak Maelstrom's protocol: JSON lines on standard input and output, with this program as their network.
//!
//! ```text
//! {"src":"c1","dest":"n1","body":{"type":"write","msg_id":7,"key":0,"value":3}}
//! {"src":"n1","dest":"c1","body":{"type":"write_ok","in_reply_to":7}}
//! ```
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.

pub mod dialect;
pub mod efficiency;
pub mod environment;
mod json;
mod leader;
pub mod message;
mod names;
mod network;
mod nodes;
pub mod replies;
mod services;
pub mod settings;
mod system;
mod topology;

pub use system::{DEFAULT_WORKLOAD, MaelstromNodes, parse_settings};
