//! SQL, whichever protocol carries it.
//!
//! A request is one or more statements, which are sent one at a time. Each statement that returns rows contributes the first
//! value of its first row; the response is that value, or a list if there are several. Checks of a node's data get all rows too.
//!
//! A request definitely failed only if nothing that could commit was sent, or if the server rejected the first such statement.

pub mod mysql;
pub mod postgres;
mod statements;

use std::borrow::Cow;
use std::time::Duration;

use perjury_system_file::{protect, unprotect};
use regex::Regex;
use serde_json::Value as Json;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{
    Complete, Connection, Contact, Destination, Exchange, Protocol, Reply, SqlSupport, Table, first_value,
};
use statements::{Dialect, Kind};

pub(super) const PROTOCOLS: &[Protocol] = &[
    Protocol {
        quote: |request| unprotect(&double(&double(request, "'"), "\\")),
        can_pause,
        statements: Some(SqlSupport {
            short_lock_timeout: "SET innodb_lock_wait_timeout = 0, lock_wait_timeout = 0",
            has_cursors: false,
        }),
        servers: mysql::servers,
        address: |request| statements::data_statements(request, Dialect::MySql),
        content: |_| Vec::new(),
        ..Protocol::new("mysql", mysql::open)
    },
    Protocol {
        quote: |request| unprotect(&double(request, "'")),
        can_pause,
        statements: Some(SqlSupport {
            short_lock_timeout: "SET lock_timeout = 5",
            has_cursors: true,
        }),
        servers: postgres::servers,
        address: |request| statements::data_statements(request, Dialect::Postgres),
        content: |_| Vec::new(),
        ..Protocol::new("postgres", postgres::open)
    },
];

/// Escapes a character in the values that a template inserted.
fn double(request: &str, special: &str) -> String {
    request.replace(&protect(special), &protect(special).repeat(2))
}

fn can_pause(request: &str) -> bool {
    let begins = Regex::new(r"(?i)\b(BEGIN|START\s+TRANSACTION|AUTOCOMMIT)\b").expect("a valid pattern");
    begins.is_match(request)
}

/// How long the cancellation of a statement may take.
const CANCEL_LIMIT: Duration = Duration::from_secs(2);

/// Why a statement has no result.
struct SqlError {
    /// The server's code; none if it did not report an outcome.
    code: Option<String>,
    text: String,
}

/// How much of each result is needed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    FirstValue,
    /// All rows, for a scan.
    Rows,
    /// All rows, for a check of the data.
    All,
}

impl Extent {
    /// The number of rows, and of columns.
    fn limit(self) -> usize {
        match self {
            Extent::FirstValue => 1,
            Extent::Rows | Extent::All => usize::MAX,
        }
    }
}

/// The rows of a result that are kept.
#[derive(Default)]
struct KeptRows {
    rows: Table,
    bytes: usize,
}

impl KeptRows {
    /// Adds a row. `None` is NULL.
    fn push<'a>(&mut self, values: impl Iterator<Item = Option<Cow<'a, str>>>) -> Result<(), SqlError> {
        let mut row = Vec::new();
        for text in values {
            // A null takes memory too.
            self.bytes += size_of::<Json>() + text.as_deref().map_or(0, str::len);
            super::limit::check(self.bytes).map_err(|error| SqlError {
                code: None,
                text: error.to_string(),
            })?;
            row.push(text.as_deref().map_or(Json::Null, parse_value));
        }
        self.rows.push(row);
        Ok(())
    }
}

/// A connection to a server.
trait Session: Sized + Send + 'static {
    const DIALECT: Dialect;

    async fn connect(url: &str) -> Result<Self, String>;

    /// Runs a statement, and returns its rows, or `None` if it has no result set.
    async fn run(&mut self, statement: &str, extent: Extent) -> Result<Option<Table>, SqlError>;

    /// Whether this error to a commit, or to a statement in autocommit mode, means that it had no effect.
    fn is_undone(code: &str) -> bool;

    /// Whether the server is known to have closed it.
    fn is_closed(&self) -> bool {
        false
    }

    /// Cancels the running statement through another connection.
    fn cancel(&self) -> impl Future<Output = ()> + Send + 'static;
}

/// One client. Each session has its own runtime: dropping that closes the socket at once, which releases the session's locks.
struct SqlClient<S> {
    open: Option<(String, S, Runtime)>,
    pause: Duration,
    contact: Contact,
}

impl<S> SqlClient<S> {
    fn new() -> Self {
        SqlClient {
            open: None,
            pause: Duration::ZERO,
            contact: Contact::NotStated,
        }
    }
}

fn new_runtime() -> std::io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

impl<S: Session> Connection for SqlClient<S> {
    fn set_pause(&mut self, pause: Duration) {
        self.pause = pause;
    }

    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        self.send(to, request, Extent::FirstValue, limit)
    }

    fn exchange_rows(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        self.send(to, request, Extent::Rows, limit)
    }

    fn run_statement(&mut self, statement: &str, may_commit: bool, deadline: std::time::Instant) -> Exchange {
        self.contact = Contact::NotStated;
        let Some((url, mut session, runtime)) = self.open.take() else {
            return Exchange::NotDone("the connection is closed".to_owned());
        };
        let lost = if may_commit {
            Exchange::Unknown
        } else {
            Exchange::NotDone
        };
        let exchange = match runtime
            .block_on(async { timeout_at(deadline.into(), session.run(statement, Extent::Rows)).await })
        {
            Ok(Ok(rows)) => Exchange::Answered(Reply::of_values(&[rows.unwrap_or_default().into()])),
            Ok(Err(SqlError {
                code: Some(code),
                text,
            })) => {
                self.contact = contact_of(S::DIALECT, &code);
                let text = format!("{code} {text}");
                if may_commit && !S::is_undone(&code) {
                    Exchange::Answered(Reply::of_error(code, text))
                } else {
                    Exchange::NotDone(text)
                }
            }
            Ok(Err(error)) => return lost(error.text),
            Err(_) => return lost("timeout".to_owned()),
        };
        self.open = Some((url, session, runtime));
        exchange
    }

    fn last_contact(&self) -> Contact {
        self.contact
    }

    fn read_all(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        // An older session may still hold the error with which a killed server ended it.
        Self::new().send(to, request, Extent::All, limit)
    }
}

impl<S: Session> SqlClient<S> {
    fn send(&mut self, to: &Destination, request: &str, extent: Extent, limit: Duration) -> Exchange {
        let deadline = Instant::now() + limit;
        self.contact = Contact::NotStated;
        let known = self
            .open
            .take()
            .filter(|(url, session, _)| *url == to.url && !session.is_closed());
        let (url, mut session, runtime) = match known {
            Some(open) => open,
            None => {
                let runtime = match new_runtime() {
                    Ok(runtime) => runtime,
                    Err(error) => return Exchange::NotDone(error.to_string()),
                };
                match runtime.block_on(async { timeout_at(deadline, S::connect(&to.url)).await }) {
                    Ok(Ok(session)) => (to.url.clone(), session, runtime),
                    Ok(Err(why)) => return Exchange::NotDone(why),
                    Err(_) => return Exchange::NotDone("no connection in time".to_owned()),
                }
            }
        };
        let (exchange, next) =
            runtime.block_on(carry_out(&mut session, request, extent, self.pause, deadline));
        // Only a session that has responded is reused. An error of the server begins with its code.
        if let (
            Next::Reuse,
            Exchange::NotDone(error)
            | Exchange::Unknown(error)
            | Exchange::Answered(Reply {
                error: Some(error), ..
            }),
        ) = (next, &exchange)
        {
            self.contact = contact_of(S::DIALECT, error.split(' ').next().unwrap_or_default());
        }
        match next {
            Next::Reuse => self.open = Some((url, session, runtime)),
            Next::Close => {}
            Next::Cancel => {
                let cancel = session.cancel();
                // Best effort: the outcome is already decided.
                let _ = std::thread::Builder::new().spawn(move || {
                    if let Ok(runtime) = new_runtime() {
                        let _ = runtime.block_on(async { timeout(CANCEL_LIMIT, cancel).await });
                    }
                });
            }
        }
        exchange
    }
}

/// What happens to the session after a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Reuse,
    Close,
    /// Close it, and cancel its statement. Never for a statement that can commit: PostgreSQL and MySQL make a commit
    /// visible when its wait for a synchronous replica is cancelled.
    Cancel,
}

async fn carry_out<S: Session>(
    session: &mut S,
    request: &str,
    extent: Extent,
    pause: Duration,
    deadline: Instant,
) -> (Exchange, Next) {
    let mut results = Vec::new();
    let mut results_at_commit = None;
    // Whether a transaction is open, what it has done, and whether anything may have been committed.
    let (mut open, mut queried, mut written, mut committed) = (false, false, false, false);
    let mut discarded = false;
    let mut next = Next::Reuse;
    let statements = statements::split(request, S::DIALECT);
    let is_step = |kind| matches!(kind, Kind::Query | Kind::Write);
    let pause = pause / statements.iter().filter(|one| is_step(one.kind)).count().max(1) as u32;
    for statement in statements {
        let kind = statement.kind;
        let may_commit = match kind {
            Kind::Commit | Kind::Other => true,
            Kind::Query | Kind::Write => !open,
            // In MySQL it commits the open transaction.
            Kind::Begin => open && (queried || written),
            Kind::ManualCommit | Kind::Rollback | Kind::Session => false,
        };
        let harmless = !committed && !may_commit;
        let SqlError { code, text } = match timeout_at(deadline, session.run(statement.text, extent)).await {
            Ok(Ok(result)) => {
                results.extend(result);
                committed |= may_commit;
                match kind {
                    Kind::Begin => open = true,
                    Kind::ManualCommit => (open, next) = (true, Next::Close),
                    Kind::Query => queried |= open,
                    Kind::Write => written |= open,
                    Kind::Commit | Kind::Rollback => {
                        discarded |= written && kind == Kind::Rollback;
                        (open, queried, written) = (next == Next::Close, false, false);
                        results_at_commit = Some(results.len());
                    }
                    // It may have ended the transaction, as `XA COMMIT` does.
                    Kind::Other if open => (queried, written, next) = (false, false, Next::Close),
                    Kind::Other | Kind::Session => {}
                }
                if open && is_step(kind) && !pause.is_zero() {
                    // Half of the remaining time is kept for the commit.
                    sleep(pause.min(deadline.saturating_duration_since(Instant::now()) / 2)).await;
                }
                continue;
            }
            Ok(Err(failure)) => failure,
            Err(_) if harmless => {
                return (
                    Exchange::NotDone("timeout before the commit".to_owned()),
                    Next::Cancel,
                );
            }
            Err(_) => return (Exchange::Unknown("timeout".to_owned()), Next::Close),
        };
        let Some(code) = code else {
            let lost = if harmless {
                Exchange::NotDone
            } else {
                Exchange::Unknown
            };
            return (lost(text), Next::Close);
        };
        let text = format!("{code} {text}");
        if open
            && !matches!(
                timeout_at(deadline, session.run("ROLLBACK", extent)).await,
                Ok(Ok(_))
            )
        {
            next = Next::Close;
        }
        let exchange = if extent == Extent::All && !S::is_undone(&code) {
            // The error of any statement may be the damage that a check looks for.
            Exchange::Answered(Reply::of_error(code, text))
        } else if committed {
            // Not `Answered`, which the file's `fail` rule could turn into a definite failure.
            Exchange::Unknown(text)
        } else if harmless || kind != Kind::Other && S::is_undone(&code) {
            Exchange::NotDone(text)
        } else {
            Exchange::Answered(Reply::of_error(code, text))
        };
        return (exchange, next);
    }
    // A lone BEGIN stays open, since `setup` sends each line as a request of its own.
    if queried || written {
        next = Next::Close;
    }
    if written || discarded {
        let lost = if committed {
            Exchange::Unknown
        } else {
            Exchange::NotDone
        };
        return (lost("the transaction ends without COMMIT".to_owned()), next);
    }
    (
        Exchange::Answered(build_reply(results, results_at_commit, extent)),
        next,
    )
}

fn contact_of(dialect: Dialect, code: &str) -> Contact {
    if is_temporary(dialect, code) {
        Contact::Busy
    } else {
        Contact::Responded
    }
}

/// Whether an error is about a connection, a rollback, a resource, a lock or a cancellation.
fn is_temporary(dialect: Dialect, code: &str) -> bool {
    match dialect {
        Dialect::Postgres => matches!(code.get(..2), Some("08" | "40" | "53" | "55" | "57")),
        // Galera returns 1047 until a node has joined. 1969 and 3024 are the statement timeouts of MariaDB and MySQL.
        Dialect::MySql => matches!(
            code,
            "1040" | "1047" | "1053" | "1205" | "1213" | "1317" | "1969" | "3024"
        ),
    }
}

fn build_reply(tables: Vec<Table>, results_at_commit: Option<usize>, extent: Extent) -> Reply {
    let value = |table: &Table| match extent == Extent::Rows && table.iter().flatten().count() > 1 {
        true => table.clone().into(),
        false => first_value(table),
    };
    let values: Vec<Json> = tables.iter().map(value).collect();
    let reply = Reply::of_values(&values);
    Reply {
        rows: Some(super::Rows {
            before_commit: results_at_commit.unwrap_or(values.len()),
            values,
        }),
        complete: (extent == Extent::All).then(|| Box::new(Complete::Tables(tables))),
        ..reply
    }
}

/// A value that a server returned as text; JSON is parsed.
fn parse_value(text: &str) -> Json {
    super::json::parse(text).unwrap_or_else(|_| Json::from(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A mock session. A statement's comment makes it hang, disconnect, or return an error.
    struct Scripted;

    impl Session for Scripted {
        const DIALECT: Dialect = Dialect::Postgres;

        async fn connect(_: &str) -> Result<Self, String> {
            Ok(Scripted)
        }

        async fn run(&mut self, statement: &str, _: Extent) -> Result<Option<Table>, SqlError> {
            let code = match statement
                .split_once("/*")
                .map(|(_, comment)| comment.trim_end_matches("*/"))
            {
                None => return Ok(None),
                Some("hang") => std::future::pending().await,
                Some("reset") => None,
                Some(code) => Some(code.to_owned()),
            };
            Err(SqlError {
                code,
                text: String::new(),
            })
        }

        fn is_undone(code: &str) -> bool {
            code == "40001"
        }

        fn cancel(&self) -> impl Future<Output = ()> + Send + 'static {
            std::future::ready(())
        }
    }

    #[test]
    fn a_check_gets_the_error_of_any_statement() {
        for request in [
            "BEGIN; SELECT 1 /*XX002*/; COMMIT",
            "SELECT 1; SELECT 2 /*XX002*/",
        ] {
            let mut client = SqlClient::<Scripted>::new();
            let exchange = client.read_all(&Destination::default(), request, Duration::from_secs(60));
            assert!(matches!(exchange, Exchange::Answered(reply) if reply.code == "XX002"));
            assert!(client.open.is_none(), "each check has a session of its own");
        }
    }

    #[test]
    fn temporary_errors_are_known_by_their_code() {
        for (code, contact) in [
            ("40001", Contact::Busy),
            ("57014", Contact::Busy),
            ("XX001", Contact::Responded),
            ("1205", Contact::Responded),
        ] {
            let mut client = SqlClient::<Scripted>::new();
            client.exchange(
                &Destination::default(),
                &format!("SELECT 1 /*{code}*/"),
                Duration::from_secs(60),
            );
            assert_eq!(client.last_contact(), contact, "{code}");
        }
    }

    #[test]
    fn a_pause_keeps_the_transaction_open() {
        let (began, pause) = (Instant::now(), Duration::from_millis(40));
        let (request, deadline) = ("BEGIN; SELECT 1; INSERT; COMMIT", began + Duration::from_secs(60));
        let (exchange, _) = new_runtime().expect("a runtime").block_on(carry_out(
            &mut Scripted,
            request,
            Extent::FirstValue,
            pause,
            deadline,
        ));
        assert!(matches!(exchange, Exchange::Answered(_)) && began.elapsed() >= pause);
    }

    #[test]
    fn a_request_fails_only_if_nothing_can_have_committed() {
        use Next::{Cancel, Close, Reuse};
        let runtime = new_runtime().expect("a runtime");
        for (request, outcome, next) in [
            ("BEGIN; INSERT; COMMIT; -- done", "ok", Reuse),
            ("BEGIN; INSERT /*hang*/; COMMIT", "fail", Cancel),
            ("BEGIN; INSERT /*reset*/; COMMIT", "fail", Close),
            ("BEGIN; INSERT /*XX000*/; COMMIT", "fail", Reuse),
            ("BEGIN; INSERT; COMMIT /*40001*/; SELECT 1", "fail", Reuse),
            ("BEGIN; INSERT; COMMIT /*XX000*/", "error", Reuse),
            ("BEGIN; INSERT; COMMIT /*hang*/; -- done", "unknown", Close),
            ("BEGIN; INSERT; END /*reset*/; SELECT 1", "unknown", Close),
            ("BEGIN; INSERT; COMMIT; SELECT 1 /*40001*/", "unknown", Reuse),
            (
                "BEGIN; INSERT; COMMIT; BEGIN; INSERT /*hang*/; COMMIT",
                "unknown",
                Close,
            ),
            ("INSERT; BEGIN; INSERT /*40001*/; COMMIT", "unknown", Reuse),
            (
                "BEGIN; INSERT; CALL p(); INSERT /*reset*/; COMMIT",
                "unknown",
                Close,
            ),
            ("INSERT /*hang*/", "unknown", Close),
            ("SET a = 1; INSERT /*40001*/", "fail", Reuse),
            ("INSERT; INSERT /*40001*/", "unknown", Reuse),
            ("CALL p() /*40001*/", "error", Reuse),
            ("SET autocommit = 0; INSERT /*hang*/; COMMIT", "fail", Cancel),
            ("SET autocommit = 0; INSERT; COMMIT", "ok", Close),
            ("BEGIN; INSERT", "fail", Close),
            ("BEGIN; INSERT; ROLLBACK", "fail", Reuse),
            ("BEGIN; SELECT 1; ROLLBACK", "ok", Reuse),
        ] {
            let deadline = Instant::now() + Duration::from_millis(5);
            let (exchange, found) = runtime.block_on(carry_out(
                &mut Scripted,
                request,
                Extent::FirstValue,
                Duration::ZERO,
                deadline,
            ));
            let class = match exchange {
                Exchange::Answered(Reply { error: None, .. }) => "ok",
                Exchange::Answered(_) => "error",
                Exchange::NotDone(_) => "fail",
                Exchange::Unknown(_) => "unknown",
            };
            assert_eq!((class, found), (outcome, next), "{request}");
        }
    }
}
