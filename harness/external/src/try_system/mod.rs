//! `perjury try`: checks that a cluster responds as its system file says.
//!
//! A wrong system file causes false positives or hides violations. This module sends the operations, prints the raw exchanges,
//! and kills and pauses nodes to check how errors and timeouts are classified. It reports a mistake only for what a correct file
//! cannot cause, and lists what it could not check.

mod availability;
mod deliveries;
mod exam;
mod faults;
mod markers;
mod messaging;
mod missing_key;
mod models;
mod network;
mod programs;
mod registers;
mod report;
mod scans;
mod tables;
mod transactions;

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use perjury_core::quorum::Promise;
use perjury_nemesis::Node;
use perjury_runtime::{Instant, thread};
use perjury_verdict::responses::SeenForm;
use perjury_verdict::words::plural;
use perjury_workloads::kafka::LOG_TXN;
use serde_json::{Value as Json, json};

use super::environment::{ExternalCluster, FRESH_DIRECTORY_HINT};
use markers::Marker;
pub use network::try_partition_network;
use perjury_clients::meaning::{history_result, is_compacted};
use perjury_clients::message::{Delivery, PRECONDITION, RawExchange};
use perjury_clients::protocol::{Exchange, abbreviate};
use perjury_engine::StartError;
use perjury_system_file::{DEFAULT_START_TIMEOUT, OPERATIONS, SystemFile};
pub use report::Report;

/// The timeout of a request to a healthy cluster.
const LIMIT: Duration = Duration::from_secs(10);

/// The pause before a retry.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How long a replica may take to show a write.
const LAG_LIMIT: Duration = Duration::from_secs(2);

/// The trial ends after this many consecutive timeouts on a healthy cluster.
const MAX_TIMEOUTS: u32 = 3;

/// The HTTP statuses of a node that cannot serve for the moment.
const UNAVAILABLE: [i64; 4] = [429, 502, 503, 504];

/// The longest part of a response that is shown.
const MAX_SHOWN_CHARS: usize = 300;

/// For each operation and meaning.
const MAX_LISTED_FORMS: usize = 5;

const TIMEOUT_HINT: &str = "check that clients use the right port and protocol, and that the nodes reach each other. If the \
                            cluster needs longer to form, add a `ready` check under [node]";

/// Why a trial ended early.
#[derive(Debug)]
pub enum TrialError {
    /// The cluster is gone.
    Cluster(StartError),
    /// No request gets a response. This has been reported as a mistake.
    Unresponsive,
    /// The output cannot be written.
    Output(io::Error),
}

impl From<StartError> for TrialError {
    fn from(error: StartError) -> Self {
        TrialError::Cluster(error)
    }
}

impl From<io::Error> for TrialError {
    fn from(error: io::Error) -> Self {
        TrialError::Output(error)
    }
}

type Result<T> = std::result::Result<T, TrialError>;

/// How a response was classified.
#[derive(Clone, Debug, PartialEq)]
enum Answer {
    Ok(Json),
    Failed(String),
    Unknown(String),
}

impl Answer {
    fn is_ok(&self) -> bool {
        matches!(self, Answer::Ok(_))
    }

    /// Whether the system evaluated the request and declined it, as with a lock that is held.
    fn is_declined(&self) -> bool {
        matches!(self, Answer::Failed(why) if why == PRECONDITION || is_compacted(why))
    }
}

/// What is known about a request besides its classification.
#[derive(Clone, Debug)]
struct Sent {
    raw: Vec<RawExchange>,
    /// The number of its response's form.
    form: Option<u16>,
    is_read: bool,
    is_modelled: bool,
    handled_by: Node,
    timed_out: bool,
    /// Whether it can never be sent.
    is_invalid: bool,
}

/// One run of `perjury try` on a running cluster.
pub struct Trial<'a, 'o> {
    system_file: &'a SystemFile,
    cluster: ExternalCluster,
    nodes: Vec<Node>,
    report: &'a mut Report<'o>,
    last: Sent,
    /// The forms of the successful responses so far.
    success_forms: BTreeSet<u16>,
    /// The operations that were sent and shown.
    tried: BTreeSet<String>,
    /// A node that accepts writes.
    serving: Node,
    /// Requests to that node that timed out in a row.
    timeouts: u32,
    /// The other nodes at which one has timed out. They get no more, since each would wait as long.
    silent: BTreeSet<Node>,
    /// The last value with which an operation was examined at a node.
    last_examined: i64,
    has_shown_log: bool,
    /// The number of leaders that the healthy cluster reported.
    leaders: usize,
    /// The first kind of write that was found to work.
    marker: Option<Marker<'a>>,
    /// Its arguments, if it is a model's operation.
    marker_arguments: Json,
    /// The numbers of unwritten markers whose objects exist.
    prepared_markers: Vec<u64>,
    /// The messages that were dequeued in search of a marker.
    dequeued: Vec<Json>,
    /// Whether the cluster has recovered from every fault so far.
    is_healthy: bool,
    faults_tried: u32,
    /// How requests are sent.
    delivery: Delivery,
    /// Gives repeated checks fresh keys.
    key_suffix: String,
    /// Until when parts of the cluster may still be starting.
    warm_at: Instant,
}

impl<'a, 'o> Trial<'a, 'o> {
    /// Creates a trial of `cluster`, whose results go to `report`.
    pub fn new(
        system_file: &'a SystemFile,
        cluster: ExternalCluster,
        nodes: u16,
        report: &'a mut Report<'o>,
    ) -> Self {
        Trial {
            system_file,
            cluster,
            nodes: (1..=nodes).map(Node).collect(),
            report,
            last: Sent {
                raw: Vec::new(),
                form: None,
                is_read: false,
                is_modelled: false,
                handled_by: Node(1),
                timed_out: false,
                is_invalid: false,
            },
            success_forms: BTreeSet::new(),
            tried: BTreeSet::new(),
            serving: Node(1),
            timeouts: 0,
            silent: BTreeSet::new(),
            last_examined: exam::FIRST_VALUE,
            has_shown_log: false,
            leaders: 0,
            marker: None,
            marker_arguments: Json::Null,
            prepared_markers: Vec::new(),
            dequeued: Vec::new(),
            is_healthy: true,
            faults_tried: 0,
            delivery: Delivery::default(),
            key_suffix: String::new(),
            warm_at: Instant::now() + availability::FIRST_RESPONSE_LIMIT,
        }
    }

    /// Runs the checks, and adds their results to the report.
    ///
    /// # Errors
    /// If the trial ends early.
    pub fn run(mut self) -> Result<()> {
        self.await_first_response()?;
        self.try_leader()?;
        self.try_registers()?;
        self.try_transactions()?;
        self.try_deliveries()?;
        self.try_messaging()?;
        self.try_models()?;
        self.try_scans()?;
        self.try_programs()?;
        self.try_own_workloads()?;
        self.try_remaining_operations()?;
        if self.marker.is_none() {
            self.show_log()?;
        }
        if let Some(files) = self.cluster.describe_outside_files() {
            self.report.warning(&format!("the nodes seem to write {files}, which the next run would find\nhint: if that is data, {FRESH_DIRECTORY_HINT}"))?;
        }
        self.try_data_checks()?;
        self.try_pauses_and_kills()?;
        for leak in self.cluster.leaking_connections() {
            self.report.mistake(&format!(
                "{leak}: a partition would not affect this connection\n\
                 hint: give peers a node's advertised address, such as {{{{ raft }}}}, not its listen address"
            ))?;
        }
        self.try_tables()?;
        if let Some(doubt) = self.cluster.login_doubt() {
            self.report.warning(&doubt.message)?;
        }
        self.list_forms()?;
        self.try_output()
    }

    /// Lists the forms of the responses, so that the user can see one that was misread.
    fn list_forms(&mut self) -> Result<()> {
        let mut forms = self.cluster.forms();
        // The only response that described such a form has not arrived.
        forms.retain(|seen| !seen.form.f.is_empty());
        forms.sort_by_cached_key(|seen| (seen.form.f.clone(), seen.form.meaning, u64::MAX - seen.count));
        if !forms.is_empty() {
            self.report
                .line("the forms of the responses, and what each was taken for")?;
        }
        for similar in forms.chunk_by(|a, b| (&a.form.f, a.form.meaning) == (&b.form.f, b.form.meaning)) {
            for SeenForm { form, count, .. } in similar.iter().take(MAX_LISTED_FORMS) {
                let (f, meaning, rule) = (&form.f, form.meaning.words(), &form.rule);
                self.report.line(&format!(
                    "    {f}: {form} = {meaning} (rule `{rule}`, {})",
                    plural(*count, "time")
                ))?;
            }
            if let Some(more @ 1..) = similar.len().checked_sub(MAX_LISTED_FORMS) {
                self.report.line(&format!("    and {more} more"))?;
            }
        }
        Ok(())
    }

    fn try_data_checks(&mut self) -> Result<()> {
        let requests = self
            .system_file
            .groups
            .iter()
            .flat_map(|group| group.data_checks());
        let keys: BTreeSet<&str> = requests.map(|request| request.text.key.as_str()).collect();
        Ok(match self.cluster.validate_data_checks() {
            Ok(()) => keys
                .iter()
                .try_for_each(|key| self.report.ok(&format!("`{key}` passes on the healthy cluster"))),
            Err(error) => self.report.mistake(&error.message),
        }?)
    }

    fn has_operation(&self, f: &str) -> bool {
        self.cluster.operations().iter().any(|one| one == f) && self.system_file.modelled(f).is_none()
    }

    /// Whether a custom workload sends this operation. Its name then implies nothing about its meaning.
    fn is_own(&self, f: &str) -> bool {
        let mut tables = self.system_file.workloads.iter();
        tables.any(|table| table.operations.iter().any(|own| own == f))
            || self.system_file.modelled(f).is_some()
    }

    fn may_lag(&self) -> bool {
        matches!(
            self.system_file.promise,
            Some(Promise::Sequential | Promise::Eventual)
        )
    }

    fn start_timeout(&self) -> Duration {
        self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT)
    }

    /// All nodes, beginning with the one that last accepted a write.
    fn serving_first(&self) -> Vec<Node> {
        let mut nodes = self.nodes.clone();
        nodes.sort_by_key(|node| *node != self.serving);
        nodes
    }

    /// Sends a request. The arguments are `value`, `old` and `new`.
    fn send(
        &mut self,
        node: Node,
        f: &str,
        key: &str,
        arguments: [Json; 3],
        limit: Duration,
    ) -> Result<Answer> {
        let began = Instant::now();
        let argument = arguments[0].clone();
        let key = if key.is_empty() {
            String::new()
        } else {
            format!("{key}{}", self.key_suffix)
        };
        let response = self
            .cluster
            .run_operation(node, f, &key, arguments, self.delivery, limit)?;
        let answer = match (response.ok, response.fail) {
            // A test accepts other spellings of a value, such as "1".
            (true, _) if matches!(f, "read" | "members" | "txn") && !self.is_own(f) => {
                Answer::Ok(history_result(f, &argument, &response.value).unwrap_or(response.value))
            }
            (true, _) => Answer::Ok(response.value),
            (false, Some(why)) => Answer::Failed(why),
            (false, None) => Answer::Unknown(response.info.unwrap_or_default()),
        };
        let handled_by = response.node.and_then(|name| name.parse().ok());
        let mistake = response
            .details
            .as_ref()
            .and_then(|details| details.mistake.as_ref());
        let is_invalid = mistake.is_some_and(|mistake| mistake.status.is_none());
        let form = response.details.and_then(|details| details.form);
        self.success_forms.extend(form.filter(|_| answer.is_ok()));
        self.last = Sent {
            raw: response.raw,
            is_invalid,
            form,
            is_modelled: self.system_file.modelled(f).is_some(),
            is_read: matches!(f, "read" | "members" | "dequeue"),
            handled_by: handled_by
                .filter(|node| self.nodes.contains(node))
                .unwrap_or(node),
            // A driver's timer may fire a little early.
            timed_out: !answer.is_ok() && began.elapsed() >= limit * 9 / 10,
        };
        Ok(answer)
    }

    /// Sends a request to a healthy cluster, and ends the trial if requests keep timing out.
    fn invoke_with(&mut self, node: Node, f: &str, key: &str, arguments: [Json; 3]) -> Result<Answer> {
        let answer = self.send(node, f, key, arguments, LIMIT)?;
        self.tried.insert(f.to_owned());
        if !self.last.timed_out {
            self.timeouts = 0;
        } else if node == self.serving {
            self.timeouts += 1;
        }
        if self.timeouts >= MAX_TIMEOUTS {
            return self.give_up(f, &answer);
        }
        Ok(answer)
    }

    fn invoke(&mut self, node: Node, f: &str, key: &str, value: Json) -> Result<Answer> {
        self.invoke_with(node, f, key, [value, Json::Null, Json::Null])
    }

    /// Tries each node in turn until one does not reject the request, or the timeout `timeout` expires.
    fn invoke_anywhere(&mut self, f: &str, key: &str, value: &Json, timeout: Duration) -> Result<Answer> {
        let deadline = Instant::now() + timeout;
        loop {
            self.refresh_leader()?;
            let (mut answer, mut unclassified) = (Answer::Unknown(String::new()), None);
            let mut is_starting = false;
            for node in self.serving_first() {
                answer = self.invoke(node, f, key, value.clone())?;
                if answer.is_ok() {
                    self.serving = self.last.handled_by;
                }
                is_starting |= node == self.serving
                    && self
                        .last_status()
                        .is_some_and(|status| UNAVAILABLE.contains(&status));
                // It may be a follower's rejection, and these can be repeated.
                if matches!(answer, Answer::Unknown(_))
                    && matches!(f, "read" | "members" | "write")
                    && !self.last.timed_out
                {
                    unclassified.get_or_insert((answer.clone(), self.last.clone()));
                } else if !matches!(answer, Answer::Failed(_)) || answer.is_declined() || self.last.is_invalid
                {
                    return Ok(answer);
                }
            }
            if !is_starting || Instant::now() >= self.warm_at {
                if let Some((answer, sent)) = unclassified {
                    self.last = sent;
                    return Ok(answer);
                }
                if Instant::now() >= deadline {
                    return Ok(answer);
                }
            }
            thread::sleep(RETRY_PAUSE);
        }
    }

    /// Repeats a read for a little while if its result is not the expected one, since the node may lag.
    fn read_until(
        &mut self,
        f: &str,
        key: &str,
        value: &Json,
        is_expected: impl Fn(&Json) -> bool,
    ) -> Result<Answer> {
        let deadline = Instant::now() + LAG_LIMIT;
        loop {
            match self.invoke_anywhere(f, key, value, LAG_LIMIT)? {
                Answer::Ok(result) if !is_expected(&result) && Instant::now() < deadline => {
                    thread::sleep(RETRY_PAUSE);
                }
                answer => return Ok(answer),
            }
        }
    }

    /// Shows the last request, its response, and how that was classified.
    fn show_exchange(&mut self, what: &str, answer: &Answer) -> Result<()> {
        self.report.line(what)?;
        for raw in &self.last.raw {
            // Redact first: abbreviating could leave half of a credential.
            let sent = self.cluster.secrets().redact(&raw.sent);
            self.report
                .line(&format!("    → {}", abbreviate(&sent, MAX_SHOWN_CHARS)))?;
            self.report
                .line(&format!("    ← {}", raw.got.describe(MAX_SHOWN_CHARS)))?;
        }
        let meaning = match answer {
            Answer::Ok(Json::Null) if self.last.is_read => "succeeded: no value".to_owned(),
            Answer::Ok(Json::Null) => "succeeded".to_owned(),
            Answer::Ok(value) => format!("succeeded: {value}"),
            Answer::Failed(_) if answer.is_declined() && self.last.is_modelled => "refused".to_owned(),
            Answer::Failed(why) => format!("definitely failed: {why}"),
            Answer::Unknown(why) => format!("indeterminate: {why}"),
        };
        Ok(self.report.line(&format!("    = {meaning}"))?)
    }

    /// Reports a mistake that the last request showed. `hint` is about its response, so it does not apply if there was none.
    fn report_response(&mut self, what: &str, hint: &str) -> Result<()> {
        let is_unanswered = matches!(
            self.last.raw.last().map(|raw| &raw.got),
            Some(Exchange::NotDone(_) | Exchange::Unknown(_))
        );
        if self.last.timed_out {
            self.report
                .mistake(&format!("{what}: the request timed out\nhint: {TIMEOUT_HINT}"))?;
            return self.show_log();
        }
        Ok(match hint.is_empty() || is_unanswered {
            true => self.report.mistake(what),
            false => self.report.mistake(&format!("{what}\nhint: {hint}")),
        }?)
    }

    fn report_failure(&mut self, f: &str) -> Result<()> {
        self.report_response(&format!("`{f}` did not succeed on a healthy cluster"), "")
    }

    /// Shows the end of the log of the node that handled the last request, once.
    fn show_log(&mut self) -> Result<()> {
        if std::mem::replace(&mut self.has_shown_log, true) || self.system_file.is_running_service {
            return Ok(());
        }
        for (process, lines) in self.cluster.last_output(self.last.handled_by) {
            self.report.line(&match lines.is_empty() {
                true => format!("{process} has printed nothing"),
                false => format!("the last output of {process}:\n{lines}"),
            })?;
        }
        Ok(())
    }

    /// Sends the operations that no check has used, for example because their counterpart is missing.
    fn try_remaining_operations(&mut self) -> Result<()> {
        for f in self.cluster.operations().to_vec() {
            let creates = f == perjury_model::CREATE && self.system_file.clients.create.is_some();
            if self.tried.contains(&f) || creates || f == perjury_clients::message::PIPELINE {
                continue;
            }
            if !OPERATIONS.iter().any(|known| known.key == f) || perjury_workloads::DECLARED.contains(&&*f) {
                self.report.skip(&format!("`{f}`, which no workload uses"))?;
                continue;
            }
            let key = format!("try-{f}");
            let answer = match f.as_str() {
                "cas" => self.invoke_with(self.serving, &f, &key, [Json::Null, json!(1), json!(2)])?,
                LOG_TXN => self.invoke_anywhere(&f, "", &json!([["send", key, 1]]), LAG_LIMIT)?,
                "poll" => self.invoke_anywhere(&f, &key, &json!(0), LAG_LIMIT)?,
                "read" | "members" | "delete" | "dequeue" => {
                    self.invoke_anywhere(&f, &key, &Json::Null, LAG_LIMIT)?
                }
                _ => self.invoke_anywhere(&f, &key, &json!(1), LAG_LIMIT)?,
            };
            self.show_exchange(&format!("`{f}` on {key}"), &answer)?;
            // These may be rejected for a key that nothing has prepared.
            let needs_key = matches!(
                f.as_str(),
                "cas" | "delete" | "dequeue" | "poll" | "watch" | "release"
            );
            if answer.is_ok() || answer.is_declined() || needs_key && !self.last.timed_out {
                self.report.skip(&format!(
                    "the effect of `{f}`: an operation that it needs is missing or did not work"
                ))?;
            } else {
                self.report_failure(&f)?;
            }
        }
        Ok(())
    }

    fn last_status(&self) -> Option<i64> {
        match &self.last.raw.last()?.got {
            Exchange::Answered(reply) if reply.status > 0 => Some(reply.status),
            _ => None,
        }
    }
}
