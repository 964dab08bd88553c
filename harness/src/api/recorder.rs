//! Records the operations of a harness that is not Perjury's.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use perjury_checker::formats::Reading;
use perjury_checker::history::PRECONDITION_FAILED;
use perjury_checker::judging::{self, Question};
use perjury_checker::models::{NilRead, transactions_of};
use perjury_checker::transactions::IsolationLevel;
use perjury_checker::{Event, EventKind, Finding, Function, History, Options, Process, Value, Verdict};
use perjury_engine::cargo_test;
use perjury_engine::{checks, record};
use perjury_results::TestRecord;
use perjury_verdict::{Observations, decide};

use super::error::{Error, Result};
use super::operation::{Operation, Response};
use super::report::Report;

/// Records operations from any thread or task, and checks them. Clones share one history.
///
/// Call [`invoke`](Recorder::invoke) before sending a request and [`complete`](Invocation::complete) after its response. The
/// order of these calls is the real-time order of the history, so it also holds under a simulator's virtual clock.
///
/// ```
/// use perjury::{Operation, Recorder, Response, Value, Verdict};
///
/// # fn main() -> perjury::Result<()> {
/// # let store = tempfile::tempdir().unwrap();
/// let recorder = Recorder::new();
/// # let recorder = recorder.store(store.path());
/// recorder.invoke(0, Operation::write("x", 1)).complete(Response::OK);
/// // A stale read: it begins after the write has completed.
/// recorder.invoke(1, Operation::read("x")).complete(Response::Ok(Value::Nil));
///
/// let report = recorder.check()?;
/// assert_eq!(report.verdict(), Verdict::Invalid);
/// assert!(report.html_path().is_file());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Recorder {
    log: Arc<Mutex<Log>>,
    store: Option<PathBuf>,
}

#[derive(Debug)]
struct Log {
    began: Instant,
    /// Each event with its client and that client's generation. Process numbers follow when all clients are known.
    events: Vec<(Event, u32, u64)>,
    clients: HashMap<u32, ClientState>,
    mistake: Option<String>,
}

/// A process in a history has one operation at a time, and none after one whose outcome is unknown. In both cases its client
/// continues as a new process.
#[derive(Debug, Default)]
struct ClientState {
    generation: u64,
    is_busy: bool,
}

/// An operation in progress. If it is dropped, as by a timeout or a crashed task, its outcome is unknown.
#[derive(Debug)]
#[must_use = "the operation is indeterminate unless the invocation is completed"]
pub struct Invocation {
    recorder: Recorder,
    operation: Operation,
    client: u32,
    generation: u64,
    is_complete: bool,
}

impl Default for Recorder {
    fn default() -> Self {
        Self::new()
    }
}

impl Recorder {
    /// A recorder with an empty history.
    pub fn new() -> Self {
        let log = Log {
            began: Instant::now(),
            events: Vec::new(),
            clients: HashMap::new(),
            mistake: None,
        };
        Recorder {
            log: Arc::new(Mutex::new(log)),
            store: None,
        }
    }

    /// The folder that reports are kept in. Default: `PERJURY_STORE`, or `perjury` in Cargo's target directory.
    #[must_use]
    pub fn store(mut self, folder: impl Into<PathBuf>) -> Self {
        self.store = Some(folder.into());
        self
    }

    /// Records that a client begins an operation. Number the clients from 0.
    pub fn invoke(&self, client: u32, operation: Operation) -> Invocation {
        let mut log = self.lock();
        let state = log.clients.entry(client).or_default();
        state.generation += u64::from(std::mem::replace(&mut state.is_busy, true));
        let invocation = Invocation {
            recorder: self.clone(),
            operation,
            client,
            generation: state.generation,
            is_complete: false,
        };
        log.push(&invocation, EventKind::Invoke, None, None);
        invocation
    }

    /// Checks the history so far against the model that its operations belong to: linearizability for registers and lists,
    /// strict serializability for transactions. Keys are absent at the start.
    ///
    /// # Errors
    /// If a response did not fit its operation, or the report cannot be written.
    pub fn check(&self) -> Result<Report> {
        self.check_with(|history, options| match transactions_of(history) {
            Some(model) => model.check_within(history, IsolationLevel::default(), &options.budget),
            None => {
                let reading = Reading {
                    history: history.clone(),
                    nil_read: Some(NilRead::Absent),
                    ..Reading::default()
                };
                judging::judge(&reading, &Question::default(), options).map_or_else(
                    |problem| undecided(&format!("{problem}; use `check_with`")),
                    |checked| checked.finding,
                )
            }
        })
    }

    /// Checks the history so far in your own way: against your own model, or at another isolation level.
    ///
    /// ```
    /// use perjury::checker::{self, models::Cell};
    /// # use perjury::{Operation, Recorder, Response};
    /// # fn main() -> perjury::Result<()> {
    /// # let store = tempfile::tempdir().unwrap();
    /// # let recorder = Recorder::new().store(store.path());
    /// # recorder.invoke(0, Operation::write("x", 1)).complete(Response::OK);
    /// # recorder.invoke(0, Operation::read("x")).complete(Response::Ok(1.into()));
    ///
    /// let report = recorder.check_with(|history, options| checker::check(history, &Cell::register(), options))?;
    /// report.assert_valid();
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`Recorder::check`].
    pub fn check_with(&self, check: impl FnOnce(&History, &Options) -> Finding) -> Result<Report> {
        let events = self.lock().numbered_events()?;
        let history = History::from_events(events.iter().cloned()).map_err(Error::usage)?;
        let began = Instant::now();
        let mut finding = check(&history, &checks::options_within(cargo_test::CHECK_LIMIT));
        if finding.verdict == Verdict::Valid && events.iter().all(|event| event.kind != EventKind::Ok) {
            finding = undecided("no operation succeeded");
        }
        let name =
            cargo_test::test_name().map_or_else(|| "recorded".to_owned(), |name| record::short_name(&name));
        let test = TestRecord {
            command: cargo_test::test_command(),
            ..record::of_history(name, None)
        };
        let run = Observations::default();
        let verdict = decide(&run, vec![finding].into()).to_record(&run, &test.id, began.elapsed());
        let store = self.store.clone().unwrap_or_else(cargo_test::store);
        let (folder, evidence) = perjury_engine::store_history(&store, &test, &verdict, None, None, &events)
            .map_err(Error::of_engine)?;
        Ok(Report {
            folder,
            evidence,
            exit_code: verdict.exit_code,
        })
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn undecided(reason: &str) -> Finding {
    Finding::new(
        "history",
        Verdict::Unknown,
        format!("Verdict unknown: {reason}."),
        String::new(),
    )
}

impl Log {
    fn push(&mut self, of: &Invocation, kind: EventKind, result: Option<Value>, error: Option<&str>) {
        let call = of.operation.clone().into_call();
        let has_result = matches!(call.f, Function::Read | Function::Txn | Function::Other(_));
        let event = Event {
            index: self.events.len() as u64,
            time: self.began.elapsed().as_nanos() as u64,
            process: Process::Client(0),
            node: None,
            kind,
            key: (call.f != Function::Txn).then_some(call.key),
            f: call.f,
            value: result.filter(|_| has_result).unwrap_or(call.value),
            error: error.map(Into::into),
            observed: None,
            version: None,
            quorum: None,
        };
        self.events.push((event, of.client, of.generation));
    }

    /// The events, with process numbers as Jepsen assigns them.
    fn numbered_events(&self) -> Result<Vec<Event>> {
        if let Some(mistake) = &self.mistake {
            return Err(Error::usage(mistake));
        }
        let clients = self.clients.keys().max().map_or(1, |last| u64::from(*last) + 1);
        let number = |(event, client, generation): &(Event, u32, u64)| Event {
            process: Process::Client(u64::from(*client) + generation * clients),
            ..event.clone()
        };
        Ok(self.events.iter().map(number).collect())
    }
}

impl Invocation {
    /// Records the operation's outcome.
    pub fn complete(mut self, response: Response) {
        self.record(response);
    }

    fn record(&mut self, response: Response) {
        self.is_complete = true;
        let mut log = self.recorder.lock();
        let is_definite = !matches!(response, Response::Unknown(_));
        match response {
            Response::Ok(result) => match self.operation.completion(result) {
                Ok(value) => log.push(self, EventKind::Ok, Some(value), None),
                Err(mistake) => log.mistake = Some(mistake),
            },
            Response::Mismatch if matches!(self.operation, Operation::Cas { .. }) => {
                log.push(self, EventKind::Fail, None, Some(PRECONDITION_FAILED));
            }
            Response::Mismatch => {
                log.mistake = Some(format!(
                    "{:?} is no compare-and-set, but completed with Mismatch",
                    self.operation
                ))
            }
            // In a history, these words mean a mismatch.
            Response::Failed(reason) if reason == PRECONDITION_FAILED => {
                log.push(self, EventKind::Fail, None, Some(&format!("failed: {reason}")))
            }
            Response::Failed(reason) => log.push(self, EventKind::Fail, None, Some(&reason)),
            Response::Unknown(reason) => log.push(self, EventKind::Info, None, Some(&reason)),
        }
        let state = log.clients.entry(self.client).or_default();
        state.is_busy &= !(is_definite && state.generation == self.generation);
    }
}

impl Drop for Invocation {
    fn drop(&mut self) {
        if !self.is_complete {
            self.record(Response::Unknown("no response".to_owned()));
        }
    }
}
