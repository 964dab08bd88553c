//! Redis, and servers that use its protocol.
//!
//! ```text
//! redis://[USER:PASSWORD@]HOST:PORT[/DATABASE]                    this server, and those that it redirects to
//! redis+sentinel://[USER:PASSWORD@]HOST:PORT/MASTER[/DATABASE]    the master that this Sentinel names before each request
//! ```
//!
//! A request is one command per line, as `redis-cli` takes them. They are sent one at a time over one connection.

mod commands;
mod link;
mod pipeline;

use std::collections::HashMap;
use std::time::{Duration, Instant};

use redis::{RedisResult, ServerError, Value};
use serde_json::json;

use super::{Complete, Connection, Contact, Destination, Exchange, Protocol, Reply, Settings, address_of};
use commands::Command;
use link::{Link, time_left};
pub use pipeline::Pipelines;

const SENTINEL: &str = "redis+sentinel://";

/// The errors with which a server rejects a command without running it.
const REFUSALS: [&str; 11] = [
    "ASK",
    "CLUSTERDOWN",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MOVED",
    "NOAUTH",
    "NOREPLICAS",
    "READONLY",
    "REDIRECT",
    "TRYAGAIN",
];

/// A request is sent to at most this many servers.
const MAX_REDIRECTIONS: usize = 3;

/// One client's connections.
pub struct Redis {
    settings: Settings,
    open: HashMap<String, Link>,
    last_server: Option<String>,
    contact: Contact,
    /// The number of the connection that it shares with other clients.
    pipeline: Option<usize>,
}

/// Makes a client without connections.
///
/// # Errors
/// Never: connections are opened when they are needed.
pub fn open(settings: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(Redis {
        settings: settings.clone(),
        open: HashMap::new(),
        last_server: None,
        contact: Contact::NotStated,
        pipeline: None,
    }))
}

const REDIS: Protocol = Protocol {
    quote: super::quote_words,
    servers: |url| super::server_of(url, 6379),
    address: super::commands_with_arguments,
    ..Protocol::new("redis", open)
};

pub(super) const PROTOCOLS: &[Protocol] = &[
    Protocol {
        can_pipeline: Some(can_pipeline),
        ..REDIS
    },
    Protocol {
        scheme: "redis+sentinel",
        follows_leader: true,
        ..REDIS
    },
];

/// Whether a request can share a connection with those of other clients.
fn can_pipeline(url: &str, request: &str) -> bool {
    commands::parse(request).is_some_and(|commands| can_share(url, &commands))
}

/// The check of a master's role holds only for its own connection, and a query may select another version of the protocol.
fn can_share(url: &str, commands: &[Command]) -> bool {
    !url.starts_with(SENTINEL)
        && !url.contains('?')
        && matches!(commands, [command] if !command.needs_own_connection())
}

/// Why there is no response.
struct NoAnswer {
    /// Whether the command may have reached the server.
    sent: bool,
    why: String,
}

/// A redirect to another server, received before any data changed.
struct Redirect {
    address: String,
    /// Whether the other server needs `ASKING` first.
    asking: bool,
}

impl Connection for Redis {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let deadline = Instant::now() + limit;
        self.last_server = None;
        let Some(commands) = commands::parse(request) else {
            return Exchange::NotDone(format!("no command: {request:?}"));
        };
        let mut url = match self.find_master(&to.url, deadline) {
            Ok(url) => url,
            Err(why) => return Exchange::NotDone(why),
        };
        let pipeline = self.pipeline.filter(|_| can_share(&to.url, &commands));
        let mut asking = false;
        for _ in 0..MAX_REDIRECTIONS {
            self.last_server = Some(address_of(&url).to_owned());
            let outcome = match pipeline.filter(|_| !asking) {
                Some(number) => self.run_pipelined(number, &url, &commands[0], deadline),
                None => self.run(&url, &commands, asking, deadline),
            };
            match outcome {
                Ok(exchange) => return exchange,
                Err(redirect) => {
                    asking = redirect.asking;
                    url = match self.moved(&url, &redirect.address) {
                        Ok(url) => url,
                        Err(why) => return Exchange::NotDone(why),
                    };
                }
            }
        }
        Exchange::NotDone("redirected in circles".to_owned())
    }

    fn set_pipeline(&mut self, connection: Option<usize>) {
        self.pipeline = connection;
    }

    fn last_contact(&self) -> Contact {
        self.contact
    }

    fn read_all(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let mut exchange = self.exchange(to, request, limit);
        if let Exchange::Answered(reply) = &mut exchange
            && let Some(list) = reply.json.as_array()
            && let Some(command) = commands::parse(request).and_then(|mut commands| commands.pop())
        {
            match command.entries(list) {
                Ok(entries) => reply.complete = Some(Box::new(Complete::Entries(entries))),
                Err(why) => return Exchange::Unknown(why),
            }
        }
        exchange
    }

    fn last_server(&self) -> Option<&str> {
        self.last_server.as_deref()
    }
}

impl Redis {
    /// The URL with an address that a server announced. It keeps its database, and within the cluster its credentials.
    fn moved(&self, url: &str, announced: &str) -> Result<String, String> {
        let old = address_of(url);
        // An empty host means the host of the server that redirected.
        let announced = match old.rsplit_once(':') {
            Some((host, _)) if announced.starts_with(':') => format!("{host}{announced}"),
            _ => announced.to_owned(),
        };
        let address = self.settings.announced.get(&announced).unwrap_or(&announced);
        self.settings
            .consent
            .check(address.rsplit_once(':').map_or(&**address, |(host, _)| host))?;
        let (before, after) = url.rsplit_once(old).unwrap_or(("redis://", ""));
        let before = if self.settings.port_at(address).is_some() {
            before
        } else {
            "redis://"
        };
        Ok(format!("{before}{address}{after}"))
    }

    /// The URL of the target server: the given one, or that of the master that a Sentinel reports.
    fn find_master(&mut self, url: &str, deadline: Instant) -> Result<String, String> {
        let Some(rest) = url.strip_prefix(SENTINEL) else {
            return Ok(url.to_owned());
        };
        let Some((sentinel, path)) = rest.split_once('/') else {
            return Err(format!(
                "`url` has no master name; expected {SENTINEL}HOST:PORT/MASTER"
            ));
        };
        let (name, database) = path.split_once('/').unwrap_or((path, ""));
        let sentinel = format!("redis://{sentinel}");
        let question = Command::of(&["SENTINEL", "get-master-addr-by-name", name]);
        let master = match self.send_command(&sentinel, &question, deadline) {
            Ok(Value::Array(address)) if address.len() == 2 => {
                let address: Vec<String> = address.into_iter().map(text).collect();
                self.moved(
                    format!("{sentinel}/{database}").trim_end_matches('/'),
                    &address.join(":"),
                )?
            }
            Ok(Value::ServerError(error)) => {
                return Err(format!("the Sentinel refused: {}", describe(&error)));
            }
            Ok(_) => return Err(format!("the Sentinel knows no master called {name:?}")),
            Err(lost) => return Err(format!("the Sentinel did not answer: {}", lost.why)),
        };
        // The Sentinel client specification requires this check: the Sentinel may be out of date.
        match self
            .send_command(&master, &Command::of(&["ROLE"]), deadline)
            .map(to_json)
        {
            Ok(role) if role[0] == "master" => Ok(master),
            Ok(role) => Err(format!(
                "the server that the Sentinel named is not a master: ROLE returned {}",
                role.get(0).unwrap_or(&role)
            )),
            Err(lost) => Err(lost.why),
        }
    }

    /// Runs the commands of a request on one server.
    fn run(
        &mut self,
        url: &str,
        commands: &[Command],
        asking: bool,
        deadline: Instant,
    ) -> Result<Exchange, Redirect> {
        let mut progress = Progress::default();
        let mut outcome = None;
        for command in commands {
            // `ASKING` covers one command, or one transaction.
            let asked = if asking && progress.queued.is_none() {
                self.send_command(url, &Command::of(&["ASKING"]), deadline)
                    .map(drop)
            } else {
                Ok(())
            };
            let response = asked
                .map_err(|lost| NoAnswer { sent: false, ..lost })
                .and_then(|()| self.send_command(url, command, deadline));
            outcome = progress.advance(command, response);
            if outcome.is_some() {
                break;
            }
        }
        let unfinished = progress.queued.as_ref().is_some_and(|queued| !queued.is_empty());
        // A lone MULTI stays open, since `setup` sends each line as a request of its own.
        if progress.watching || unfinished || outcome.is_some() && progress.queued.is_some() {
            self.open.remove(url);
        }
        outcome.unwrap_or_else(|| {
            Ok(if unfinished {
                progress.failed("MULTI without EXEC".to_owned())
            } else {
                Exchange::Answered(progress.reply)
            })
        })
    }

    fn run_pipelined(
        &mut self,
        number: usize,
        url: &str,
        command: &Command,
        deadline: Instant,
    ) -> Result<Exchange, Redirect> {
        let response = self.settings.pipelines.exchange(number, url, command, deadline);
        self.contact = response.as_ref().map_or(Contact::NotStated, contact_of);
        let mut progress = Progress::default();
        let outcome = progress.advance(command, response);
        outcome.unwrap_or(Ok(Exchange::Answered(progress.reply)))
    }

    /// Sends a command without retries, connecting first if necessary.
    fn send_command(&mut self, url: &str, command: &Command, deadline: Instant) -> Result<Value, NoAnswer> {
        self.contact = Contact::NotStated;
        let lost = |sent| {
            move |error: redis::RedisError| NoAnswer {
                sent,
                why: if error.is_timeout() {
                    "timeout".to_owned()
                } else if error.is_connection_refusal() {
                    "connection-refused".to_owned()
                } else {
                    error.to_string()
                },
            }
        };
        let connect = || -> RedisResult<Link> {
            let mut link = Link::connect(url, deadline)?;
            // A paused server accepts connections too. This finds out before a write could become indeterminate.
            link.run(
                &Command::of(&["CLIENT", "SETINFO", "LIB-NAME", "perjury"]),
                deadline,
            )?;
            Ok(link)
        };
        let mut connection = self
            .open
            .remove(url)
            .map_or_else(connect, Ok)
            .map_err(lost(false))?;
        time_left(deadline).map_err(|error| lost(false)(error.into()))?;
        // After an error the connection is dropped, so that a late response is not taken for the next one.
        let value = connection.run(command, deadline).map_err(lost(true))?;
        self.open.insert(url.to_owned(), connection);
        self.contact = contact_of(&value);
        Ok(value)
    }
}

fn contact_of(response: &Value) -> Contact {
    match response {
        Value::ServerError(error) if REFUSALS.contains(&error.code()) || error.code() == "BUSY" => {
            Contact::Busy
        }
        _ => Contact::Responded,
    }
}

/// What the commands of a request have done so far.
#[derive(Default)]
struct Progress<'a> {
    /// Whether data may have changed.
    changed: bool,
    /// The commands since `MULTI`.
    queued: Option<Vec<&'a Command>>,
    watching: bool,
    reply: Reply,
}

impl<'a> Progress<'a> {
    /// The outcome of the request if its current command had no effect.
    fn failed(&self, why: String) -> Exchange {
        if self.changed {
            Exchange::Unknown(why)
        } else {
            Exchange::NotDone(why)
        }
    }

    /// Takes a command's response, and returns the request's outcome if it ends here.
    fn advance(
        &mut self,
        command: &'a Command,
        response: Result<Value, NoAnswer>,
    ) -> Option<Result<Exchange, Redirect>> {
        let executes = command.is("EXEC");
        let may_write = executes || self.queued.is_none() && command.may_write();
        let value = match response {
            Err(NoAnswer { sent: true, why }) if may_write || command.is("GET") => {
                return Some(Ok(Exchange::Unknown(why)));
            }
            Err(NoAnswer { why, .. }) => return Some(Ok(self.failed(why))),
            Ok(Value::ServerError(error)) => return Some(self.on_error(&error, executes)),
            Ok(value) => value,
        };
        let mut done = vec![(command, &value)];
        if executes || command.is("DISCARD") {
            let queued = self.queued.take().unwrap_or_default();
            self.watching = false;
            match &value {
                Value::Array(values) => done = queued.into_iter().zip(values).collect(),
                Value::Nil => return Some(Ok(self.failed("EXEC aborted: a watched key changed".to_owned()))),
                _ if !executes => return Some(Ok(self.failed("the transaction was discarded".to_owned()))),
                _ => {}
            }
        } else if let Some(queued) = &mut self.queued {
            queued.push(command);
            return None;
        } else if command.is("MULTI") {
            self.queued = Some(Vec::new());
        } else if command.is("WATCH") || command.is("UNWATCH") {
            self.watching = command.is("WATCH");
        }
        self.changed |= may_write;
        // Redis has no rollback: the other commands of a transaction took effect, and so did an under-replicated write.
        if let Some(why) = done
            .into_iter()
            .find_map(|(command, value)| shortfall(command, value))
        {
            return Some(Ok(Exchange::Unknown(why)));
        }
        if command.awaited().is_some() {
            self.reply.waited = Some(to_json(value));
        } else {
            self.reply = build_reply(value);
        }
        None
    }

    fn on_error(&self, error: &ServerError, executes: bool) -> Result<Exchange, Redirect> {
        let (code, text) = (error.code(), describe(error));
        let address = error
            .details()
            .and_then(|details| details.split_whitespace().next_back());
        match address {
            _ if self.changed => Ok(Exchange::Unknown(text)),
            Some(address) if matches!(code, "MOVED" | "ASK" | "REDIRECT") => Err(Redirect {
                address: address.to_owned(),
                asking: code == "ASK",
            }),
            _ if REFUSALS.contains(&code) || self.queued.is_some() && !executes => {
                Ok(Exchange::NotDone(text))
            }
            _ => Ok(Exchange::Answered(Reply::of_error(code.to_owned(), text))),
        }
    }
}

fn describe(error: &ServerError) -> String {
    format!("{} {}", error.code(), error.details().unwrap_or_default())
}

/// An error inside a response, or fewer acknowledgements than `WAIT` asked for.
fn shortfall(command: &Command, value: &Value) -> Option<String> {
    let values = value
        .as_sequence()
        .filter(|values| !values.is_empty())
        .unwrap_or(std::slice::from_ref(value));
    if let Some(Value::ServerError(error)) =
        values.iter().find(|value| matches!(value, Value::ServerError(_)))
    {
        return Some(describe(error));
    }
    let enough = |(wanted, got): (i64, &Value)| matches!(got, Value::Int(got) if *got >= wanted);
    let acknowledged = command.awaited()?.into_iter().zip(values).all(enough);
    (!acknowledged).then(|| format!("{} returned {}", command.0.join(" "), text(value.clone())))
}

fn text(value: Value) -> String {
    match value {
        Value::BulkString(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Value::SimpleString(text) | Value::VerbatimString { text, .. } => text,
        Value::Okay => "OK".to_owned(),
        Value::Nil => String::new(),
        other => to_json(other).to_string(),
    }
}

fn to_json(value: Value) -> serde_json::Value {
    match value {
        Value::Nil => serde_json::Value::Null,
        Value::Int(number) => number.into(),
        Value::Double(number) => number.into(),
        Value::Boolean(yes) => yes.into(),
        Value::Array(values) | Value::Set(values) => values.into_iter().map(to_json).collect(),
        Value::Map(pairs) => pairs
            .into_iter()
            .map(|(key, value)| (text(key), to_json(value)))
            .collect(),
        Value::Attribute { data, .. } => to_json(*data),
        Value::Push { data, .. } => data.into_iter().map(to_json).collect(),
        Value::ServerError(error) => json!({ "error": error.to_string() }),
        Value::BigNumber(digits) => String::from_utf8_lossy(&digits).into_owned().into(),
        value => text(value).into(),
    }
}

fn build_reply(value: Value) -> Reply {
    let json = to_json(value.clone());
    Reply {
        text: text(value),
        json,
        ..Reply::default()
    }
}

#[cfg(test)]
mod tests;
