//! The description of a system: how its nodes are started, how clients ask, and what answers mean, in one file.
//!
//! ```toml
//! [node]
//! start = "./mykv --listen {{ http.listen }} --data {{ data }} --peers {{ all.http }}"
//! [client]
//! read  = "GET /kv/{{ key }}"
//! write = "PUT /kv/{{ key }} {{ value }}"
//! ```
//!
//! Text is a Jinja template; `[action, expression]` adds what an answer means. A description is checked as a whole
//! before anything is started.

mod check;
mod keys;
mod operations;
mod placement;
mod programs;
mod read;
mod template;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use perjury_checker::quorum::Promise;
use perjury_checker::transactions::IsolationLevel;
use perjury_runner::Failover;

pub use keys::schema;
pub(crate) use operations::key_of;
pub use operations::{DescribedOperation, OPERATIONS, required_keys};
pub use perjury_engine::Guarantee;
pub use placement::Placement;
pub use template::{Expression, Template, is_true, text_of};

/// A mistake in a description, with its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The file.
    pub file: String,
    /// The line, counted from 1; none for the file as a whole.
    pub line: Option<usize>,
    /// The problem, with its remedy.
    pub what: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.file, self.what),
            None => write!(f, "{}: {}", self.file, self.what),
        }
    }
}

/// Everything that is wrong with a description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problems(pub Vec<Problem>);

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<String> = self.0.iter().map(Problem::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for Problems {}

/// A template with its place in the file.
#[derive(Clone, Debug)]
pub struct LocatedTemplate {
    /// The key that it stands under: `start`.
    pub key: String,
    /// The line on which it begins.
    pub line: usize,
    /// The template.
    pub template: Template,
}

/// A request, and the meaning of its answer.
#[derive(Clone, Debug)]
pub struct DescribedRequest {
    /// `METHOD /path body`; otherwise a program under `[node]`, a statement under `[client]`.
    pub text: LocatedTemplate,
    /// The meaning of the answer; none for what its kind usually means.
    pub meaning: Option<Expression>,
}

impl DescribedRequest {
    /// Whether it is a request by HTTP, and not a program or a statement.
    pub fn is_http(&self) -> bool {
        crate::foreign::protocol::http::is_http(self.text.template.source())
    }
}

/// A kind of process; each runs at most once on a node.
#[derive(Clone, Debug)]
pub struct ProcessGroup {
    /// Its name; `node` where there is only one.
    pub name: String,
    /// The line on which it begins.
    pub line: usize,
    /// On how many nodes it runs, the first ones; none for all.
    pub count: Option<u16>,
    /// Starts it; the same again after a kill.
    pub start: LocatedTemplate,
    /// Files that are written before the first start: path and content.
    pub files: Vec<(LocatedTemplate, LocatedTemplate)>,
    /// A program that runs once before the first start.
    pub init: Option<LocatedTemplate>,
    /// Lines that are carried out once for the cluster, when all listen.
    pub setup: Option<LocatedTemplate>,
    /// Whether it is ready.
    pub ready: Option<DescribedRequest>,
    /// Whether it leads, or who does.
    pub leader: Option<DescribedRequest>,
    /// Its ports, by name.
    pub ports: BTreeSet<String>,
}

/// How clients ask.
#[derive(Clone, Debug, Default)]
pub struct ClientDescription {
    /// Where, with the protocol.
    pub url: Option<LocatedTemplate>,
    /// The headers of each request.
    pub headers: Vec<(String, LocatedTemplate)>,
    /// A program that carries operations out.
    pub driver: Option<LocatedTemplate>,
    /// Lines that are carried out once through the clients' protocol.
    pub setup: Option<LocatedTemplate>,
    /// Whether an answer is one at all.
    pub ok: Option<Expression>,
    /// Whether the operation surely was not carried out.
    pub fail: Option<Expression>,
    /// The version that a read tells.
    pub version: Option<Expression>,
    /// A file with certificates to trust.
    pub certificate: Option<String>,
    /// The operations by their names.
    pub operations: BTreeMap<String, DescribedRequest>,
    /// Whether `{{ leader }}` in a client template means the current leader, and not a setting or a port.
    pub uses_leader: bool,
    /// Whether a client in this process takes the place of the operations and the driver.
    pub embedded: bool,
}

impl ClientDescription {
    /// Whether operations go to a driver, which offers more than the file shows.
    pub fn has_driver(&self) -> bool {
        self.driver.is_some() || self.embedded
    }
}

/// A system that we did not write.
#[derive(Clone, Debug)]
pub struct Description {
    /// Its name: that of the file.
    pub name: String,
    /// The file, as it was named.
    pub file: String,
    /// The file's text.
    pub text: String,
    /// Where relative paths begin.
    pub folder: PathBuf,
    /// A description in one sentence.
    pub about: String,
    /// How its programs are installed.
    pub install: Option<String>,
    /// The promise that the file states, if any.
    pub promise: Option<Promise>,
    /// The isolation level that the file states, if any.
    pub isolation: Option<IsolationLevel>,
    /// How long it takes to replace its leader.
    pub failover: Failover,
    /// Whether everything that nodes write before the clients start survives a power failure.
    pub durable_setup: bool,
    /// How long it may take to start, and to serve again.
    pub start_timeout: Option<Duration>,
    /// The kinds of processes, in the order in which they are started.
    pub groups: Vec<ProcessGroup>,
    /// How clients ask.
    pub clients: ClientDescription,
    /// Where nodes run.
    pub placement: Placement,
    /// The settings given by `--set`.
    pub settings: BTreeMap<String, String>,
}

/// How many nodes there are if nobody says.
pub const DEFAULT_NODES: u16 = 3;

/// How long a system may take to start if its file does not say.
pub const DEFAULT_START_TIMEOUT: Duration = Duration::from_secs(30);

impl Description {
    /// Reads and checks a description. `file` is what it is called in messages.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn parse(
        file: &str,
        folder: &Path,
        text: &str,
        settings: &BTreeMap<String, String>,
    ) -> Result<Self, Problems> {
        Self::read(file, folder, text, settings, true)
    }

    /// The same, but `[client]` may be missing or have no operations: for a client in this process, and for a file that
    /// was validated before.
    ///
    /// # Errors
    /// Everything else that is wrong with it.
    pub fn parse_cluster(
        file: &str,
        folder: &Path,
        text: &str,
        settings: &BTreeMap<String, String>,
    ) -> Result<Self, Problems> {
        Self::read(file, folder, text, settings, false)
    }

    fn read(
        file: &str,
        folder: &Path,
        text: &str,
        settings: &BTreeMap<String, String>,
        needs_client: bool,
    ) -> Result<Self, Problems> {
        let mut description = read::read(file, folder, text, needs_client)?;
        description.settings.clone_from(settings);
        check::check(&mut description, needs_client)?;
        Ok(description)
    }

    /// The nodes that the file asks for.
    pub fn nodes(&self) -> u16 {
        let most = self.groups.iter().filter_map(|group| group.count).max();
        let all = self.groups.iter().any(|group| group.count.is_none());
        let usual = match self.placement.hosts.len() {
            0 => DEFAULT_NODES,
            hosts => hosts as u16,
        };
        most.map_or(usual, |most| if all { most.max(usual) } else { most })
    }

    /// A problem at a place in it.
    pub(crate) fn problem_at(&self, line: Option<usize>, what: String) -> Problem {
        Problem {
            file: self.file.clone(),
            line,
            what,
        }
    }

    /// Renders one of its templates.
    ///
    /// # Errors
    /// What is missing, with the file and line.
    pub(crate) fn render(
        &self,
        text: &LocatedTemplate,
        context: &minijinja::Value,
    ) -> Result<String, String> {
        let filled = text.template.fill(context);
        filled.map_err(|why| format!("{}:{}: `{}`: {why}", self.file, text.line, text.key))
    }

    /// Whether a leader can be told.
    pub fn reports_leader(&self) -> bool {
        self.groups.iter().any(|group| group.leader.is_some())
    }
}
