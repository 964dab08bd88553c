//! Runs the steps of the workload `table` through an SQL protocol, with a connection for each open transaction or cursor.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use perjury_system_file::SystemFile;
use perjury_verdict::requests::Contact;
use perjury_workloads::table::Feature;
use serde::Deserialize;
use serde_json::Value as Json;

use crate::protocol::{Connection, Destination, Exchange, Protocol, Reply, Settings};

#[derive(Deserialize)]
struct Step {
    f: String,
    sql: Option<String>,
    txn: Option<String>,
    cursor: Option<String>,
    limit: Option<usize>,
    keep: Vec<String>,
}

impl Step {
    fn statements(&self) -> Vec<String> {
        let fetch = format!("FETCH {} FROM c", self.limit.unwrap_or(1));
        match (self.f.as_str(), self.sql.clone().unwrap_or_default()) {
            ("open", query) => vec![
                if self.txn.is_some() { "CLOSE ALL" } else { "BEGIN" }.to_owned(),
                format!("DECLARE c CURSOR FOR {query}"),
                fetch,
            ],
            ("fetch", _) => vec![fetch],
            (_, statement) => vec![statement],
        }
    }
}

/// Why the clients' protocol cannot run the file's `[table]`.
pub fn obstacle(system_file: &SystemFile) -> Option<&'static str> {
    let config = system_file
        .table_config()
        .ok()
        .filter(|_| system_file.sends_statements())?;
    match Protocol::of(system_file)?.statements.filter(|_| config.is_sql) {
        None => Some("[table] needs `table` under [client], a driver, or sql = true and an SQL protocol"),
        Some(_) if config.supports.contains(&Feature::Reopen) => {
            Some("\"reopen\" under [table] needs a host or a driver; a nemesis restarts a server")
        }
        Some(dialect) if config.supports.contains(&Feature::Cursors) && !dialect.has_cursors => {
            Some("[table] has \"cursors\", which this protocol lacks")
        }
        Some(_) => None,
    }
}

/// A connection with its URL.
type Session = (String, Box<dyn Connection>);

#[derive(Default)]
struct Pool {
    open: BTreeMap<String, Session>,
    idle: Vec<Session>,
}

/// The connections, which all clients share, since a probe has to end the transactions of the workload.
#[derive(Default)]
pub struct Statements(Mutex<Pool>);

impl Statements {
    fn pool(&self) -> MutexGuard<'_, Pool> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a step. Returns its statements, its response, and whether that came from the server.
    pub fn run(
        &self,
        step: &Json,
        system_file: &SystemFile,
        to: &Destination,
        limit: Duration,
    ) -> (String, Exchange, Contact) {
        let deadline = Instant::now() + limit;
        let not_sent = |why: String| (String::new(), Exchange::NotDone(why), Contact::NotStated);
        let step = match Step::deserialize(step) {
            Ok(step) => step,
            Err(error) => return not_sent(error.to_string()),
        };
        self.end_others(&step.keep, deadline);
        let name = step.txn.clone().or(step.cursor.clone());
        let session = match name
            .as_ref()
            .filter(|_| step.f != "begin" && (step.f != "open" || step.txn.is_some()))
        {
            Some(name) => self
                .pool()
                .open
                .remove(name)
                .ok_or_else(|| "the transaction has ended".to_owned()),
            None => self.connect(system_file, to, deadline),
        };
        let mut session = match session {
            Ok(session) => session,
            Err(why) => return not_sent(why),
        };
        let (statements, may_commit) = (step.statements(), name.is_none() || step.f == "commit");
        let mut got = Exchange::NotDone(String::new());
        for statement in &statements {
            got = session.1.run_statement(statement, may_commit, deadline);
            if !is_success(&got) {
                break;
            }
        }
        let contact = session.1.last_contact();
        let has_ended = is_success(&got) && matches!(step.f.as_str(), "commit" | "rollback");
        match name.filter(|_| !has_ended) {
            // The other idle connections to a server that is gone would fail one step each.
            _ if !is_success(&got) && contact == Contact::NotStated => {
                self.pool().idle.retain(|(url, _)| *url != session.0)
            }
            Some(name) => drop(self.pool().open.insert(name, session)),
            None => self.pool().idle.push(session),
        }
        (statements.join("; "), got, contact)
    }

    fn end_others(&self, keep: &[String], deadline: Instant) {
        let mut pool = self.pool();
        let ended;
        (pool.open, ended) = std::mem::take(&mut pool.open)
            .into_iter()
            .partition(|(name, _)| keep.contains(name));
        drop(pool);
        for mut session in ended.into_values() {
            if is_success(&session.1.run_statement("ROLLBACK", false, deadline)) {
                self.pool().idle.push(session);
            }
        }
    }

    fn connect(
        &self,
        system_file: &SystemFile,
        to: &Destination,
        deadline: Instant,
    ) -> Result<Session, String> {
        if let Some(session) = self.pool().idle.extract_if(.., |(url, _)| *url == to.url).next() {
            return Ok(session);
        }
        let protocol = Protocol::find(to.url.split(':').next().unwrap_or_default())?;
        let mut setup = system_file.table_texts("connect")?;
        setup.extend(
            protocol
                .statements
                .filter(|_| setup.is_empty())
                .map(|dialect| dialect.short_lock_timeout.to_owned()),
        );
        let mut connection = (protocol.open)(&Settings::default())?;
        match connection.exchange(
            to,
            &setup.join("; "),
            deadline.saturating_duration_since(Instant::now()),
        ) {
            Exchange::NotDone(why)
            | Exchange::Unknown(why)
            | Exchange::Answered(Reply { error: Some(why), .. }) => Err(why),
            Exchange::Answered(_) => Ok((to.url.clone(), connection)),
        }
    }
}

fn is_success(exchange: &Exchange) -> bool {
    matches!(exchange, Exchange::Answered(Reply { error: None, .. }))
}
