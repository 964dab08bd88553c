//! A relay between a service and its store, which turns requests into failpoints.
//!
//! `link` runs one connection, with a `flow` of bytes in each direction. The state machines in `http`, `postgres` and `redis`
//! find the requests in them, and `names` removes the generated parts of their subjects.
//!
//! This crate is internal to Perjury.

mod flow;
mod http;
mod link;
mod names;
mod point;
mod postgres;
mod redis;

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use socket2::{Domain, Socket, Type};

use link::{Link, Session};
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
pub fn serve(
    listener: &TcpListener,
    store: SocketAddr,
    protocol: Protocol,
    hooks: &Arc<dyn Hooks>,
) -> io::Error {
    loop {
        if let Err(error) = accept(listener, store, protocol, Arc::clone(hooks))
            && !concerns_one_connection(&error)
        {
            return error;
        }
    }
}

fn accept(
    listener: &TcpListener,
    store: SocketAddr,
    protocol: Protocol,
    hooks: Arc<dyn Hooks>,
) -> io::Result<()> {
    let (caller, _) = listener.accept()?;
    // Created here, so that a lack of descriptors does not look like a store that is down.
    let socket = Socket::new(Domain::for_address(store), Type::STREAM, None)?;
    std::thread::Builder::new()
        .name("relay".to_owned())
        .spawn(move || match socket.connect(&store.into()) {
            Ok(()) => Link::new(caller, socket.into(), hooks.as_ref()).run(session(protocol)),
            Err(_) => link::reset_on_close(&caller),
        })?;
    Ok(())
}

fn concerns_one_connection(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ConnectionAborted
            | ErrorKind::ConnectionReset
            | ErrorKind::HostUnreachable
            | ErrorKind::NetworkDown
            | ErrorKind::NetworkUnreachable
    )
}

fn session(protocol: Protocol) -> Box<dyn Session> {
    match protocol {
        Protocol::Http => Box::<http::Http>::default(),
        Protocol::S3 => Box::new(http::Http::s3()),
        Protocol::Postgres => Box::<postgres::Postgres>::default(),
        Protocol::Redis => Box::<redis::Redis>::default(),
    }
}
