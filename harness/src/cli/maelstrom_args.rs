//! The options of Maelstrom's own `test` command. They are translated into Perjury's options and settings, which are what a
//! run stores and what its rerun command prints.

use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use perjury_checker::transactions::IsolationLevel;

use super::parse::seconds_or_duration;

pub(super) const HEADING: &str = "Maelstrom's options";

/// Maelstrom's options that Perjury has no alias for.
#[derive(Clone, Debug, Args)]
pub struct MaelstromArgs {
    /// Executable of a node. With it, `--rate 0` sends no requests, as in Maelstrom.
    #[arg(long, value_name = "FILE", help_heading = HEADING, conflicts_with_all = ["maelstrom", "system", "mutant", "expect"])]
    pub bin: Option<String>,
    /// The same as --system. With --bin, the arguments for the node; put `--` before any that starts with a dash.
    #[arg(value_name = "SYSTEM")]
    pub node_args: Vec<String>,
    /// Number of nodes, named n0, n1, …; overrides --nodes.
    #[arg(long, value_name = "N", help_heading = HEADING, value_parser = clap::value_parser!(u16).range(1..))]
    pub node_count: Option<u16>,
    /// Mean message latency in milliseconds. Applies between nodes, and between nodes and services.
    #[arg(long, value_name = "MILLIS", help_heading = HEADING)]
    pub latency: Option<u32>,
    /// Latency distribution.
    #[arg(long, value_name = "TYPE", help_heading = HEADING, value_parser = ["constant", "uniform", "exponential"])]
    pub latency_dist: Option<String>,
    /// Mean duration of faults and of the gaps between.
    #[arg(long, value_name = "SECONDS", help_heading = HEADING, value_parser = seconds_or_duration, conflicts_with = "interval")]
    pub nemesis_interval: Option<Duration>,
    /// Isolation levels to check, comma-separated.
    #[arg(long, value_name = "MODELS", help_heading = HEADING, value_delimiter = ',', conflicts_with = "isolation")]
    pub consistency_models: Vec<IsolationLevel>,
    /// Fraction of requests that must succeed. Either `total` or a number from 0 to 1. Raises the default request timeout to
    /// 5s.
    #[arg(long, value_name = "FRACTION", help_heading = HEADING, value_parser = availability)]
    pub availability: Option<String>,
    /// Topology suggested by the broadcast workload.
    #[arg(long, value_name = "SHAPE", help_heading = HEADING, value_parser = ["grid", "line", "total", "tree", "tree2", "tree3", "tree4"])]
    pub topology: Option<String>,
    /// Writes to a key before it is replaced. Applies to transactions and kafka.
    #[arg(long, value_name = "N", help_heading = HEADING, value_parser = clap::value_parser!(u32).range(1..))]
    pub max_writes_per_key: Option<u32>,
    /// Print the nodes' standard error.
    #[arg(long, help_heading = HEADING)]
    pub log_stderr: bool,
    /// Print each message when it is sent.
    #[arg(long, help_heading = HEADING)]
    pub log_net_send: bool,
    /// Print each message when it is received.
    #[arg(long, help_heading = HEADING)]
    pub log_net_recv: bool,
}

fn availability(text: &str) -> Result<String, &'static str> {
    let is_fraction = text
        .parse()
        .is_ok_and(|fraction: f64| (0.0..=1.0).contains(&fraction));
    (is_fraction || text == "total")
        .then(|| text.to_owned())
        .ok_or("expected `total` or a number from 0 to 1")
}

/// An option that stands for a setting.
pub struct Translation {
    pub option: &'static str,
    pub setting: &'static str,
    pub value: String,
}

impl MaelstromArgs {
    /// The settings that the given options stand for.
    ///
    /// # Errors
    /// If none of several consistency models implies the others.
    pub fn settings(&self) -> Result<Vec<Translation>, String> {
        let number = |number: Option<u32>| number.map(|number| number.to_string());
        let flag = |given: bool| given.then(|| "true".to_owned());
        let latency = self.latency.or(self.latency_dist.as_ref().map(|_| 0));
        let all = [
            ("--latency-dist", "latency-dist", self.latency_dist.clone()),
            ("--latency", "latency-ms", number(latency)),
            (
                "--consistency-models",
                "isolation",
                self.strongest_model()?.map(|level| level.to_string()),
            ),
            ("--availability", "availability", self.availability.clone()),
            ("--topology", "topology", self.topology.clone()),
            (
                "--max-writes-per-key",
                "max-writes-per-key",
                number(self.max_writes_per_key),
            ),
            ("--log-stderr", "log-stderr", flag(self.log_stderr)),
            ("--log-net-send", "log-net-send", flag(self.log_net_send)),
            ("--log-net-recv", "log-net-recv", flag(self.log_net_recv)),
        ];
        let given = all.into_iter().filter_map(|(option, setting, value)| {
            Some(Translation {
                option,
                setting,
                value: value?,
            })
        });
        Ok(given.collect())
    }

    fn strongest_model(&self) -> Result<Option<IsolationLevel>, String> {
        let models = &self.consistency_models;
        let strongest = models
            .iter()
            .find(|model| models.iter().all(|other| model.implies(*other)));
        if strongest.is_none() && !models.is_empty() {
            return Err("--consistency-models: a test checks one model, and none of these implies the others; run a test for each".to_owned());
        }
        Ok(strongest.copied())
    }
}

/// Why an option that Maelstrom inherits from Jepsen does not exist here.
pub fn explain_unsupported(option: &str) -> Option<&'static str> {
    Some(match option {
        "--node" | "--nodes-file" => "give --node-count 3, or --nodes n1,n2,n3",
        "--username" | "--password" | "--ssh-private-key" | "--strict-host-key-checking" | "--no-ssh" => {
            "nodes run on this machine, and Maelstrom ignores its SSH options too; leave it out"
        }
        "--leave-db-running" => "nodes always stop with the test; their logs are stored with the run",
        "--logging-json" => "--json prints the verdict as JSON",
        _ => return None,
    })
}

/// A value of `--nodes`: a number, or names as Maelstrom takes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodesArg {
    pub count: u16,
    /// If names were given, the number in the first: 0 or 1.
    pub first: Option<u16>,
}

impl From<u16> for NodesArg {
    fn from(count: u16) -> Self {
        NodesArg { count, first: None }
    }
}

impl FromStr for NodesArg {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let names: Vec<&str> = text.split(',').map(str::trim).collect();
        let counts_from = |first: &u16| {
            names
                .iter()
                .zip(u32::from(*first)..)
                .all(|(name, number)| *name == format!("n{number}"))
        };
        let first = [0, 1].into_iter().find(counts_from);
        let count = if first.is_some() {
            names.len().try_into().ok()
        } else {
            text.parse().ok()
        };
        let count = count.filter(|count| (1..=2000).contains(count));
        count
            .map(|count| NodesArg { count, first })
            .ok_or("expected a number from 1 to 2000, or consecutive names from n0 or n1, such as n1,n2,n3")
    }
}
