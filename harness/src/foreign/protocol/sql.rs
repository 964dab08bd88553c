//! Transactions in SQL, whatever carries them to the server.
//!
//! A request is an SQL statement, or several with semicolons between them. Of each that returns rows counts the first value of
//! the first row: of one such statement it is the answer, of several the answer is a list. If one of them is `BEGIN`, the last
//! decides: whatever goes wrong before `COMMIT` was sent undoes everything.

use serde_json::Value as Json;
use tokio::time::{Instant, timeout_at};

use super::{Exchange, Reply};

/// Why a statement was not carried out.
pub(super) struct SqlError {
    /// The server's code; none if the connection was lost.
    pub code: Option<String>,
    pub text: String,
}

/// A connection to a server.
pub(super) trait Session: Sized {
    /// Carries out a statement: the first value of the first row, null if there is none; nothing if it returns no rows.
    async fn run(&mut self, statement: &str) -> Result<Option<Json>, SqlError>;

    /// Whether an error that answers a commit says that it did not happen.
    fn is_undone(code: &str) -> bool;
}

/// Carries a request out, and gives the session back if it can be used again.
pub(super) async fn carry_out<S: Session>(
    mut session: S,
    request: &str,
    deadline: Instant,
) -> (Exchange, Option<S>) {
    let statements = split_statements(request);
    let transaction = statements.iter().any(|one| {
        one.get(..5)
            .is_some_and(|word| matches!(&*word.to_ascii_lowercase(), "begin" | "start"))
    });
    let mut results = Vec::new();
    for (at, statement) in statements.iter().enumerate() {
        let decides = !transaction || at + 1 == statements.len();
        let failure = match timeout_at(deadline, session.run(statement)).await {
            Ok(Ok(result)) => {
                results.extend(result);
                continue;
            }
            Ok(Err(failure)) => failure,
            // An answer that is still due ends with the connection.
            Err(_) if decides => return (Exchange::Unknown("timeout".to_owned()), None),
            Err(_) => return (Exchange::NotDone("timeout before the commit".to_owned()), None),
        };
        let SqlError { code, text } = failure;
        let Some(code) = code else {
            let lost = if decides {
                Exchange::Unknown
            } else {
                Exchange::NotDone
            };
            return (lost(text), None);
        };
        let text = format!("{code} {text}");
        let ended = !transaction || matches!(timeout_at(deadline, session.run("ROLLBACK")).await, Ok(Ok(_)));
        let exchange = if !decides || (transaction || at == 0) && S::is_undone(&code) {
            Exchange::NotDone(text)
        } else {
            Exchange::Answered(Reply {
                text: text.clone(),
                code: code.into(),
                error: Some(text),
                ..Reply::default()
            })
        };
        return (exchange, ended.then_some(session));
    }
    let json = match results.len() {
        0 | 1 => results.pop().unwrap_or_default(),
        _ => Json::Array(results),
    };
    let reply = Reply {
        text: match &json {
            Json::Null => String::new(),
            Json::String(text) => text.clone(),
            other => other.to_string(),
        },
        json,
        ..Reply::default()
    };
    (Exchange::Answered(reply), Some(session))
}

/// A value that a server gave as text: what is JSON counts as that.
pub(super) fn parse_value(text: &str) -> Json {
    serde_json::from_str(text).unwrap_or_else(|_| Json::from(text))
}

/// The statements of a text: semicolons part them, but not within quotes.
fn split_statements(text: &str) -> Vec<&str> {
    let mut quote = None;
    let parts = text.split(|letter: char| {
        match quote {
            Some(open) if open == letter => quote = None,
            None if matches!(letter, '\'' | '"') => quote = Some(letter),
            _ => {}
        }
        letter == ';' && quote.is_none()
    });
    parts.map(str::trim).filter(|part| !part.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_end_at_semicolons_outside_of_quotes() {
        assert_eq!(
            split_statements("BEGIN; INSERT INTO t VALUES ('a;b');\n\nCOMMIT;"),
            ["BEGIN", "INSERT INTO t VALUES ('a;b')", "COMMIT"]
        );
    }
}
