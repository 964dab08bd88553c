//! Redis, and servers that speak as it does.
//!
//! ```text
//! redis://HOST:PORT/DATABASE             this server, and whom it redirects to
//! redis+sentinel://HOST:PORT/MASTER      asks the Sentinel there, before each request, who the master called MASTER is
//! ```
//!
//! A request is a command as `redis-cli` takes it: `SET k0 7`.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use redis::Value;
use serde_json::json;

use super::{Connection, Destination, Exchange, Reply, Settings};

const SENTINEL: &str = "redis+sentinel://";

/// The errors by which a server refuses a command.
const REFUSALS: [&str; 9] = [
    "ASK",
    "CLUSTERDOWN",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MOVED",
    "NOREPLICAS",
    "READONLY",
    "TRYAGAIN",
];

/// A command is sent to so many servers at most; all but the last refuse it.
const MAX_REDIRECTIONS: usize = 3;

/// One client's connections.
pub struct Redis {
    announced: std::collections::BTreeMap<String, String>,
    open: HashMap<String, redis::Connection>,
}

/// Makes a client without connections.
///
/// # Errors
/// Never: connections are opened when they are needed.
pub fn open(settings: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(Redis {
        announced: settings.announced.clone(),
        open: HashMap::new(),
    }))
}

/// Why there is no answer.
struct NoAnswer {
    /// Whether the command may have reached the server.
    sent: bool,
    why: String,
}

impl Connection for Redis {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let deadline = Instant::now() + limit;
        let Some(words) = shlex::split(request).filter(|words| !words.is_empty()) else {
            return Exchange::NotDone(format!("no command: {request:?}"));
        };
        let mut url = match self.find_master(&to.url, deadline) {
            Ok(url) => url,
            Err(why) => return Exchange::NotDone(why),
        };
        let mut asking = false;
        for _ in 0..MAX_REDIRECTIONS {
            if asking && let Err(lost) = self.send_command(&url, &["ASKING".to_owned()], deadline) {
                return Exchange::NotDone(lost.why);
            }
            let error = match self.send_command(&url, &words, deadline) {
                Ok(Ok(value)) => return Exchange::Answered(build_reply(value)),
                Ok(Err(error)) => error,
                Err(NoAnswer { sent: true, why }) => return Exchange::Unknown(why),
                Err(NoAnswer { sent: false, why }) => return Exchange::NotDone(why),
            };
            let code = error.code().unwrap_or("ERR").to_owned();
            let text = format!("{code} {}", error.detail().unwrap_or_default());
            asking = code == "ASK";
            match error.redirect_node() {
                Some((address, _)) if asking || code == "MOVED" => {
                    url = format!("redis://{}", self.reachable_address(address));
                }
                _ if REFUSALS.contains(&code.as_str()) => return Exchange::NotDone(text),
                _ => {
                    return Exchange::Answered(Reply {
                        text: text.clone(),
                        code: code.into(),
                        error: Some(text),
                        ..Reply::default()
                    });
                }
            }
        }
        Exchange::NotDone("redirected in circles".to_owned())
    }
}

impl Redis {
    /// Where clients reach what announces this address.
    fn reachable_address(&self, announced: &str) -> String {
        self.announced
            .get(announced)
            .map_or(announced, String::as_str)
            .to_owned()
    }

    /// The server to ask: the one that the URL names, or the master that a Sentinel names.
    fn find_master(&mut self, url: &str, deadline: Instant) -> Result<String, String> {
        let Some(rest) = url.strip_prefix(SENTINEL) else {
            return Ok(url.to_owned());
        };
        let Some((sentinel, name)) = rest.split_once('/') else {
            return Err(format!("{url} names no master: {SENTINEL}HOST:PORT/MASTER"));
        };
        let question = ["SENTINEL", "get-master-addr-by-name", name].map(str::to_owned);
        match self.send_command(&format!("redis://{sentinel}"), &question, deadline) {
            Ok(Ok(Value::Array(address))) if address.len() == 2 => {
                let address: Vec<String> = address.into_iter().map(text).collect();
                Ok(format!("redis://{}", self.reachable_address(&address.join(":"))))
            }
            Ok(Ok(_)) => Err(format!("the Sentinel knows no master called {name:?}")),
            Ok(Err(error)) => Err(format!("the Sentinel refused: {error}")),
            Err(lost) => Err(format!("the Sentinel did not answer: {}", lost.why)),
        }
    }

    /// Sends a command, once, over the connection that there is or a new one.
    fn send_command(
        &mut self,
        url: &str,
        words: &[String],
        deadline: Instant,
    ) -> Result<Result<Value, redis::RedisError>, NoAnswer> {
        let lost = |sent| {
            move |error: redis::RedisError| NoAnswer {
                sent,
                why: if error.is_timeout() {
                    "timeout".to_owned()
                } else {
                    error.to_string()
                },
            }
        };
        let late = || NoAnswer {
            sent: false,
            why: "timeout".to_owned(),
        };
        let left = |deadline: Instant| {
            let left = deadline.saturating_duration_since(Instant::now());
            (!left.is_zero()).then_some(left)
        };
        let mut connection = match self.open.remove(url) {
            Some(connection) => connection,
            None => redis::Client::open(url)
                .and_then(|client| client.get_connection_with_timeout(left(deadline).unwrap_or(MIN_TIMEOUT)))
                .map_err(lost(false))?,
        };
        let limit = left(deadline).ok_or_else(late)?;
        connection
            .set_read_timeout(Some(limit))
            .and_then(|()| connection.set_write_timeout(Some(limit)))
            .map_err(lost(false))?;
        let mut command = redis::cmd(&words[0]);
        command.arg(&words[1..]);
        let answer: Result<Value, _> = command.query(&mut connection);
        match answer {
            // Whatever else may come over such a connection is nobody's answer any more.
            Err(error) if error.code().is_none() => Err(lost(true)(error)),
            answer => {
                self.open.insert(url.to_owned(), connection);
                Ok(answer)
            }
        }
    }
}

/// A time-out that is none is refused.
const MIN_TIMEOUT: Duration = Duration::from_millis(1);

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
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::{SocketAddr, TcpListener, TcpStream};
    use std::sync::mpsc::{Receiver, channel};

    use super::*;

    /// Reads a command as clients send it: an array of texts, each after its length.
    fn command(from: &mut BufReader<TcpStream>) -> Option<String> {
        let mut number = || {
            let mut line = String::new();
            from.read_line(&mut line).ok()?;
            let number = line.trim_end().get(1..)?.parse::<usize>().ok()?;
            Some(number)
        };
        let count = number()?;
        let mut words = Vec::new();
        for _ in 0..count {
            let mut line = String::new();
            from.read_line(&mut line).ok()?;
            let mut word = vec![0; line.trim_end().get(1..)?.parse::<usize>().ok()? + 2];
            from.read_exact(&mut word).ok()?;
            words.push(String::from_utf8_lossy(&word).trim_end().to_owned());
        }
        Some(words.join(" "))
    }

    /// A server that answers so, whatever it is asked; an empty answer closes the connection, `-` says nothing. It tells
    /// what it was asked.
    fn server(answers: &'static [&str]) -> (SocketAddr, Receiver<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let (asked, questions) = channel();
        std::thread::spawn(move || {
            let mut answers = answers.iter();
            for stream in listener.incoming() {
                let mut from = BufReader::new(stream.expect("a connection"));
                while let Some(command) = command(&mut from) {
                    if command.starts_with("CLIENT SETINFO") {
                        from.get_mut().write_all(b"+OK\r\n").expect("an answer");
                        continue;
                    }
                    let _ = asked.send(command);
                    match answers.next() {
                        None | Some(&"") => break,
                        Some(&"-") => {}
                        Some(answer) => from.get_mut().write_all(answer.as_bytes()).expect("an answer"),
                    }
                }
            }
        });
        (address, questions)
    }

    fn ask(client: &mut dyn Connection, url: String, request: &str) -> Exchange {
        let node = "n1".to_owned();
        client.exchange(
            &Destination {
                node,
                url,
                ..Destination::default()
            },
            request,
            Duration::from_millis(300),
        )
    }

    fn client() -> Box<dyn Connection> {
        open(&Settings::default()).expect("a client")
    }

    #[test]
    fn a_refusal_is_told_from_an_answer_and_from_silence() {
        let (address, _) = server(&[
            "$1\r\n7\r\n",
            "*2\r\n:1\r\n$-1\r\n",
            "-READONLY You can't write against a read only replica.\r\n",
            "-NOREPLICAS Not enough good replicas to write.\r\n",
            "-WRONGTYPE Operation against a key\r\n",
            "",
        ]);
        let mut client = client();
        let mut ask = || ask(&mut *client, format!("redis://{address}"), "SET k0 'a b'");
        let Exchange::Answered(reply) = ask() else {
            panic!("an answer")
        };
        assert_eq!((reply.text.as_str(), reply.json), ("7", json!("7")));
        let Exchange::Answered(reply) = ask() else {
            panic!("an answer")
        };
        assert_eq!(reply.json, json!([1, null]));
        for code in ["READONLY", "NOREPLICAS"] {
            assert!(
                matches!(ask(), Exchange::NotDone(why) if why.starts_with(code)),
                "{code}"
            );
        }
        let Exchange::Answered(reply) = ask() else {
            panic!("an answer")
        };
        assert_eq!(reply.code, json!("WRONGTYPE"));
        assert!(reply.error.is_some());
        assert!(matches!(ask(), Exchange::Unknown(_)));
    }

    #[test]
    fn nothing_is_sent_twice_and_a_late_answer_is_nobodys() {
        let (address, questions) = server(&["-", "$5\r\nfresh\r\n"]);
        let mut client = client();
        let mut ask = |request| ask(&mut *client, format!("redis://{address}"), request);
        assert_eq!(ask("SET k0 7"), Exchange::Unknown("timeout".to_owned()));
        assert!(matches!(ask("GET k0"), Exchange::Answered(reply) if reply.text == "fresh"));
        assert_eq!(questions.try_iter().collect::<Vec<_>>(), ["SET k0 7", "GET k0"]);
    }

    #[test]
    fn what_nobody_listens_to_is_not_done() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        drop(listener);
        let answer = ask(&mut *client(), format!("redis://{address}"), "SET k0 7");
        assert!(matches!(answer, Exchange::NotDone(_)), "{answer:?}");
    }

    #[test]
    fn redirections_and_sentinels_are_followed_to_where_the_node_really_is() {
        let (new, questions) = server(&["+OK\r\n", "+OK\r\n"]);
        let (old, _) = server(&["-MOVED 7 10.0.0.1:6379\r\n"]);
        let (sentinel, asked) = server(&["*2\r\n$8\r\n10.0.0.1\r\n$4\r\n6379\r\n", "*-1\r\n"]);
        let mut client = open(&Settings {
            announced: [("10.0.0.1:6379".to_owned(), new.to_string())].into(),
            ..Settings::default()
        })
        .expect("a client");
        let moved = ask(&mut *client, format!("redis://{old}"), "SET k0 7");
        assert!(matches!(moved, Exchange::Answered(_)), "{moved:?}");
        let url = format!("redis+sentinel://{sentinel}/main");
        let led = ask(&mut *client, url.clone(), "SET k0 8");
        assert!(matches!(led, Exchange::Answered(_)), "{led:?}");
        assert_eq!(questions.try_iter().collect::<Vec<_>>(), ["SET k0 7", "SET k0 8"]);
        assert_eq!(
            asked.recv().as_deref(),
            Ok("SENTINEL get-master-addr-by-name main")
        );
        assert!(matches!(ask(&mut *client, url, "SET k0 9"), Exchange::NotDone(_)));
    }
}
