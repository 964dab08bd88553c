//! ZooKeeper: `zookeeper://HOST:PORT`.
//!
//! A request is one or more commands in the syntax of `zkCli.sh`, separated by `;`. The response is that of the last command:
//!
//! ```text
//! get /k0                    its data; null if there is no such node
//! set /k0 7                  rejected if there is no such node; `set /k0 7 3` only at version 3
//! put /k0 7                  sets it, or creates it if there is none
//! create /s/7                with its ancestors; rejected if it exists
//! delete /k0                 succeeds even if there is no such node; `delete /k0 3` only at version 3
//! ls /s                      its children's names
//! sync /k0; get /k0          the server first catches up with the node that it believes to lead
//! put /barrier 0; get /k0    linearizable, because a write needs a quorum
//! ```
//!
//! The version that a `get`, `set` or `put` saw is a header: `headers.version`.
//!
//! A client has one session, which it moves between servers as ZooKeeper's own clients do. A server accepts the session only if
//! it has seen every transaction that the client has, so reads are monotonic.

mod session;
mod wire;

use std::time::{Duration, Instant};

use super::{Connection, Contact, Destination, Exchange, Protocol, Reply, Settings};
use perjury_system_file::syntax::split_unquoted;
use session::{NoAnswer, Session};
use wire::{Answer, Command, ErrorCode};

pub(super) const PROTOCOLS: &[Protocol] = &[Protocol {
    quote: super::quote_words,
    address: super::commands_with_arguments,
    ..Protocol::new("zookeeper", open)
}];

/// The errors of a write that lost a race against another one.
pub const CONFLICTS: [&str; 3] = ["BadVersion", "NodeExists", "NoNode"];

/// One client, with its session.
struct ZooKeeper {
    session: Session,
    contact: Contact,
}

/// Makes a client without a session.
///
/// # Errors
/// Never: the session begins when it is needed.
pub fn open(_settings: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(ZooKeeper {
        session: Session::default(),
        contact: Contact::NotStated,
    }))
}

/// Why a request did not succeed.
enum RequestError {
    /// The server rejected a command, which had no effect.
    Refused(ErrorCode),
    Lost(NoAnswer),
}

impl From<NoAnswer> for RequestError {
    fn from(lost: NoAnswer) -> Self {
        RequestError::Lost(lost)
    }
}

impl Connection for ZooKeeper {
    fn last_contact(&self) -> Contact {
        self.contact
    }

    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let deadline = Instant::now() + limit;
        let commands: Result<Vec<CommandLine>, String> =
            split_unquoted(request.trim().trim_end_matches(';'), ';')
                .map(CommandLine::parse)
                .collect();
        let commands = match commands {
            Ok(commands) => commands,
            Err(problem) => return Exchange::NotDone(problem),
        };
        let Some(server) = to.url.strip_prefix("zookeeper://") else {
            return Exchange::NotDone(format!("{} is not zookeeper://HOST:PORT", to.url));
        };
        let mut changed = false;
        let mut reply = Reply::default();
        for line in &commands {
            let result = self.carry_out(server, line, deadline);
            self.contact = match result {
                Err(RequestError::Lost(_)) => Contact::NotStated,
                _ => Contact::Responded,
            };
            match result {
                Ok(answer) => reply = answer,
                Err(RequestError::Refused(code)) if !changed => return Exchange::NotDone(code.to_string()),
                Err(RequestError::Lost(NoAnswer { sent: false, why })) if !changed => {
                    return Exchange::NotDone(why);
                }
                Err(RequestError::Refused(code)) => return Exchange::Unknown(code.to_string()),
                Err(RequestError::Lost(lost)) => return Exchange::Unknown(lost.why),
            }
            changed |= line.is_write();
        }
        Exchange::Answered(reply)
    }
}

/// A command as it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CommandLine {
    verb: Verb,
    path: String,
    data: String,
    version: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verb {
    Get,
    Set,
    Put,
    Create,
    Delete,
    List,
    Sync,
}

/// The wildcard version.
const ANY: i32 = -1;

impl CommandLine {
    fn parse(text: &str) -> Result<Self, String> {
        let wrong = |why: &str| Err(format!("{:?}: {why}", text.trim()));
        let Some(words) = shlex::split(text) else {
            return wrong("unclosed quotation mark");
        };
        let [verb, path, arguments @ ..] = words.as_slice() else {
            return wrong("expected a verb and a path, such as get /k0");
        };
        let (verb, arguments_at_most) = match verb.as_str() {
            "get" => (Verb::Get, 0),
            "set" => (Verb::Set, 2),
            "put" => (Verb::Put, 1),
            "create" => (Verb::Create, 1),
            "delete" => (Verb::Delete, 1),
            "ls" => (Verb::List, 0),
            "sync" => (Verb::Sync, 0),
            _ => return wrong("unknown command; expected one of: get, set, put, create, delete, ls, sync"),
        };
        if !path.starts_with('/') {
            return wrong("the path must begin with /");
        }
        if arguments.len() > arguments_at_most {
            return wrong("too many arguments");
        }
        let (data, version) = match verb {
            Verb::Delete => (None, arguments.first()),
            _ => (arguments.first(), arguments.get(1)),
        };
        if data.is_none() && matches!(verb, Verb::Set | Verb::Put) {
            return wrong("missing value");
        }
        let Ok(version) = version.map_or(Ok(ANY), |version| version.parse()) else {
            return wrong("the version must be a number");
        };
        Ok(CommandLine {
            verb,
            path: path.clone(),
            data: data.cloned().unwrap_or_default(),
            version,
        })
    }

    fn is_write(&self) -> bool {
        !matches!(self.verb, Verb::Get | Verb::List | Verb::Sync)
    }
}

impl ZooKeeper {
    fn carry_out(
        &mut self,
        server: &str,
        line: &CommandLine,
        deadline: Instant,
    ) -> Result<Reply, RequestError> {
        let CommandLine {
            path, data, version, ..
        } = line;
        let set = Command::Set {
            path,
            data: data.as_bytes(),
            version: *version,
        };
        let mut ask = |command: &Command<'_>| match self.session.send_command(server, command, deadline)? {
            Ok(answer) => Ok(answer),
            Err(code) => Err(RequestError::Refused(code)),
        };
        let nothing = |error| match error {
            RequestError::Refused(ErrorCode::NO_NODE) => Ok(Answer::Nothing),
            error => Err(error),
        };
        let answer = match line.verb {
            Verb::Get => ask(&Command::Get { path }).or_else(nothing),
            Verb::List => ask(&Command::List { path }).or_else(nothing),
            Verb::Sync => ask(&Command::Sync { path }),
            // A missing node does not have the expected version.
            Verb::Delete if *version != ANY => ask(&Command::Delete {
                path,
                version: *version,
            }),
            Verb::Delete => ask(&Command::Delete {
                path,
                version: *version,
            })
            .or_else(nothing),
            Verb::Set => ask(&set),
            Verb::Create => create(&mut ask, path, data),
            // A rejected command has no effect, so `set` and `create` can alternate until one wins the race.
            Verb::Put => loop {
                match ask(&set) {
                    Err(RequestError::Refused(ErrorCode::NO_NODE)) => {}
                    answer => break answer,
                }
                match create(&mut ask, path, data) {
                    Err(RequestError::Refused(ErrorCode::NODE_EXISTS)) => {}
                    answer => break answer,
                }
            },
        }?;
        Ok(build_reply(answer))
    }
}

/// Creates a znode and its missing ancestors.
fn create(
    ask: &mut impl FnMut(&Command<'_>) -> Result<Answer, RequestError>,
    path: &str,
    data: &str,
) -> Result<Answer, RequestError> {
    let command = Command::Create {
        path,
        data: data.as_bytes(),
    };
    match ask(&command) {
        Err(RequestError::Refused(ErrorCode::NO_NODE)) => {}
        answer => return answer,
    }
    if let Some((above, _)) = path.rsplit_once('/').filter(|(above, _)| !above.is_empty()) {
        match create(ask, above, "") {
            Ok(_) | Err(RequestError::Refused(ErrorCode::NODE_EXISTS)) => {}
            error => return error,
        }
    }
    ask(&command)
}

fn build_reply(answer: Answer) -> Reply {
    match answer {
        Answer::Nothing => Reply::default(),
        Answer::Version(version) => Reply {
            headers: [("version".to_owned(), version.to_string())].into(),
            ..Reply::default()
        },
        Answer::Data(data, version) => {
            let text = String::from_utf8_lossy(&data).into_owned();
            Reply {
                json: text.clone().into(),
                text,
                headers: [("version".to_owned(), version.to_string())].into(),
                ..Reply::default()
            }
        }
        Answer::Children(names) => Reply {
            text: names.join("\n"),
            json: names.into(),
            ..Reply::default()
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_written_as_in_zkcli() {
        let line = |verb, path: &str, data: &str, version| CommandLine {
            verb,
            path: path.to_owned(),
            data: data.to_owned(),
            version,
        };
        for (text, expected) in [
            ("get /k0", line(Verb::Get, "/k0", "", ANY)),
            (" set /k0 7 ", line(Verb::Set, "/k0", "7", ANY)),
            ("set /k0 'a b' 3", line(Verb::Set, "/k0", "a b", 3)),
            ("create /s/7", line(Verb::Create, "/s/7", "", ANY)),
            ("delete /k0 3", line(Verb::Delete, "/k0", "", 3)),
        ] {
            assert_eq!(CommandLine::parse(text), Ok(expected), "{text}");
        }
        for (text, problem) in [
            ("", "a verb and a path"),
            ("get", "a verb and a path"),
            ("get k0", "must begin with /"),
            ("get /k0 1", "too many arguments"),
            ("set /k0", "missing value"),
            ("set /k0 7 new", "the version must be a number"),
            ("set /k0 '7", "quotation mark"),
            ("stat /k0", "expected one of: get, set"),
        ] {
            let error = CommandLine::parse(text).expect_err(text);
            assert!(error.contains(problem), "{text}: {error}");
        }
    }
}
