//! The names of SQL statements.

use super::lexer::{Token, tokens};
use crate::link::Request;
use crate::names::{is_one_of, name};
use crate::point::Access;

const WRITES: &str = "insert update delete merge";
const READS: &str = "select values table show fetch move declare close explain begin rollback savepoint release set reset \
    listen unlisten deallocate discard prepare lock";

/// The text of a Query or Parse message.
#[derive(Clone)]
pub(super) struct Statement {
    pub request: Request,
    /// Whether it is a single query or modification, which has no effect if it is canceled.
    pub is_cancelable: bool,
    /// Whether a transaction block is open afterwards, if it opens or ends one.
    pub leaves_block_open: Option<bool>,
}

impl Statement {
    /// Stands in for a statement whose text was not seen.
    pub fn unknown() -> Self {
        Self {
            request: Request {
                name: "EXECUTE".to_owned(),
                access: Access::Write,
            },
            is_cancelable: false,
            leaves_block_open: None,
        }
    }

    /// Several statements get the name of the first one with the highest access. Empty text gives `None`.
    pub fn parse(sql: &[u8]) -> Option<Self> {
        let tokens = tokens(sql);
        tokens
            .split(|token| token.text == ";")
            .filter_map(Self::single)
            .reduce(|first, next| Self {
                request: if next.request.access > first.request.access {
                    next.request
                } else {
                    first.request
                },
                is_cancelable: false,
                leaves_block_open: next.leaves_block_open.or(first.leaves_block_open),
            })
    }

    fn single(tokens: &[Token]) -> Option<Self> {
        let tokens = &tokens[main_command(tokens)?..];
        let find = |word| {
            tokens
                .iter()
                .position(|token| token.text == word && token.depth == tokens[0].depth)
        };
        let has = |word| find(word).is_some();
        let name_after = |index: usize| {
            let mut words = tokens[index + 1..].iter().map(|token| token.text.as_str());
            let word = words.find(|word| !is_one_of(word, "into from only table"));
            word.filter(|word| word.starts_with(|c: char| c.is_alphabetic() || c == '_'))
                .unwrap_or_default()
        };
        let command = match tokens[0].text.as_str() {
            "start" => "begin",
            "end" => "commit",
            "abort" => "rollback",
            other => other,
        };
        let is_call = |index: usize| tokens.get(index + 2).is_some_and(|token| token.text == "(");
        let (subject, access) = match command {
            "commit" => ("", Access::Commit),
            "prepare" if name_after(0) == "transaction" => ("transaction", Access::Commit),
            "select" => match find("from").unwrap_or(0) {
                index if is_call(index) => (name_after(index), function_access(name_after(index))),
                0 => ("", Access::Read),
                index => (name_after(index), Access::Read),
            },
            "copy" if has("to") => (name_after(0), Access::Read),
            "copy" | "call" | "truncate" | "notify" | "execute" => (name_after(0), Access::Write),
            _ if is_one_of(command, WRITES) => (name_after(0), Access::Write),
            _ if is_one_of(command, READS) => ("", Access::Read),
            _ => ("", Access::Write),
        };
        Some(Self {
            request: Request {
                name: name(command, subject.as_bytes()),
                access,
            },
            is_cancelable: command == "select" || is_one_of(command, WRITES),
            leaves_block_open: match command {
                "begin" => Some(true),
                "commit" | "rollback" => Some(has("to") || has("chain") && !has("no")),
                _ => (access == Access::Commit).then_some(false),
            },
        })
    }
}

/// The index of the command word. After WITH, that is the first modification, or else the outer SELECT.
fn main_command(tokens: &[Token]) -> Option<usize> {
    let first = tokens.iter().position(|token| token.text != "(")?;
    if tokens[first].text != "with" {
        return Some(first);
    }
    let mut rest = first + 1..tokens.len();
    let write = rest
        .clone()
        .find(|&at| is_one_of(&tokens[at - 1].text, "( )") && is_one_of(&tokens[at].text, WRITES));
    write
        .or_else(|| rest.find(|&at| tokens[at].text == "select" && tokens[at].depth == 0))
        .or(Some(first))
}

/// Job queues often write through functions of their own.
fn function_access(function: &str) -> Access {
    let is_built_in = function.starts_with("pg_")
        || function.starts_with("current_")
        || is_one_of(
            function,
            "now version exists coalesce cast count unnest generate_series set_config to_regclass",
        );
    if is_built_in { Access::Read } else { Access::Write }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Access::{Commit, Read, Write};

    #[test]
    fn names_have_the_command_and_the_table() {
        for (sql, expected, access) in [
            (
                "/* a /* b */ ; */ insert into \"public\".\"Payments\" values ('; commit')",
                "INSERT public.payments",
                Write,
            ),
            (
                "select extract(day from t), E'\\' from x', $a$ from y $a$, $1 from jobs_12",
                "SELECT jobs_#",
                Read,
            ),
            (
                "WITH n AS (SELECT 1 FROM a FOR UPDATE) UPDATE ONLY jobs SET x = 1",
                "UPDATE jobs",
                Write,
            ),
            ("with n as (select 1 from a) select * from n", "SELECT n", Read),
            ("SELECT * FROM fetch_job($1)", "SELECT fetch_job", Write),
            ("SELECT 'secret' -- from x", "SELECT", Read),
            ("ALTER ROLE r PASSWORD 'secret'", "ALTER", Write),
            ("begin; delete from t; end;", "COMMIT", Commit),
        ] {
            let request = Statement::parse(sql.as_bytes()).expect("a statement").request;
            assert_eq!((request.name.as_str(), request.access), (expected, access));
            for end in 0..sql.len() {
                Statement::parse(&sql.as_bytes()[..end]);
            }
        }
        assert!(Statement::parse(b"; -- ping").is_none());
    }
}
