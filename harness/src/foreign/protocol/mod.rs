//! The protocols that are built in: how a request reaches a node, and what came back.
//!
//! What an answer *means* (done, surely not done, unknown) is said by the description, for all protocols alike. A
//! protocol only knows what was surely never carried out.

pub mod http;
pub mod mysql;
pub mod postgres;
pub mod redis;
mod sql;
pub mod zookeeper;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Where a request goes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// The node's name: `n1`.
    pub node: String,
    /// Where clients reach it, with everything that its protocol wants to know: `redis://127.0.0.1:21001`.
    pub url: String,
    /// Sent with each request, where the protocol has headers.
    pub headers: BTreeMap<String, String>,
}

impl Destination {
    /// The `HOST:PORT` of its URL.
    pub fn address(&self) -> &str {
        address_of(&self.url)
    }
}

/// The `HOST:PORT` of a URL.
fn address_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split(['/', '?']).next().unwrap_or(rest);
    authority.rsplit('@').next().unwrap_or(authority)
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Exchange {
    /// The node answered. The description says what that means.
    Answered(Reply),
    /// The request surely was not carried out: it never left, or the node said so in words that its protocol defines.
    NotDone(String),
    /// Nobody knows.
    Unknown(String),
}

/// An answer, as the description's expressions see it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Reply {
    /// The status of HTTP, or a program's exit code; 0 in protocols without one.
    pub status: i64,
    /// The answer's text.
    pub text: String,
    /// The answer taken apart: JSON that it holds, or what the protocol gave (rows, a list, a number); null for none.
    pub json: serde_json::Value,
    /// Its headers, with lower-case names.
    pub headers: BTreeMap<String, String>,
    /// The protocol's own code of an error, such as `ERR` or `1213`; null for none.
    pub code: serde_json::Value,
    /// What went wrong in the protocol's own eyes; none if it is an answer.
    pub error: Option<String>,
}

impl Reply {
    /// Its status or error and its text in one line of at most so many letters, for a person.
    pub fn summary_line(&self, longest: usize) -> String {
        let text = abbreviate(&self.text, longest);
        match (self.status, &self.error) {
            (0, Some(error)) if text.is_empty() || *error == text => error.clone(),
            (0, Some(error)) => format!("{error} {text}"),
            (0, None) => text,
            (status, _) => format!("{status} {text}").trim_end().to_owned(),
        }
    }
}

/// The beginning of a text, in one line.
pub fn abbreviate(text: &str, longest: usize) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(longest) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

/// The settings of connections.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The addresses that nodes announce, and where clients really reach them: to follow redirects.
    pub announced: BTreeMap<String, String>,
    /// A file with certificates to trust, besides those of the system.
    pub certificate: Option<String>,
}

/// One client's conversation with all nodes, on a thread of its own.
pub trait Connection: Send {
    /// Sends a request to a node, once, and waits for the answer, at most for so long. What does not arrive in time is
    /// [`Exchange::Unknown`]; its late answer must not be taken for that of the next request.
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange;

    /// The `HOST:PORT` that the last request ended at, if the protocol can be sent to another than the destination's.
    fn last_server(&self) -> Option<&str> {
        None
    }
}

/// How a protocol makes a connection.
pub type Open = fn(&Settings) -> Result<Box<dyn Connection>, String>;

/// The protocols by the beginnings of their URLs.
pub const PROTOCOLS: &[(&str, Open)] = &[
    ("http", http::open),
    ("https", http::open),
    ("mysql", mysql::open),
    ("postgres", postgres::open),
    ("redis", redis::open),
    ("redis+sentinel", redis::open),
    ("zookeeper", zookeeper::open),
];

/// The protocol of this name.
///
/// # Errors
/// If it is not built in, with those that are.
pub fn find_by_name(name: &str) -> Result<Open, String> {
    let known = PROTOCOLS.iter().find(|(one, _)| *one == name);
    known.map(|(_, open)| *open).ok_or_else(|| {
        let names: Vec<&str> = PROTOCOLS.iter().map(|(name, _)| *name).collect();
        format!(
            "the protocol {name}:// is not built in; there are {}. Any other is spoken by a program: driver = \"python3 \
             mine.py\"",
            names.join(", ")
        )
    })
}
