//! MySQL and MariaDB: `mysql://USER@HOST:PORT/DATABASE`.

use std::borrow::Cow;
use std::io;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, Opts, OptsBuilder, Row, Value};

use super::{Dialect, Extent, KeptRows, Session, SqlClient, SqlError};
use crate::protocol::{Connection, Settings, Table};

/// Creates a client that connects on its first request.
///
/// # Errors
/// Never.
pub fn open(_: &Settings) -> Result<Box<dyn Connection>, String> {
    Ok(Box::new(SqlClient::<Conn>::new()))
}

fn options(url: &str) -> Result<Opts, String> {
    let opts = Opts::from_url(url).map_err(|error| format!("`url`: {error}"))?;
    // By default the library reconnects through the path in `@@socket`. On this machine, that may be another server's.
    Ok(OptsBuilder::from_opts(opts).prefer_socket(false).into())
}

pub(super) fn servers(url: &str) -> Vec<String> {
    Vec::from_iter(options(url).map(|options| {
        match options.socket() {
            Some(path) => std::path::absolute(path)
                .unwrap_or_default()
                .display()
                .to_string(),
            None => format!("{}:{}", options.ip_or_hostname(), options.tcp_port()),
        }
    }))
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

fn values_of(row: &Row, extent: Extent) -> impl Iterator<Item = Option<Cow<'_, str>>> {
    (0..row.len().min(extent.limit())).map(|column| match row.as_ref(column)? {
        Value::Bytes(text) => Some(String::from_utf8_lossy(text)),
        Value::Int(number) => Some(number.to_string().into()),
        _ => None,
    })
}

impl Session for Conn {
    const DIALECT: Dialect = Dialect::MySql;

    async fn connect(url: &str) -> Result<Self, String> {
        Conn::new(options(url)?).await.map_err(|error| match error {
            Error::Io(mysql_async::IoError::Io(cause))
                if cause.kind() == io::ErrorKind::ConnectionRefused =>
            {
                "connection-refused".to_owned()
            }
            Error::Server(answer) => format!("{} {}", answer.code, answer.message),
            error => error.to_string(),
        })
    }

    fn cancel(&self) -> impl Future<Output = ()> + Send + 'static {
        let (opts, id) = (self.opts().clone(), self.id());
        async move {
            if let Ok(mut other) = Conn::new(opts).await {
                // `KILL` fails if the session has already ended.
                let _ = other.query_drop(format!("KILL {id}")).await;
                let _ = other.disconnect().await;
            }
        }
    }

    async fn run(&mut self, statement: &str, extent: Extent) -> Result<Option<Table>, SqlError> {
        let mut result = self.query_iter(statement).await.map_err(to_sql_error)?;
        let returns = !result.columns_ref().is_empty();
        let mut kept = KeptRows::default();
        // A procedure may return several result sets.
        while !result.is_empty() && kept.rows.len() < extent.limit() {
            match result.next().await.map_err(to_sql_error)? {
                Some(row) => kept.push(values_of(&row, extent))?,
                None if extent == Extent::FirstValue => break,
                None => {}
            }
        }
        result.drop_result().await.map_err(to_sql_error)?;
        Ok(returns.then_some(kept.rows))
    }

    /// A deadlock, a lock wait timeout, a record that changed since it was read, a duplicate key, or a read-only server or
    /// transaction.
    fn is_undone(code: &str) -> bool {
        matches!(code, "1213" | "1205" | "1020" | "1062" | "1290" | "1792" | "1836")
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn connection_does_not_switch_to_a_unix_socket() {
        assert!(
            !super::options("mysql://root@127.0.0.1:1/db")
                .expect("valid")
                .prefer_socket()
        );
    }
}
