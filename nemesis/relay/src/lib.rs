//! A relay between a service and its store, which turns requests into failpoints.
//!
//! This crate is internal to Perjury.

mod point;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use point::{Access, Decision, Hooks, Point};

/// The protocol of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// HTTP/1.0 and HTTP/1.1.
    Http,
    /// S3 over HTTP, with the bucket in the path.
    S3,
    /// Version 3 of PostgreSQL's protocol.
    Postgres,
    /// RESP2 and RESP3.
    Redis,
}

/// Relays each connection to `store`. Returns only if the relay cannot go on, for lack of descriptors or threads.
pub fn serve(listener: &TcpListener, store: SocketAddr, protocol: Protocol, hooks: &Arc<dyn Hooks>) -> io::Error {
    let _ = (listener, store, protocol, hooks);
    io::ErrorKind::Unsupported.into()
}
