//! MySQL and MariaDB: `mysql://USER@HOST:PORT/DATABASE`. A request is as `sql.rs` has it.

use std::io;
use std::time::Duration;

use mysql_async::{Conn, Error, Opts, Row, Value};
use serde_json::Value as Json;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, timeout_at};

use super::sql::{self, Session, SqlError};
use super::{Connection, Destination, Exchange, Settings};

/// One client's connection.
pub struct MySql {
    runtime: Runtime,
    open: Option<(String, Conn)>,
}

/// Makes a client without a connection.
///
/// # Errors
/// If the system gives it nothing to wait with.
pub fn open(_: &Settings) -> Result<Box<dyn Connection>, String> {
    let runtime = Builder::new_current_thread().enable_all().build();
    Ok(Box::new(MySql {
        runtime: runtime.map_err(|error| error.to_string())?,
        open: None,
    }))
}

impl Connection for MySql {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let known = self.open.take().filter(|(url, _)| *url == to.url);
        let (exchange, conn) = self.runtime.block_on(async {
            let deadline = Instant::now() + limit;
            let conn = match known {
                Some((_, conn)) => conn,
                None => match timeout_at(deadline, connect(&to.url)).await {
                    Ok(Ok(conn)) => conn,
                    Ok(Err(why)) => return (Exchange::NotDone(why), None),
                    Err(_) => return (Exchange::NotDone("no connection in time".to_owned()), None),
                },
            };
            sql::carry_out(conn, request, deadline).await
        });
        self.open = conn.map(|conn| (to.url.clone(), conn));
        exchange
    }
}

async fn connect(url: &str) -> Result<Conn, String> {
    let opts = Opts::from_url(url).map_err(|error| format!("{url}: {error}"))?;
    Conn::new(opts).await.map_err(|error| match error {
        Error::Io(mysql_async::IoError::Io(cause)) if cause.kind() == io::ErrorKind::ConnectionRefused => {
            "connection-refused".to_owned()
        }
        error => error.to_string(),
    })
}

fn to_sql_error(error: Error) -> SqlError {
    match error {
        Error::Server(answer) => SqlError {
            code: Some(answer.code.to_string()),
            text: answer.message,
        },
        error => SqlError {
            code: None,
            text: error.to_string(),
        },
    }
}

impl Session for Conn {
    async fn run(&mut self, statement: &str) -> Result<Option<Json>, SqlError> {
        let mut result = mysql_async::prelude::Queryable::query_iter(self, statement)
            .await
            .map_err(to_sql_error)?;
        let returns = !result.columns_ref().is_empty();
        let first: Option<Row> = result.next().await.map_err(to_sql_error)?;
        result.drop_result().await.map_err(to_sql_error)?;
        let value = match first.and_then(|mut row| row.take::<Value, _>(0)) {
            Some(Value::Bytes(text)) => sql::parse_value(&String::from_utf8_lossy(&text)),
            Some(Value::Int(number)) => Json::from(number),
            _ => Json::Null,
        };
        Ok(returns.then_some(value))
    }

    /// A deadlock, a lock that was waited for in vain, or a record that had changed since it was read.
    fn is_undone(code: &str) -> bool {
        matches!(code, "1213" | "1205" | "1020")
    }
}
