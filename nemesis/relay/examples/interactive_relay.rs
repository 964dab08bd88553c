//! `interactive_relay PROTOCOL PORT` relays to a port on loopback. It prints its own port, then each point, and reads
//! `continue`, `fail`, `close` or `reset` for it. `.ci/relay` uses it.

use std::error::Error;
use std::io::BufRead;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;

use perjury_relay::{Decision, Hooks, Point, Protocol, serve};
use serde::Deserialize;
use serde::de::value::{self, StrDeserializer};

struct Prompt;

impl Hooks for Prompt {
    fn at(&self, point: &Point) -> Decision {
        let mut lines = std::io::stdin().lock().lines();
        println!("{}", point.name);
        match lines.next().and_then(Result::ok).as_deref() {
            Some("fail") => Decision::Fail,
            Some("close") => Decision::Close,
            Some("reset") => Decision::Reset,
            _ => Decision::Continue,
        }
    }

    fn unreadable(&self, what: &'static str) {
        println!("unreadable: {what}");
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let [_, protocol, port] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: interactive_relay PROTOCOL PORT".into());
    };
    let protocol = Protocol::deserialize(StrDeserializer::<value::Error>::new(protocol))?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    println!("{}", listener.local_addr()?.port());
    let hooks: Arc<dyn Hooks> = Arc::new(Prompt);
    Err(serve(
        &listener,
        (Ipv4Addr::LOCALHOST, port.parse()?).into(),
        protocol,
        &hooks,
    )
    .into())
}
