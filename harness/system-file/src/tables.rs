//! The optional tables of a system file: `[fault.NAME]`, `[membership]` and `[workload.NAME]`.

use std::time::Duration;

use perjury_nemesis::{FaultName, TargetClass};
use regex::Regex;

use super::{LocatedTemplate, RequestTemplate};

/// The default for a fault's `timeout`, and the limit for each line under `[membership]`.
pub const DEFAULT_SCRIPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Commands and requests that run one after another. Each can use the response to the one before it.
pub type Script = Vec<LocatedTemplate>;

/// A `[fault.NAME]` table.
#[derive(Clone, Debug)]
pub struct FaultTable {
    /// The name for `--nemesis`.
    pub name: FaultName,
    /// The line on which it begins.
    pub line: usize,
    /// Injects it.
    pub action: Script,
    /// Heals it.
    pub undo: Script,
    /// Whether the node is down meanwhile.
    pub stopped: bool,
    /// Whether the node may exit because of it.
    pub crashes: bool,
    /// Which nodes it hits.
    pub target: Option<TargetClass>,
    /// The role or kind of process that it is for.
    pub role: Option<String>,
    /// How long each line may take.
    pub timeout: Duration,
}

impl FaultTable {
    /// The lines of `do` and `undo`.
    pub fn lines(&self) -> impl Iterator<Item = &LocatedTemplate> {
        self.action.iter().chain(&self.undo)
    }
}

/// The `[membership]` table.
#[derive(Clone, Debug)]
pub struct MembershipTable {
    /// The line on which it begins.
    pub line: usize,
    /// The query for the members that a node knows.
    pub members: RequestTemplate,
    /// Removes a node.
    pub leave: Script,
    /// Adds it again.
    pub join: Script,
    /// Whether a node is started before `join`, and not after it.
    pub start_first: bool,
    /// The role or kind of process that it is for.
    pub role: Option<String>,
}

impl MembershipTable {
    /// The lines of `leave`, `join` and `members`.
    pub fn lines(&self) -> impl Iterator<Item = &LocatedTemplate> {
        self.leave.iter().chain(&self.join).chain([&self.members.text])
    }
}

/// A `[workload.NAME]` table.
#[derive(Clone, Debug)]
pub struct WorkloadTable {
    /// The name for `--workload`.
    pub name: String,
    /// The line on which it begins.
    pub line: usize,
    /// What clients choose from; empty for a built-in workload.
    pub operations: Vec<String>,
    /// What is called for each key after all faults are healed.
    pub finals: Vec<String>,
    /// The user's checker.
    pub check: LocatedTemplate,
}

/// An entry of `fail_on_log`.
#[derive(Clone, Debug)]
pub struct LogPattern {
    /// As it was written.
    pub source: String,
    /// What it matches.
    pub regex: Regex,
}

impl std::str::FromStr for LogPattern {
    type Err = String;

    /// Only `/…/` is a regular expression. As one, `[FATAL]` would match nearly every line.
    fn from_str(source: &str) -> Result<Self, String> {
        let between = |end: &str| source.strip_prefix('/')?.strip_suffix(end);
        if let Some(expression) = ["/i", "/gi"].into_iter().find_map(between) {
            return Err(format!(
                "a regular expression cannot end with flags; write \"/(?i){expression}/\""
            ));
        }
        let expression = between("/");
        match Regex::new(&expression.map_or_else(|| regex::escape(source), str::to_owned)) {
            Ok(regex) if regex.is_match("") => Err(format!("{source:?} matches every line")),
            Ok(regex) => Ok(LogPattern {
                source: source.to_owned(),
                regex,
            }),
            Err(error) => {
                let error = error.to_string();
                Err(format!(
                    "{source:?} is not a valid regular expression: {}",
                    error.rsplit("error: ").next().unwrap_or(&error)
                ))
            }
        }
    }
}
