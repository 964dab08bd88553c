//! The records in a run's folder: `test.json` and `verdict.json`, versioned.

use std::collections::BTreeMap;

use jiff::Timestamp;
use perjury_checker::quorum::{Promise, Visibility};
use perjury_checker::transactions::{IsolationLevel, Order};
use perjury_checker::{Finding, Verdict};
use perjury_nemesis::paced::Wait;
use perjury_nemesis::{Node, Plan};
use perjury_workloads::Coverage;
use serde::{Deserialize, Serialize};

use crate::breach::BreachRecord;
use crate::elections::Election;

/// The newest schema of `test.json` and `verdict.json` that this version reads and writes. A field that is
/// added with a default needs no new number; one whose meaning changes does.
pub const SCHEMA: u32 = 1;

/// Everything that is needed to run a test again.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TestRecord {
    /// The schema of this record: [`SCHEMA`].
    pub schema: u32,
    /// The run's short id; see [`run_id`].
    pub id: String,
    /// The test's name: `raft-cas-partition`.
    pub name: String,
    /// The system under test: `raft`.
    pub system: String,
    /// The clients' workload: `cas`.
    pub workload: String,
    /// The kinds of faults that were asked for: `partition`, `kill`; empty for none.
    pub nemesis: Vec<String>,
    /// Where the nodes run: `process`, `sim`.
    pub environment: String,
    /// How many nodes.
    pub nodes: u16,
    /// How many clients work at once.
    pub concurrency: usize,
    /// Operations a second, all clients together, that the workload aims at; 0 for as many as there can be.
    pub rate: f64,
    /// How many keys are in use at a time; 0 for the workload's own choice.
    pub keys: usize,
    /// The size of the set that values are drawn from; none for values that are unique.
    pub values: Option<u64>,
    /// How many steps a transaction has at most; none for the workload's own choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub txn_length: Option<u32>,
    /// How many of a hundred steps of transactions are reads; none for the workload's own choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<u32>,
    /// How long the main phase lasts, in milliseconds.
    pub time_limit_ms: u64,
    /// How long a client waits for an answer, in milliseconds.
    pub request_timeout_ms: u64,
    /// How long the cluster may take to serve again after everything is healed, in milliseconds.
    pub recovery_limit_ms: u64,
    /// Whether the main phase ends at the first violation that the history proves.
    #[serde(default)]
    pub stop_on_violation: bool,
    /// The seed that everything is derived from.
    pub seed: u64,
    /// The planted bug: `raft/read-local-at-leader`.
    pub mutant: Option<String>,
    /// The system's settings that were given.
    pub settings: BTreeMap<String, String>,
    /// What registers are judged by, where it was asked for and is not what the system promises.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<Promise>,
    /// The isolation level that `--isolation` or `--expect` asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<String>,
    /// How a system is started and asked that does not come with the program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<DescriptionRecord>,
    /// Whether the system is a program that speaks Maelstrom's protocol.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub maelstrom: bool,
    /// The plan of faults.
    pub plan: Plan,
    /// Where the plan waits for the system. After the run, `plan` and `time_limit_ms` have the real times instead.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits: Vec<Wait>,
    /// How the control node was overloaded at the end of the run, if it was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overload: Option<String>,
    /// The nodes that lie, and how: `alter`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub traitors: BTreeMap<Node, String>,
    /// The version of perjury that ran it.
    pub version: String,
    /// Where it ran.
    pub machine: MachineRecord,
    /// When it began.
    pub started_at: Timestamp,
    /// The command that runs it again, as a line for a shell.
    pub command: String,
}

/// The description of a system that does not come with the program, as it was when the test ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescriptionRecord {
    /// Its file, as it was named.
    pub file: String,
    /// Where relative paths in it begin.
    pub folder: String,
    /// Its text.
    pub text: String,
    /// The promise that the file states, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<Promise>,
    /// The isolation level that the file states, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<String>,
    /// What was asked for to link its nodes: `namespaces`, `proxies`, `loopback`; none for what suits the faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
    /// Whether a Rust test supplied the client or the workload, so that only that test can repeat the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub embedded: bool,
}

impl TestRecord {
    /// The environment of a history that another tool recorded.
    pub const RECORDED: &str = "recorded";

    /// Whether another tool recorded the history, so that nothing is known of the system or the test.
    pub fn is_recorded(&self) -> bool {
        self.environment == Self::RECORDED
    }

    /// The isolation level that was asked for or that the system file states, if any.
    pub fn isolation_level(&self) -> Option<IsolationLevel> {
        let stated = self.description.as_ref().filter(|_| self.expected.is_none());
        self.isolation
            .as_ref()
            .or(stated.and_then(|file| file.isolation.as_ref()))?
            .parse()
            .ok()
    }

    /// What an external system's operations on single keys are checked against.
    pub fn external_promise(&self) -> Option<Promise> {
        let stated = self.description.as_ref()?.promise;
        Some(
            self.expected
                .or(stated)
                .unwrap_or_else(|| implied_promise(self.isolation_level())),
        )
    }

    /// The SQL isolation level that transactions asked for: the setting `isolation`, or else the level in the description's SQL.
    pub(crate) fn sql_isolation(&self) -> Option<String> {
        const LEVELS: [&str; 4] = [
            "READ UNCOMMITTED",
            "READ COMMITTED",
            "REPEATABLE READ",
            "SERIALIZABLE",
        ];
        let text = self
            .description
            .as_ref()
            .filter(|_| self.judges_isolation() && self.isolation_level().is_none())?
            .text
            .to_uppercase();
        if let Some(level) = self.settings.get("isolation") {
            return Some(level.to_uppercase());
        }
        let statement = text.split_once("ISOLATION LEVEL")?.1.lines().next()?;
        LEVELS
            .into_iter()
            .find(|level| statement.contains(level))
            .map(str::to_owned)
    }

    fn judges_isolation(&self) -> bool {
        self.workload.starts_with("txn-") || self.workload == "long-fork"
    }

    /// The claim that a violation refutes, and who made it; none if it is what a bundled system promises.
    pub fn claim(&self) -> Option<String> {
        if self.workload == "bank" {
            return self
                .description
                .as_ref()
                .map(|_| "no money is lost or made, which is expected of every system".to_owned());
        }
        if let Some(level) = self.isolation_level().filter(|_| self.judges_isolation()) {
            return Some(match (&self.isolation, &self.description) {
                (None, Some(description)) => format!(
                    "transactions satisfy {level}, which {} promises",
                    description.file
                ),
                _ => format!("transactions satisfy {level}, which the command line asked for"),
            });
        }
        if self.judges_isolation() {
            return self.description.as_ref().map(|_| match self.sql_isolation() {
                Some(level) => format!("transactions at {level} are strictly serializable"),
                None => "transactions are strictly serializable, the default of `promises` and --isolation"
                    .to_owned(),
            });
        }
        let (promise, who) = match (self.expected, &self.description) {
            (Some(promise), _) => (promise, "--expect asked for".to_owned()),
            (None, Some(file)) if file.promise.is_some() || file.isolation.is_some() => {
                (self.external_promise()?, format!("{} promises", file.file))
            }
            (None, Some(file)) => (
                Promise::Linearizable,
                format!(
                    "is expected of {}, as its file promises nothing else",
                    file.name()
                ),
            ),
            (None, None) => return None,
        };
        let what = match (&*self.workload, promise) {
            ("set" | "counter", Promise::Linearizable | Promise::Regular) => {
                "reads see every acknowledged write"
            }
            ("set" | "counter", _) => "every replica receives every acknowledged write",
            ("append", _) => "lists are linearizable",
            (_, Promise::Linearizable) => "registers are linearizable",
            (_, Promise::Sequential) => "registers are sequentially consistent",
            (_, Promise::Regular) => "registers are regular",
            (_, Promise::Eventual) => "only what was written is read",
        };
        Some(format!("{what}, which {who}"))
    }
}

/// The guarantee for single keys of a system that states only this isolation level. A level that does not respect real
/// time allows stale reads.
pub fn implied_promise(isolation: Option<IsolationLevel>) -> Promise {
    match isolation {
        Some(level) if level.order() != Order::Realtime => Promise::Eventual,
        _ => Promise::Linearizable,
    }
}

impl DescriptionRecord {
    /// The system's name: its file, without folder and ending.
    pub fn name(&self) -> &str {
        let file = self.file.rsplit('/').next().unwrap_or(&self.file);
        file.strip_suffix(".toml").unwrap_or(file)
    }
}

/// The machine that a test ran on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineRecord {
    /// The operating system: `linux`.
    pub os: String,
    /// The kernel's release, where it tells.
    pub kernel: Option<String>,
    /// The processor's architecture: `x86_64`.
    pub arch: String,
    /// Processors that the control node may use.
    pub cores: usize,
    /// Main memory in bytes, where the system tells.
    pub memory_bytes: Option<u64>,
}

impl MachineRecord {
    /// This machine.
    pub fn here() -> Self {
        let text = |path: &str| std::fs::read_to_string(path).ok();
        let memory = || {
            let line = text("/proc/meminfo")?
                .lines()
                .find(|line| line.starts_with("MemTotal:"))?
                .to_owned();
            line.split_whitespace()
                .nth(1)?
                .parse::<u64>()
                .ok()?
                .checked_mul(1024)
        };
        MachineRecord {
            os: std::env::consts::OS.to_owned(),
            kernel: text("/proc/sys/kernel/osrelease").map(|release| release.trim().to_owned()),
            arch: std::env::consts::ARCH.to_owned(),
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory_bytes: memory(),
        }
    }
}

/// The short id of a run: six letters and digits that a person can read aloud (Crockford's base 32), from the
/// seed and the time it started at.
pub fn run_id(seed: u64, started_at: Timestamp) -> String {
    const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
    // SplitMix64's finalizer: every bit of the seed and the time reaches every letter.
    let mut mixed = seed ^ (started_at.as_nanosecond() as u64).rotate_left(32);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^= mixed >> 31;
    (0..6)
        .map(|letter| char::from(ALPHABET[(mixed >> (letter * 5)) as usize & 31]))
        .collect()
}

/// How a run ended, in one word. Harness, coverage and history are told apart in [`VerdictRecord`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunOutcome {
    /// Every property holds, and enough was covered for that to mean something.
    Valid,
    /// A violation is proven.
    Invalid,
    /// Not decided, or too little was covered.
    Unknown,
    /// The harness, or the cluster's set-up, failed.
    HarnessFailed,
    /// Interrupted before anything was proven.
    Interrupted,
}

impl RunOutcome {
    /// The word in files and on the terminal.
    pub fn word(self) -> &'static str {
        match self {
            RunOutcome::Valid => "valid",
            RunOutcome::Invalid => "invalid",
            RunOutcome::Unknown => "unknown",
            RunOutcome::HarnessFailed => "harness failed",
            RunOutcome::Interrupted => "interrupted",
        }
    }
}

/// The verdict of a run: `verdict.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerdictRecord {
    /// The schema of this record: [`SCHEMA`].
    pub schema: u32,
    /// The run's id.
    pub id: String,
    /// How it ended.
    pub outcome: RunOutcome,
    /// The exit code that it ended with.
    pub exit_code: u8,
    /// Every property, judged.
    pub findings: Vec<Finding>,
    /// The coverage, and its gaps.
    pub coverage: Coverage,
    /// How long the run took until the cluster was stopped, in nanoseconds.
    pub ran_ns: u64,
    /// How long the checkers took, in nanoseconds.
    pub checked_ns: u64,
    /// How the cluster came back after everything was healed; none if it never came to that.
    pub recovery: Option<RecoveryRecord>,
    /// The system's failures besides lying: nodes that died by themselves.
    pub system_failures: Vec<SystemFailure>,
    /// Failures of the harness itself.
    pub troubles: Vec<String>,
    /// The planted bug at work, if there was one.
    pub mutant: Option<MutantSeen>,
    /// Of a simulated store of quorums: how soon after a write reads should see it, as WARS predicts it from the delays of
    /// the network, for a write that no other overlaps and without faults.
    #[serde(default)]
    pub predicted_visibility: Vec<Visibility>,
    /// The time and the steps of a violation that was seen inside the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breach: Option<BreachRecord>,
    /// When nodes took up their terms, by their own traces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elections: Vec<Election>,
}

impl VerdictRecord {
    /// Whether only a history was checked: nothing ran, so nothing is known of coverage, system and harness.
    pub(crate) fn is_check_only(&self) -> bool {
        self.ran_ns == 0
            && !self.findings.is_empty()
            && self.coverage == Coverage::default()
            && self.troubles.is_empty()
            && self.system_failures.is_empty()
    }

    /// The merged verdict of all properties: `unknown` if none was judged.
    pub fn verdict(&self) -> Verdict {
        self.findings
            .iter()
            .map(|finding| finding.verdict)
            .max()
            .unwrap_or(Verdict::Unknown)
    }

    /// The first finding that proves a violation.
    pub fn violation(&self) -> Option<&Finding> {
        self.findings
            .iter()
            .find(|finding| finding.verdict == Verdict::Invalid)
    }
}

/// How the cluster came back after everything was healed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryRecord {
    /// How long it may take, in nanoseconds.
    pub limit_ns: u64,
    /// Each node with the time after which it served again, in nanoseconds; none for one that did not.
    pub nodes: BTreeMap<Node, Option<u64>>,
}

impl RecoveryRecord {
    /// Whether every node served again within the limit.
    pub fn complete(&self) -> bool {
        self.nodes
            .values()
            .all(|after| after.is_some_and(|after| after <= self.limit_ns))
    }

    /// The time after which the last node served again, in nanoseconds; none if one never did.
    pub fn slowest_ns(&self) -> Option<u64> {
        self.nodes
            .values()
            .copied()
            .collect::<Option<Vec<_>>>()?
            .into_iter()
            .max()
    }
}

/// A node that died by itself, or anything else that the system under test must not do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SystemFailure {
    /// When, in nanoseconds since the start.
    pub at: u64,
    /// The node; none for the cluster as a whole.
    pub node: Option<Node>,
    /// What happened, with the last lines that the node wrote.
    pub reason: String,
}

/// How often a planted bug was asked, and how often it decided otherwise than the correct rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MutantSeen {
    /// The rule was asked.
    pub reached: u64,
    /// The mistake changed the decision.
    pub differed: u64,
}
