//! The builder that runs, hunts, shrinks and replays.

mod hunt;
mod outcome;
mod session;

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::time::Duration;

use perjury_engine::{MAX_NODES, cargo_test};
use perjury_nemesis::Nemesis;
use perjury_nemesis::catalogue::SWARM;

use crate::protocol::Protocol;
use crate::regressions::read_case;
use crate::report::{Error, Report, Result};
use session::Session;

const WORKLOADS: [&str; 10] = [
    "register",
    "cas",
    "delete",
    "append",
    "counter",
    "set",
    "txn-append",
    "txn-register",
    "bank",
    "long-fork",
];

/// The failover time that the generated faults and timeouts suit without scaling.
const DEFAULT_FAILOVER: Duration = Duration::from_millis(300);

/// The most values of one varied setting.
const MAX_VALUES: usize = 64;

/// Simulated tests of the protocol `P`.
///
/// A seed determines the clients, the network, the disks and the faults of one run, given the same options and code.
#[must_use]
pub struct Simulation<P> {
    nodes: Option<u16>,
    workloads: Vec<String>,
    nemesis: String,
    settings: BTreeMap<String, String>,
    variations: BTreeMap<String, Vec<String>>,
    duplicates: bool,
    membership: bool,
    liveness: bool,
    failover: Duration,
    clock_drift: f64,
    seed: Option<u64>,
    runs: u64,
    time_limit: Option<Duration>,
    jobs: Option<usize>,
    shrink: bool,
    handler_timeout: Duration,
    check_determinism: bool,
    regressions: Option<PathBuf>,
    store: Option<PathBuf>,
    protocol: PhantomData<fn() -> P>,
}

impl<P: Protocol> Default for Simulation<P> {
    fn default() -> Self {
        Self::new()
    }
}

impl<P: Protocol> Simulation<P> {
    /// A simulation with the default options.
    pub fn new() -> Self {
        Simulation {
            nodes: None,
            workloads: vec!["register".to_owned(), "cas".to_owned()],
            nemesis: SWARM.to_owned(),
            settings: BTreeMap::new(),
            variations: BTreeMap::new(),
            duplicates: true,
            membership: false,
            liveness: true,
            failover: DEFAULT_FAILOVER,
            clock_drift: 0.01,
            seed: None,
            runs: 1_000,
            time_limit: None,
            jobs: None,
            shrink: true,
            handler_timeout: Duration::from_secs(10),
            check_determinism: true,
            regressions: None,
            store: None,
            protocol: PhantomData,
        }
    }

    /// The size of the cluster. By default, each run has three to seven nodes.
    pub fn nodes(mut self, nodes: u16) -> Self {
        self.nodes = Some(nodes);
        self
    }

    /// The workloads that runs choose from, separated by commas. The default is `register,cas`. The others are `delete`, and
    /// with transactions `append`, `counter`, `set`, `txn-append`, `txn-register`, `bank` and `long-fork`.
    pub fn workload(mut self, names: &str) -> Self {
        self.workloads = names.split(',').map(|name| name.trim().to_owned()).collect();
        self
    }

    /// Injects only these faults, as in `partition,kill`, and keeps the network and the disks mild otherwise. By default, each
    /// run has a random subset of all faults, and some are triggered by the protocol's messages and trace events.
    pub fn nemesis(mut self, names: &str) -> Self {
        names.clone_into(&mut self.nemesis);
        self
    }

    /// A value for [`Context::setting`](crate::Context::setting).
    pub fn set(mut self, name: &str, value: impl ToString) -> Self {
        self.variations.remove(name);
        self.settings.insert(name.to_owned(), value.to_string());
        self
    }

    /// Like [`set`](Self::set), but each run takes one of the values. Include tiny and huge ones. A hunt reaches every pair of
    /// values and workloads early.
    pub fn vary(mut self, name: &str, values: impl IntoIterator<Item = impl ToString>) -> Self {
        self.settings.remove(name);
        let values = values
            .into_iter()
            .take(MAX_VALUES + 1)
            .map(|value| value.to_string());
        self.variations.insert(name.to_owned(), values.collect());
        self
    }

    /// Whether the network may deliver a message twice, even seconds later. The default is true.
    pub fn duplicates(mut self, allowed: bool) -> Self {
        self.duplicates = allowed;
        self
    }

    /// Whether an operator removes and adds members, through [`Protocol::on_membership`]. The default is false.
    pub fn membership(mut self, enabled: bool) -> Self {
        self.membership = enabled;
        self
    }

    /// Whether it is a violation if a node neither serves reads nor redirects to one that does, 20 s after all faults are healed.
    /// The default is true. [`failover`](Self::failover) stretches that time.
    pub fn liveness(mut self, checked: bool) -> Self {
        self.liveness = checked;
        self
    }

    /// About how long the protocol takes to replace a leader. Faults, latencies and client timeouts are stretched to match a time
    /// above the default of 300 ms.
    pub fn failover(mut self, time: Duration) -> Self {
        self.failover = time;
        self
    }

    /// The largest drift of a monotonic clock, from 0.0001 to 0.5. The default is 0.01.
    pub fn clock_drift(mut self, fraction: f64) -> Self {
        self.clock_drift = fraction;
        self
    }

    /// The first seed of a hunt. The default is random.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// The maximum number of runs of a hunt. The default is 1,000.
    pub fn runs(mut self, runs: u64) -> Self {
        self.runs = runs;
        self
    }

    /// The real time after which a hunt starts no more runs, and shrinking stops. Without it, shrinking stops after a minute.
    pub fn time_limit(mut self, limit: Duration) -> Self {
        self.time_limit = Some(limit);
        self
    }

    /// The threads of a hunt, by default one per core. The result does not depend on them.
    pub fn jobs(mut self, jobs: usize) -> Self {
        self.jobs = Some(jobs);
        self
    }

    /// Whether a failing run is shrunk before it is reported. The default is true.
    pub fn shrink(mut self, enabled: bool) -> Self {
        self.shrink = enabled;
        self
    }

    /// The real time after which one call of the protocol counts as blocked. The default is 10 s. On Linux, waiting for a
    /// processor does not count.
    pub fn handler_timeout(mut self, timeout: Duration) -> Self {
        self.handler_timeout = timeout;
        self
    }

    /// Whether it is an error if two runs of one seed differ and no violation is found. The default is true.
    pub fn check_determinism(mut self, checked: bool) -> Self {
        self.check_determinism = checked;
        self
    }

    /// The folder in which a hunt saves its failure, and whose cases it replays first. By default, it is
    /// `perjury-regressions/TEST` in the package, and a failure is saved only when [`Report::assert_valid`] panics.
    pub fn regressions(mut self, folder: impl Into<PathBuf>) -> Self {
        self.regressions = Some(folder.into());
        self
    }

    /// The folder that runs are kept in.
    pub fn store(mut self, folder: impl Into<PathBuf>) -> Self {
        self.store = Some(folder.into());
        self
    }

    /// Replays the saved [`regressions`](Self::regressions), and then runs consecutive seeds until one fails. With `PERJURY_SEED`,
    /// it runs only that seed. Progress goes to standard error.
    ///
    /// Without a violation, the verdict is valid only if every workload, varied value and named fault and, if enabled, a membership change
    /// were exercised. Otherwise it is unknown.
    ///
    /// # Errors
    /// If an option is invalid, a handler blocks, a run exceeds its limit on messages or memory, or a file cannot be read or
    /// written. Also if the protocol is not deterministic and no violation is found.
    pub fn hunt(&self) -> Result<Report> {
        if let Some(seed) = cargo_test::seed().map_err(Error::new)? {
            return self.run(seed);
        }
        Session::start(self)?.hunt()
    }

    /// Runs one seed, and stores the run whatever its verdict.
    ///
    /// # Errors
    /// As for [`hunt`](Self::hunt).
    pub fn run(&self, seed: u64) -> Result<Report> {
        let session = Session::start(self)?;
        session.run(
            session.swarm()?.0.draw_setup(seed).map_err(Error::new)?,
            self.shrink,
        )
    }

    /// Repeats the stored run at [`Report::plan_path`] with the current code. Only [`store`](Self::store) and
    /// [`set`](Self::set) apply. A shrunk run has too few operations to be valid, so after a fix its verdict is unknown.
    ///
    /// # Errors
    /// If the file is not a stored run, and as for [`hunt`](Self::hunt).
    pub fn replay(&self, plan: impl AsRef<Path>) -> Result<Report> {
        let mut setup = read_case(plan.as_ref()).map_err(Error::new)?.setup;
        setup.settings.extend(self.settings.clone());
        Ok(Report {
            rerun: cargo_test::test_command(),
            ..Session::start(self)?.run(setup, false)?
        })
    }

    fn validate(&self) -> Result<()> {
        let problem = if let Some(name) = self
            .workloads
            .iter()
            .find(|name| !WORKLOADS.contains(&name.as_str()))
        {
            format!(
                "unknown workload '{name}'; expected one of: {}",
                WORKLOADS.join(", ")
            )
        } else if let Some(nodes) = self.nodes.filter(|nodes| !(1..=MAX_NODES).contains(nodes)) {
            format!("the number of nodes is {nodes}; expected 1 to {MAX_NODES}")
        } else if let Some((name, _)) = self
            .variations
            .iter()
            .find(|(_, values)| !(1..=MAX_VALUES).contains(&values.len()))
        {
            format!("cannot vary the setting '{name}'; expected 1 to {MAX_VALUES} values")
        } else if !(0.0001..=0.5).contains(&self.clock_drift) {
            format!("the clock drift is {}; expected 0.0001 to 0.5", self.clock_drift)
        } else if self.failover > Duration::from_secs(60) {
            format!("the failover time is {:?}; expected at most 60s", self.failover)
        } else if self
            .nemesis
            .parse::<Nemesis>()
            .map_err(Error::new)?
            .has_traitors()
        {
            "Byzantine nodes are available only for the bundled systems".to_owned()
        } else {
            return Ok(());
        };
        Err(Error::new(problem))
    }
}
