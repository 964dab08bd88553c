//! PostgreSQL, and databases that use its protocol: `postgres://USER@HOST:PORT/DATABASE`.

use std::borrow::Cow;
use std::error::Error as _;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::StreamExt;
use tokio_postgres::config::Host;
use tokio_postgres::{AsyncMessage, Client, Config, Error, NoTls, SimpleQueryMessage};

use super::{Dialect, Extent, KeptRows, Session, SqlClient, SqlError};
use crate::protocol::{Connection, Settings, Table};

/// A connection to a server.
struct Postgres {
    client: Client,
    /// Whether the server warned that it stopped waiting for a synchronous standby. It reports success all the same.
    unreplicated: Arc<AtomicBool>,
}

/// Creates a client that connects on its first request.
///
/// # Errors
/// Never.
pub fn open(_: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(SqlClient::<Postgres>::new()))
}

pub(super) fn servers(url: &str) -> Vec<String> {
    let config: Config = url.parse().unwrap_or_default();
    let hosts = match config.get_hostaddrs() {
        [] => config.get_hosts().to_vec(),
        addresses => addresses.iter().map(|ip| Host::Tcp(ip.to_string())).collect(),
    };
    let ports = config
        .get_ports()
        .iter()
        .copied()
        .cycle()
        .chain(std::iter::repeat(5432));
    let servers = hosts.iter().zip(ports).map(|(host, port)| match host {
        Host::Tcp(name) => format!("{name}:{port}"),
        Host::Unix(folder) => format!("{}/.s.PGSQL.{port}", folder.display()),
    });
    servers.collect()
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

impl Postgres {
    async fn query(&self, statement: &str, extent: Extent) -> Result<Option<Table>, SqlError> {
        let messages = self.client.simple_query_raw(statement).await;
        let mut messages = std::pin::pin!(messages.map_err(|error| to_sql_error(&error))?);
        let (mut kept, mut returns) = (KeptRows::default(), false);
        while let Some(message) = messages.next().await {
            match message.map_err(|error| to_sql_error(&error))? {
                SimpleQueryMessage::RowDescription(_) => returns = true,
                SimpleQueryMessage::Row(row) if kept.rows.len() < extent.limit() => {
                    let columns = 0..row.len().min(extent.limit());
                    kept.push(columns.map(|column| row.try_get(column).ok().flatten().map(Cow::Borrowed)))?;
                }
                _ => {}
            }
        }
        Ok(returns.then_some(kept.rows))
    }
}

impl Session for Postgres {
    const DIALECT: Dialect = Dialect::Postgres;

    async fn connect(url: &str) -> Result<Self, String> {
        let (client, mut connection) =
            tokio_postgres::connect(url, NoTls).await.map_err(|error| {
                match error.source().and_then(|cause| cause.downcast_ref::<io::Error>()) {
                    Some(cause) if cause.kind() == io::ErrorKind::ConnectionRefused => {
                        "connection-refused".to_owned()
                    }
                    _ => to_sql_error(&error).text,
                }
            })?;
        let unreplicated = Arc::new(AtomicBool::new(false));
        let warned = Arc::clone(&unreplicated);
        // If the connection fails, the client returns its own error.
        tokio::spawn(async move {
            while let Some(Ok(message)) =
                std::future::poll_fn(|context| connection.poll_message(context)).await
            {
                if matches!(message, AsyncMessage::Notice(notice) if notice.message().contains("wait for synchronous replication"))
                {
                    warned.store(true, Ordering::Relaxed);
                }
            }
        });
        Ok(Postgres { client, unreplicated })
    }

    async fn run(&mut self, statement: &str, extent: Extent) -> Result<Option<Table>, SqlError> {
        let result = self.query(statement, extent).await;
        if self.unreplicated.load(Ordering::Relaxed) {
            return Err(SqlError {
                code: None,
                text: "committed locally, but the wait for synchronous replication was cancelled".to_owned(),
            });
        }
        result
    }

    fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    fn cancel(&self) -> impl Future<Output = ()> + Send + 'static {
        let token = self.client.cancel_token();
        async move { drop(token.cancel_query(NoTls).await) }
    }

    /// A transaction that was rolled back (class 40, except `statement_completion_unknown`), or a constraint that did not
    /// hold (class 23), a write that a standby rejected, or a lock timeout.
    fn is_undone(code: &str) -> bool {
        (code.starts_with("40") || code.starts_with("23") || ["25006", "55P03"].contains(&code))
            && code != "40003"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rollback_error_codes_mean_that_a_commit_failed() {
        assert!(Postgres::is_undone("40001") && Postgres::is_undone("23505"));
        assert!(
            !Postgres::is_undone("40003") && !Postgres::is_undone("57P01") && !Postgres::is_undone("08006")
        );
    }
}
