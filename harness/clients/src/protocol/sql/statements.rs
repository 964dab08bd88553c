//! Splits a request into SQL statements, and classifies each by its effect on the transaction.

/// The lexical rules of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    /// Dollar quotes, nested comments, and backslash escapes only in `E'…'`.
    Postgres,
    /// Backticks, `#` comments, and backslash escapes in all strings.
    MySql,
}

/// What a statement does to the transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Begin,
    /// Turns autocommit off, which begins a transaction and outlasts it.
    ManualCommit,
    Commit,
    Rollback,
    /// Changes no data: `SET`, `SHOW`, `SAVEPOINT`.
    Session,
    /// `SELECT`, which can still write by calling a function.
    Query,
    /// Changes data atomically, and never commits an open transaction.
    Write,
    /// May commit, even in part: DDL, procedures, `PREPARE TRANSACTION`, and anything unknown.
    Other,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Statement<'a> {
    pub text: &'a str,
    pub kind: Kind,
}

/// Splits SQL into statements, omitting those that are only comments.
pub(super) fn split(text: &str, dialect: Dialect) -> Vec<Statement<'_>> {
    let mut statements = Vec::new();
    let (mut start, mut at) = (0, 0);
    let mut words: Vec<String> = Vec::new();
    let (mut parentheses, mut blocks) = (0_u32, 0_u32);
    let mut finish = |part, words: &mut Vec<String>| {
        if !words.is_empty() {
            let kind = classify(&words.iter().map(String::as_str).collect::<Vec<_>>(), dialect);
            statements.push(Statement {
                text: str::trim(part),
                kind,
            });
        }
        words.clear();
    };
    while at < text.len() {
        let (length, counts) = next_token(&text[at..], dialect);
        let token = text[at..at + length].to_ascii_uppercase();
        at += length;
        if token == ";" && parentheses == 0 && blocks == 0 {
            finish(&text[start..at - 1], &mut words);
            start = at;
        } else if counts {
            let after = |word: &str| words.last().is_some_and(|last| last == word);
            let routine = words.first().is_some_and(|first| first == "CREATE");
            // The body of a routine has semicolons of its own.
            match &*token {
                "(" => parentheses += 1,
                ")" => parentheses = parentheses.saturating_sub(1),
                _ if parentheses > 0 => {}
                "BEGIN" if routine || blocks > 0 => blocks += 1,
                "NOT" if words == ["BEGIN"] && dialect == Dialect::MySql => blocks += 1,
                "CASE" if blocks > 0 && !after("END") => blocks += 1,
                "END" => blocks = blocks.saturating_sub(1),
                "IF" | "LOOP" | "WHILE" | "REPEAT" | "FOR" if blocks > 0 && after("END") => blocks += 1,
                "IF" | "LOOP" | "WHILE" | "REPEAT" if after("END") => blocks += 1,
                _ => {}
            }
            words.push(token);
        }
    }
    finish(&text[start..], &mut words);
    statements
}

/// The statements that may read or write data, without their comments and whitespace.
pub(super) fn data_statements(text: &str, dialect: Dialect) -> Vec<String> {
    let tokens = |Statement { mut text, .. }| {
        let mut tokens = String::new();
        while !text.is_empty() {
            let (length, counts) = next_token(text, dialect);
            tokens.extend(counts.then_some(&text[..length]));
            text = &text[length..];
        }
        tokens
    };
    let statements = split(text, dialect).into_iter();
    let has_data = |one: &Statement<'_>| matches!(one.kind, Kind::Query | Kind::Write | Kind::Other);
    statements.filter(has_data).map(tokens).collect()
}

/// The length of the first token, and whether it is neither whitespace nor a comment.
fn next_token(text: &str, dialect: Dialect) -> (usize, bool) {
    let mysql = dialect == Dialect::MySql;
    let line = || text.find('\n').unwrap_or(text.len());
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    match text.as_bytes() {
        [b'-', b'-', rest @ ..] if !mysql || rest.first().is_none_or(u8::is_ascii_whitespace) => {
            (line(), false)
        }
        [b'#', ..] if mysql => (line(), false),
        // MySQL executes the content of `/*! … */`.
        [b'/', b'*', ..] => (
            comment_length(text.as_bytes(), !mysql),
            mysql && (text.starts_with("/*!") || text.starts_with("/*M!")),
        ),
        [b'E' | b'e', b'\'', ..] if !mysql => (1 + quoted_length(&text.as_bytes()[1..], true), true),
        [b'\'' | b'"', ..] => (quoted_length(text.as_bytes(), mysql), true),
        [b'`', ..] if mysql => (quoted_length(text.as_bytes(), false), true),
        [b'$', ..] if !mysql => {
            let tag = text[1..]
                .find(|letter| !is_word(letter))
                .filter(|end| text[1 + end..].starts_with('$'));
            let quoted = tag.map(|end| {
                let (tag, body) = text.split_at(end + 2);
                body.find(tag).map_or(text.len(), |length| length + 2 * tag.len())
            });
            (quoted.unwrap_or(1), true)
        }
        _ => match text.chars().next() {
            Some(first) if !is_word(first) => (first.len_utf8(), !first.is_whitespace()),
            _ => (
                text.find(|letter| !is_word(letter) && letter != '$')
                    .unwrap_or(text.len()),
                true,
            ),
        },
    }
}

fn quoted_length(text: &[u8], backslash_escapes: bool) -> usize {
    let mut at = 1;
    while at < text.len() {
        match text[at] {
            b'\\' if backslash_escapes => at += 2,
            quote if quote == text[0] && text.get(at + 1) == Some(&quote) => at += 2,
            quote if quote == text[0] => return at + 1,
            _ => at += 1,
        }
    }
    text.len()
}

fn comment_length(text: &[u8], nests: bool) -> usize {
    let (mut at, mut depth) = (2, 1);
    while at < text.len() && depth > 0 {
        match &text[at..] {
            [b'*', b'/', ..] => (at, depth) = (at + 2, depth - 1),
            [b'/', b'*', ..] if nests => (at, depth) = (at + 2, depth + 1),
            _ => at += 1,
        }
    }
    at
}

fn classify(words: &[&str], dialect: Dialect) -> Kind {
    let has = |word| words.contains(&word);
    let chains = has("CHAIN") && !has("NO");
    match words {
        ["BEGIN", "NOT", "ATOMIC", ..] => Kind::Other,
        ["BEGIN", ..] | ["START", "TRANSACTION", ..] | ["XA", "START" | "BEGIN", ..] => Kind::Begin,
        ["COMMIT" | "ROLLBACK", "PREPARED", ..] => Kind::Other,
        ["COMMIT" | "END", ..] if !chains => Kind::Commit,
        // What was written before the savepoint stays, and what was written after it does not.
        ["ROLLBACK", ..] if has("TO") => Kind::Session,
        ["ROLLBACK" | "ABORT", ..] if !chains => Kind::Rollback,
        ["SET", .., "AUTOCOMMIT", "=", "0" | "OFF" | "FALSE"] => Kind::ManualCommit,
        ["SET", ..] if has("AUTOCOMMIT") || has("PASSWORD") || has("STATEMENT") || has("(") => Kind::Other,
        ["SET" | "SHOW" | "SAVEPOINT" | "USE", ..] | ["XA", "END", ..] => Kind::Session,
        // CockroachDB commits when this savepoint is released.
        ["RELEASE", ..] if !has("COCKROACH_RESTART") => Kind::Session,
        ["LOCK", ..] if dialect == Dialect::Postgres => Kind::Session,
        ["SELECT" | "VALUES" | "TABLE" | "(", ..] => Kind::Query,
        ["WITH", ..] if !["INSERT", "UPDATE", "DELETE", "MERGE"].into_iter().any(has) => Kind::Query,
        [
            "INSERT" | "UPDATE" | "DELETE" | "MERGE" | "REPLACE" | "UPSERT" | "WITH",
            ..,
        ] => Kind::Write,
        _ => Kind::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::Dialect::{MySql, Postgres};
    use super::*;

    #[test]
    fn semicolons_in_quotes_comments_and_bodies_do_not_split() {
        for (dialect, first) in [
            (Postgres, "SELECT 'a;b', 'it''s;', \"c;\", 'ends with \\'"),
            (Postgres, "SELECT E'\\';' -- it's; fine\n, 1"),
            (Postgres, "SELECT /* a /* b; */ c; */ $1, a$b$, 5 # 3"),
            (Postgres, "DO $$ BEGIN PERFORM 1; END $$"),
            (Postgres, "SELECT $é$ $$; ' $é$"),
            (
                Postgres,
                "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; END",
            ),
            (Postgres, "SELECT CASE WHEN true THEN 1 END FOR UPDATE"),
            (MySql, "SELECT 'a\\';', `b;` # it's; fine\n, 1--1"),
            (MySql, "SELECT /* /* ; */ $$"),
            (
                MySql,
                "BEGIN NOT ATOMIC IF 1 THEN SELECT 1; END IF; SELECT 2; END",
            ),
            (
                MySql,
                "CREATE PROCEDURE p() BEGIN CASE WHEN 1 THEN SELECT 1; END CASE; END",
            ),
        ] {
            let text = format!("{first};\nCOMMIT; -- done; really\n/* ; */");
            let texts: Vec<&str> = split(&text, dialect)
                .iter()
                .map(|statement| statement.text)
                .collect();
            assert_eq!(texts, [first, "COMMIT"]);
        }
    }

    #[test]
    fn a_statement_is_classified_whatever_its_spelling() {
        for (text, kind) in [
            ("-- go\n begin isolation level serializable", Kind::Begin),
            ("START /* now */ TRANSACTION READ ONLY", Kind::Begin),
            ("START REPLICA", Kind::Other),
            ("SET @@autocommit = 0", Kind::ManualCommit),
            ("SET autocommit = 1", Kind::Other),
            ("end transaction", Kind::Commit),
            ("COMMIT AND CHAIN", Kind::Other),
            ("ROLLBACK TO SAVEPOINT a", Kind::Session),
            ("RELEASE SAVEPOINT cockroach_restart", Kind::Other),
            ("PREPARE TRANSACTION 'a'", Kind::Other),
            ("LOCK TABLES t WRITE", Kind::Other),
            ("/*! COMMIT */", Kind::Other),
        ] {
            assert_eq!(split(text, MySql)[0].kind, kind, "{text}");
        }
    }
}
