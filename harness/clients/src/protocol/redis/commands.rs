//! Redis commands as a system file writes them: one per line, quoted as in a shell.

use serde_json::{Value as Json, json};

use perjury_system_file::syntax::split_unquoted;

/// Options that may begin the second line of a long command.
const OPTIONS: &[&str] = &[
    "EX",
    "EXAT",
    "GT",
    "IFEQ",
    "KEEPTTL",
    "LIMIT",
    "LT",
    "NX",
    "PX",
    "PXAT",
    "WITHSCORES",
    "XX",
];

/// Commands that change no data and may precede the one that does.
const PREPARATIONS: &[&str] = &[
    "AUTH",
    "EXISTS",
    "GET",
    "MULTI",
    "PING",
    "READONLY",
    "READWRITE",
    "ROLE",
    "SELECT",
    "UNWATCH",
    "WATCH",
];

/// Commands that block, or that use or change the state of their connection.
#[rustfmt::skip]
const EXCLUSIVE: &[&str] = &[
    "ASKING", "AUTH", "BLMOVE", "BLMPOP", "BLPOP", "BRPOP", "BRPOPLPUSH", "BZMPOP", "BZPOPMAX", "BZPOPMIN", "CLIENT", "DISCARD",
    "EXEC", "HELLO", "MONITOR", "MULTI", "PSUBSCRIBE", "PSYNC", "PUNSUBSCRIBE", "QUIT", "READONLY", "READWRITE", "RESET", "SELECT",
    "SSUBSCRIBE", "SUBSCRIBE", "SUNSUBSCRIBE", "SYNC", "UNSUBSCRIBE", "UNWATCH", "WAIT", "WAITAOF", "WATCH", "XREAD", "XREADGROUP",
];

/// A command and its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Command(pub Vec<String>);

impl Command {
    pub fn of(words: &[&str]) -> Self {
        Command(words.iter().map(|word| (*word).to_owned()).collect())
    }

    pub fn is(&self, name: &str) -> bool {
        self.0[0].eq_ignore_ascii_case(name)
    }

    pub fn may_write(&self) -> bool {
        !PREPARATIONS.iter().any(|name| self.is(name))
    }

    pub fn needs_own_connection(&self) -> bool {
        EXCLUSIVE.iter().any(|name| self.is(name))
    }

    /// Groups the list that it returned into entries that keep their meaning in any order, such as a field with its value.
    pub fn entries(&self, list: &[Json]) -> Result<Json, String> {
        let is_any = |names: &[&str]| names.iter().any(|name| self.is(name));
        let has = |option: &str| self.0.iter().any(|word| word.eq_ignore_ascii_case(option));
        let list = match list {
            _ if !is_any(&["SCAN", "SSCAN", "HSCAN", "ZSCAN"]) => list,
            [cursor, Json::Array(page)] if cursor == "0" => page,
            _ => {
                return Err(format!(
                    "{} returned only a part of the data; raise its COUNT",
                    self.0[0]
                ));
            }
        };
        let has_pairs = is_any(&["HGETALL", "HSCAN", "ZSCAN"]) && !has("NOVALUES") || has("WITHSCORES");
        Ok(if has_pairs && !list.iter().any(Json::is_array) {
            list.chunks(2).collect()
        } else if is_any(&["MGET", "HMGET", "ZMSCORE", "SMISMEMBER", "LRANGE"]) {
            let present = list.iter().enumerate().filter(|(_, value)| !value.is_null());
            present.map(|entry| json!(entry)).collect()
        } else {
            list.into()
        })
    }

    /// The numbers of acknowledgements that `WAIT` or `WAITAOF` asks for; none for other commands.
    pub fn awaited(&self) -> Option<Vec<i64>> {
        let count = [("WAIT", 1), ("WAITAOF", 2)]
            .into_iter()
            .find(|(name, _)| self.is(name))?
            .1;
        Some(
            self.0
                .iter()
                .skip(1)
                .take(count)
                .map(|word| word.parse().unwrap_or(0))
                .collect(),
        )
    }
}

/// The commands of a request. A line that does not begin with a command's name continues the previous one.
pub(super) fn parse(request: &str) -> Option<Vec<Command>> {
    let mut commands: Vec<Command> = Vec::new();
    for line in split_unquoted(request, '\n') {
        let words = shlex::split(line)?;
        let Some(first) = line.split_whitespace().next().filter(|_| !words.is_empty()) else {
            continue;
        };
        let is_name = first
            .chars()
            .all(|letter| letter.is_ascii_alphabetic() || "._".contains(letter))
            && !OPTIONS.contains(&&*first.to_ascii_uppercase());
        match commands.last_mut() {
            Some(previous) if !is_name => previous.0.extend(words),
            _ => commands.push(Command(words)),
        }
    }
    Some(commands).filter(|commands| !commands.is_empty())
}
