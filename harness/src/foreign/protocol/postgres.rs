//! PostgreSQL, and databases that speak as it does: `postgres://USER@HOST:PORT/DATABASE`. A request is as `sql.rs` has it.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use serde_json::Value as Json;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, timeout_at};
use tokio_postgres::{Client, Error, NoTls, SimpleQueryMessage};

use super::sql::{self, Session, SqlError};
use super::{Connection, Destination, Exchange, Settings};

/// One client's connection.
pub struct Postgres {
    runtime: Runtime,
    open: Option<(String, Client)>,
}

/// Makes a client without a connection.
///
/// # Errors
/// If the system gives it nothing to wait with.
pub fn open(_: &Settings) -> Result<Box<dyn Connection>, String> {
    let runtime = Builder::new_current_thread().enable_all().build();
    Ok(Box::new(Postgres {
        runtime: runtime.map_err(|error| error.to_string())?,
        open: None,
    }))
}

impl Connection for Postgres {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let known = self.open.take();
        let known = known.filter(|(url, client)| *url == to.url && !client.is_closed());
        let (exchange, client) = self.runtime.block_on(async {
            let deadline = Instant::now() + limit;
            let client = match known {
                Some((_, client)) => client,
                None => match timeout_at(deadline, connect(&to.url)).await {
                    Ok(Ok(client)) => client,
                    Ok(Err(why)) => return (Exchange::NotDone(why), None),
                    Err(_) => return (Exchange::NotDone("no connection in time".to_owned()), None),
                },
            };
            sql::carry_out(client, request, deadline).await
        });
        self.open = client.map(|client| (to.url.clone(), client));
        exchange
    }
}

async fn connect(url: &str) -> Result<Client, String> {
    let refused = |error: &Error| {
        let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
        cause.is_some_and(|cause| cause.kind() == io::ErrorKind::ConnectionRefused)
    };
    match tokio_postgres::connect(url, NoTls).await {
        Ok((client, connection)) => {
            // It ends with the client, who hears of what goes wrong.
            tokio::spawn(async move { drop(connection.await) });
            Ok(client)
        }
        Err(error) if refused(&error) => Err("connection-refused".to_owned()),
        Err(error) => Err(to_sql_error(&error).text),
    }
}

fn to_sql_error(error: &Error) -> SqlError {
    SqlError {
        code: error.code().map(|code| code.code().to_owned()),
        text: match (error.as_db_error(), error.source()) {
            (Some(answer), _) => answer.message().to_owned(),
            (None, Some(cause)) => format!("{error}: {cause}"),
            (None, None) => error.to_string(),
        },
    }
}

impl Session for Client {
    async fn run(&mut self, statement: &str) -> Result<Option<Json>, SqlError> {
        let messages = self
            .simple_query(statement)
            .await
            .map_err(|error| to_sql_error(&error))?;
        let returns = |message: &SimpleQueryMessage| matches!(message, SimpleQueryMessage::RowDescription(_));
        let first = messages.iter().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => row.try_get(0).ok().flatten(),
            _ => None,
        });
        Ok(messages
            .iter()
            .any(returns)
            .then(|| first.map_or(Json::Null, sql::parse_value)))
    }

    /// A transaction that was rolled back (class 40, but for `statement_completion_unknown`), or a constraint that did not
    /// hold (class 23), or a write that a standby rejected.
    fn is_undone(code: &str) -> bool {
        (code.starts_with("40") || code.starts_with("23") || code == "25006") && code != "40003"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_is_undone_only_if_the_answer_says_so() {
        assert!(Client::is_undone("40001") && Client::is_undone("23505"));
        assert!(!Client::is_undone("40003") && !Client::is_undone("57P01") && !Client::is_undone("08006"));
    }
}
