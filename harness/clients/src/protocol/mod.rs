//! The built-in protocols, which send a request to a node and return its response.
//!
//! The system file classifies responses as successful, definitely failed or indeterminate, in the same way for all protocols. A
//! protocol only identifies the requests that definitely had no effect.

mod consent;
pub(crate) mod conventions;
pub mod grpc;
pub mod http;
pub mod json;
pub mod limit;
pub mod redis;
pub mod secrets;
mod sql;
pub mod tcp;
pub mod text;
mod validate;
pub mod zookeeper;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use perjury_verdict::requests::Contact;
use regex::Regex;
use serde::{Deserialize, Serialize};

pub use consent::Consent;
use perjury_system_file::{Framing, SystemFile, split_command, unprotect};
use secrets::Secrets;
pub use validate::validate;

/// Header names and their values.
pub type Headers = BTreeMap<String, String>;

/// Where a request goes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// The node's name: `n1`.
    pub node: String,
    /// The URL at which clients reach it: `redis://127.0.0.1:21001`.
    pub url: String,
    /// Sent with each request, where the protocol has headers.
    pub headers: Headers,
    /// The headers for each node, in case the request is redirected there.
    pub peer_headers: BTreeMap<String, Headers>,
}

impl Destination {
    /// Replaces a header, also after a redirect. An empty value removes it.
    pub fn set_header(&mut self, name: &str, value: &str) {
        for headers in self.peer_headers.values_mut().chain([&mut self.headers]) {
            headers.retain(|other, _| !other.eq_ignore_ascii_case(name));
            if !value.is_empty() {
                headers.insert(name.to_owned(), value.to_owned());
            }
        }
    }

    /// The `HOST:PORT` of its URL.
    pub fn address(&self) -> &str {
        address_of(&self.url)
    }
}

/// The `HOST:PORT` of a URL.
pub fn address_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split(['/', '?']).next().unwrap_or(rest);
    authority.rsplit('@').next().unwrap_or(authority)
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(clippy::large_enum_variant, reason = "most requests get a response")]
pub enum Exchange {
    /// The node responded. The system file classifies the response.
    Answered(Reply),
    /// The request definitely failed: it was never sent, or the protocol guarantees that the node's error means no effect.
    NotDone(String),
    /// The outcome is indeterminate.
    Unknown(String),
}

/// The codes that the built-in clients give to a request without a response.
const NO_RESPONSE: [&str; 3] = ["timeout", "connection-refused", "connection-reset"];

impl Exchange {
    /// The response in one line, or why there is none.
    pub fn describe(&self, limit: usize) -> String {
        match self {
            Exchange::Answered(reply) => reply.summary_line(limit),
            Exchange::NotDone(why) => format!("no effect: {why}"),
            Exchange::Unknown(why) => format!("no response: {why}"),
        }
    }

    /// The status of an HTTP response that blames the request, and does not say that it may succeed later.
    pub fn client_error(&self) -> Option<i64> {
        match self {
            Exchange::Answered(reply) if (400..500).contains(&reply.status) && !reply.kind.is_temporary() => {
                Some(reply.status)
            }
            _ => None,
        }
    }

    /// Whether the server responded. `stated` is [`Connection::last_contact`]. A proxy may reject a request by closing the
    /// connection, so that decides nothing.
    pub fn contact(&self, stated: Contact) -> Contact {
        match self {
            _ if stated != Contact::NotStated => stated,
            Exchange::Answered(reply) if reply.kind.is_temporary() => Contact::Busy,
            Exchange::Answered(_) => Contact::Responded,
            Exchange::NotDone(code) | Exchange::Unknown(code) if NO_RESPONSE.contains(&&**code) => {
                Contact::NoResponse
            }
            _ => Contact::NotStated,
        }
    }
}

/// A response, as the expressions of a system file see it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Reply {
    /// The status of HTTP, or a program's exit code; 0 in protocols without one.
    pub status: i64,
    /// The text of the response.
    pub text: String,
    /// The parsed response: its JSON body, or the protocol's value (rows, a list, a number); null if there is none.
    pub json: serde_json::Value,
    /// Its headers, with lower-case names.
    pub headers: BTreeMap<String, String>,
    /// The client's cookies after it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cookies: BTreeMap<String, String>,
    /// The protocol's own code of an error, such as `ERR` or `1213`; null for none.
    pub code: serde_json::Value,
    /// The protocol-level error, if any.
    pub error: Option<String>,
    /// What its status or code means.
    pub kind: StatusKind,
    /// What its body is.
    pub format: Format,
    /// The messages of a stream, which then has no `json`.
    #[serde(skip)]
    pub messages: Option<Vec<serde_json::Value>>,
    /// Whether the response ended only because the connection closed, so that a crash may have cut it short.
    #[serde(skip)]
    pub unframed: bool,
    /// What the SQL statements returned.
    #[serde(skip)]
    pub rows: Option<Rows>,
    /// What a final Redis `WAIT` returned; `json` is the response to the command before it.
    #[serde(skip)]
    pub waited: Option<serde_json::Value>,
    /// From [`Connection::read_all`], where `json` has only a part of the result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete: Option<Box<Complete>>,
    /// Who responded to a request outside the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub responder: Option<Box<Responder>>,
}

/// What a status or an error code means, in every protocol that has such a one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum StatusKind {
    /// A success, or an error without a shared meaning.
    #[default]
    Other,
    /// There is no such thing.
    NotFound,
    /// It no longer exists.
    Gone,
    /// The request conflicts with the current state.
    Conflict,
    /// A precondition failed, so the request had no effect.
    PreconditionFailed,
    /// Somebody else holds a lock.
    Locked,
    /// The login was not accepted.
    Denied,
    /// The error blames the request, like a status from 400 to 499.
    Rejected,
    /// The server cannot serve for the moment.
    Busy,
    /// The client has exceeded a rate or a quota.
    Throttled,
    /// The server stopped waiting, and may still carry out the request.
    Pending,
    /// The operation's pattern does not match the text.
    Unmatched,
}

impl StatusKind {
    /// Whether it means "not now", whatever the body says.
    pub fn is_temporary(self) -> bool {
        matches!(self, Self::Locked | Self::Busy | Self::Throttled | Self::Pending)
    }
}

/// What the body of a response is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// Only a result: the protocol itself marks every error.
    #[default]
    Value,
    /// Any text, which may be JSON.
    Document,
    /// A typed message, whose unset fields have defaults. An error has no message.
    Message,
    /// Text that only the operation's pattern can classify.
    Text,
    /// A command's output.
    Output,
}

/// The rows of an SQL result.
pub type Table = Vec<Vec<serde_json::Value>>;

/// The first value of the first row; null if there is none.
pub fn first_value(rows: &[Vec<serde_json::Value>]) -> serde_json::Value {
    rows.first()
        .and_then(|row| row.first())
        .cloned()
        .unwrap_or_default()
}

/// All that a request read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Complete {
    /// One for each SQL statement that returns rows.
    Tables(Vec<Table>),
    /// A list whose elements keep their meaning in any order.
    Entries(serde_json::Value),
}

/// The server that a response came from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Responder {
    /// The name of its process, or else its address.
    pub name: String,
    /// Whether the request was first sent to another address.
    pub is_redirected: bool,
}

/// One value for each SQL statement that returns rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Rows {
    /// In the order of the statements.
    pub values: Vec<serde_json::Value>,
    /// How many of them precede the end of the last transaction.
    pub before_commit: usize,
}

impl Reply {
    /// An error in a protocol that has error codes.
    pub fn of_error(code: String, text: String) -> Self {
        Reply {
            text: text.clone(),
            code: code.into(),
            error: Some(text),
            ..Reply::default()
        }
    }

    /// A successful response with one value for each SQL statement.
    pub fn of_values(values: &[serde_json::Value]) -> Self {
        let json = match values {
            [] => serde_json::Value::Null,
            [one] => one.clone(),
            _ => values.into(),
        };
        Reply {
            text: json::text_of(&json),
            json,
            ..Reply::default()
        }
    }

    /// Its JSON, or else its text.
    pub fn value(&self) -> serde_json::Value {
        match self.json.is_null() && self.text.trim() != "null" {
            true => self.text.as_str().into(),
            false => self.json.clone(),
        }
    }

    /// Its status or error and its text, in one line for display. `longest` limits the number of characters.
    pub fn summary_line(&self, longest: usize) -> String {
        let text = abbreviate(&self.text, longest);
        match (self.status, &self.error) {
            (code, Some(stderr)) if self.format == Format::Output => {
                let output = if stderr.is_empty() { text } else { stderr.clone() };
                format!("exit code {code} {output}").trim_end().to_owned()
            }
            (0, Some(error)) if text.is_empty() || *error == text => error.clone(),
            (0, Some(error)) => format!("{error} {text}"),
            (0, None) => text,
            (status, _) => format!("{status} {text}").trim_end().to_owned(),
        }
    }
}

/// The start of a string, on one line.
pub fn abbreviate(text: &str, longest: usize) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(longest) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

/// A program's output without its ANSI colour codes.
pub fn without_colours(text: &str) -> Cow<'_, str> {
    static COLOUR: LazyLock<Regex> =
        LazyLock::new(|| Regex::new("\x1b\\[[0-9;]*m").expect("a valid pattern"));
    COLOUR.replace_all(text, "")
}

/// How rustls reports a certificate that it does not trust.
pub const INVALID_CERTIFICATE: &str = "invalid peer certificate";

fn with_certificate_hint(error: String) -> String {
    match error.contains(INVALID_CERTIFICATE) {
        true => error + "; to accept a self-signed one, add under [client]: insecure = true",
        false => error,
    }
}

/// The settings of connections.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The addresses that nodes announce, and where clients really reach them: to follow redirects.
    pub announced: BTreeMap<String, String>,
    /// A file with certificates to trust, besides those of the system.
    pub certificate: Option<String>,
    /// Whether any certificate is accepted.
    pub insecure: bool,
    /// The node and the port's name for each address at which clients reach the cluster.
    pub ports: BTreeMap<String, (String, String)>,
    /// The credentials, which must not be sent outside the cluster.
    pub secrets: Secrets,
    /// The methods of gRPC.
    pub services: grpc::Services,
    /// The framing of text lines.
    pub framing: Framing,
    /// The Redis connections that clients share.
    pub pipelines: redis::Pipelines,
    /// The client's cookies.
    pub jar: http::Jar,
    /// Whether its requests get them.
    pub sends_cookies: bool,
    /// The hosts that requests and redirects may go to.
    pub consent: Consent,
}

impl Settings {
    /// The node and the port's name at an address, if it belongs to the cluster.
    fn port_at(&self, address: &str) -> Option<&(String, String)> {
        let address = address.replace("localhost:", "127.0.0.1:");
        self.ports.get(self.announced.get(&address).unwrap_or(&address))
    }
}

/// When to stop reading a stream.
#[derive(Clone, Copy)]
pub struct StreamEnd<'a> {
    /// The longest time to listen.
    pub after: Duration,
    /// Whether its first lines reject the request. A server may keep the stream open after that.
    pub is_rejection: &'a dyn Fn(&str) -> bool,
}

/// One client's connections to all nodes. Each client has its own thread.
pub trait Connection: Send {
    /// Sends a request to a node, without retries, and waits up to `limit` for the response. A timeout is [`Exchange::Unknown`],
    /// and a late response must not be mistaken for that of the next request.
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange;

    /// Like [`Connection::exchange`], for a response that may be a stream without an end: returns what has arrived when `_end` says.
    fn listen(&mut self, to: &Destination, request: &str, _end: StreamEnd<'_>, limit: Duration) -> Exchange {
        self.exchange(to, request, limit)
    }

    /// Like [`Connection::exchange`], for a check of a node's data: also fills [`Reply::complete`].
    fn read_all(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        self.exchange(to, request, limit)
    }

    /// Like [`Connection::exchange`], for a request with scans: a result of several cells is a list of rows.
    fn exchange_rows(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        self.exchange(to, request, limit)
    }

    /// Runs one statement in the current session, and returns its rows. It never reconnects, which would end a transaction unnoticed.
    fn run_statement(
        &mut self,
        _statement: &str,
        _may_commit: bool,
        _deadline: std::time::Instant,
    ) -> Exchange {
        Exchange::NotDone("the protocol has no statements".to_owned())
    }

    /// Sets how long the following transactions idle between their statements in total, if the protocol has statements.
    fn set_pause(&mut self, _pause: Duration) {}

    /// Sets the number of the shared connection that the following requests use, if the protocol can pipeline them.
    fn set_pipeline(&mut self, _connection: Option<usize>) {}

    /// Whether the server responded to the last request, as far as its [`Exchange`] does not show that.
    fn last_contact(&self) -> Contact {
        Contact::NotStated
    }

    /// Whether the last request could not be sent, and never can.
    fn is_last_invalid(&self) -> bool {
        false
    }

    /// The `HOST:PORT` that the last request reached, if the protocol has redirects.
    fn last_server(&self) -> Option<&str> {
        None
    }
}

/// A protocol's constructor.
pub type Open = fn(&Settings) -> Result<Box<dyn Connection>, String>;

/// What a protocol can do. Its module declares this, and nothing else asks for a protocol by its name.
#[derive(Clone, Copy)]
pub struct Protocol {
    /// The scheme of its URLs.
    pub scheme: &'static str,
    /// Opens one client's connections.
    pub open: Open,
    /// Keeps each value that a script's template inserted within one argument or string of the request.
    pub quote: fn(&str) -> String,
    /// The servers of a URL, each as `HOST:PORT` or the path of a Unix socket.
    pub servers: fn(&str) -> Vec<String>,
    /// For each command of a request, the part that names its data and has no room for a tag.
    pub address: fn(&str) -> Vec<String>,
    /// The parts of a request that could name its data.
    pub content: fn(&str) -> Vec<String>,
    /// The keys of a system file that belong to it.
    pub keys: &'static [&'static str],
    /// Finds the mistakes in a file's requests, each with its line, or 0 if that is not known.
    pub check: fn(&SystemFile) -> Vec<(usize, String)>,
    /// Whether its requests are those of HTTP.
    pub is_http: bool,
    /// Whether its requests have headers.
    pub has_headers: bool,
    /// Whether a client keeps its connection between requests.
    pub keeps_connections: bool,
    /// Whether every request goes to the leader, whichever node it is for.
    pub follows_leader: bool,
    /// Whether it can hold this transaction open between its statements.
    pub can_pause: fn(&str) -> bool,
    /// Whether a request to a URL can share a connection with other clients; `None` if none can.
    pub can_pipeline: Option<fn(&str, &str) -> bool>,
    /// Set if it can run the statements of the workload `table`.
    pub statements: Option<SqlSupport>,
}

/// How a dialect runs the steps of a table.
#[derive(Clone, Copy)]
pub struct SqlSupport {
    /// The statement after which a step fails instead of waiting for a lock.
    pub short_lock_timeout: &'static str,
    /// Whether it has `DECLARE` and `FETCH`.
    pub has_cursors: bool,
}

impl Protocol {
    /// A protocol without any of the optional capabilities.
    const fn new(scheme: &'static str, open: Open) -> Self {
        Protocol {
            scheme,
            open,
            quote: unprotect,
            servers: |url| vec![address_of(url).to_owned()],
            address: |_| Vec::new(),
            content: |request| vec![request.to_owned()],
            keys: &[],
            check: |_| Vec::new(),
            is_http: false,
            has_headers: false,
            keeps_connections: true,
            follows_leader: false,
            can_pause: |_| false,
            can_pipeline: None,
            statements: None,
        }
    }

    /// The protocol with this scheme.
    ///
    /// # Errors
    /// If it is not built in. The message lists those that are.
    pub fn find(scheme: &str) -> Result<Protocol, String> {
        protocols().find(|one| one.scheme == scheme).ok_or_else(|| {
            format!(
                "unknown protocol {scheme}://; expected one of: {}\n\
                 hint: for another protocol, write a driver and add under [client]: driver = \"python3 driver.py\"",
                Vec::from_iter(protocols().map(|one| one.scheme)).join(", ")
            )
        })
    }

    /// The protocol of a file's clients, if it is built in and depends on nothing but the settings.
    pub fn of(system_file: &SystemFile) -> Option<Protocol> {
        Self::find(&system_file.client_scheme()?).ok()
    }
}

fn protocols() -> impl Iterator<Item = Protocol> {
    let modules = [
        grpc::PROTOCOLS,
        http::PROTOCOLS,
        sql::PROTOCOLS,
        redis::PROTOCOLS,
        text::PROTOCOLS,
        zookeeper::PROTOCOLS,
    ];
    modules.into_iter().flatten().copied()
}

/// [`Protocol::servers`] for a protocol with a default port.
fn server_of(url: &str, default_port: u16) -> Vec<String> {
    let url = reqwest::Url::parse(url).ok();
    let server = |url: reqwest::Url| {
        Some(format!(
            "{}:{}",
            url.host_str()?,
            url.port_or_known_default().unwrap_or(default_port)
        ))
    };
    Vec::from_iter(url.and_then(server))
}

/// [`Protocol::address`] for commands whose arguments are keys and values.
fn commands_with_arguments(request: &str) -> Vec<String> {
    let commands = request.split(['\n', ';']).map(str::trim);
    commands
        .filter(|command| command.contains(' '))
        .map(str::to_owned)
        .collect()
}

/// [`Protocol::quote`] for requests that are split into words as in a shell.
fn quote_words(request: &str) -> String {
    let words = split_command(request).ok();
    let joined = words.and_then(|words| shlex::try_join(words.iter().map(String::as_str)).ok());
    joined.unwrap_or_else(|| unprotect(request))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_the_servers_that_its_client_connects_to() {
        for (url, expected) in [
            ("http://u:p@localhost/a", "localhost:80"),
            ("s3+https://u:p@localhost", "localhost:443"),
            ("redis://:p@[::1]/1", "[::1]:6379"),
            ("zookeeper://localhost:1", "localhost:1"),
            ("mysql://u@localhost/d", "localhost:3306"),
            ("mysql://u@localhost/d?socket=/a/s", "/a/s"),
            ("postgres://u@a:1,b/d", "a:1 b:5432"),
            ("postgres://u@a:1/d?hostaddr=127.0.0.2", "127.0.0.2:1"),
            ("postgres:///d?host=/a", "/a/.s.PGSQL.5432"),
        ] {
            let protocol = Protocol::find(url.split("://").next().unwrap()).unwrap();
            assert_eq!((protocol.servers)(url).join(" "), expected);
        }
    }

    #[test]
    fn a_value_stays_one_argument_or_string_in_each_protocol() {
        let quote = |scheme, request: &str| (Protocol::find(scheme).unwrap().quote)(request);
        let value = perjury_system_file::protect("a b'c\\");
        let echo = quote("redis", &format!("ECHO {value}"));
        assert_eq!(shlex::split(&echo).unwrap(), ["ECHO", "a b'c\\"]);
        let select = format!("SELECT '{value}'");
        assert_eq!(quote("postgres", &select), r"SELECT 'a b''c\'");
        assert_eq!(quote("mysql", &select), r"SELECT 'a b''c\\'");
    }

    #[test]
    fn a_file_cannot_use_what_its_protocol_lacks() {
        for (node, client, expected) in [
            (
                "",
                "url = 'redis://a'\nread = { request = 'GET a', headers = { A = '1' } }",
                "has none",
            ),
            (
                "ready = 'client: PING'",
                "url = 'redis+sentinel://a/b'",
                "would go to the leader",
            ),
            (
                "",
                "url = 'redis+sentinel://a/b'\n[fault.a]\ndo = 'client: SHUTDOWN'",
                "7: `do` would go to the leader",
            ),
            ("", "url = 'redis://a'\nprompt = '>'", "begins with text://"),
        ] {
            let text = format!("[node]\nstart = 'x'\n{node}\n[client]\n{client}");
            let file = SystemFile::parse_cluster("x.toml", ".".as_ref(), &text, &Default::default()).unwrap();
            let problems = validate(&file).expect_err(client).to_string();
            assert!(problems.contains(expected), "{problems}");
        }
    }
}
