//! The builder of a test.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use perjury_checker::words::sanitize_lines;
use perjury_engine::cargo_test;
use perjury_engine::repeat::shell_quote;
use perjury_engine::{
    Environment, Event, Events, Rerun, RunOptions, SavedImage, StoredRun, Target, TestSpec,
};
use perjury_external::driver::EmbeddedDriver;
use perjury_external::{ExternalSystem, credentials};
use perjury_maelstrom::MaelstromNodes;
use perjury_results::RunStore;
use perjury_runner::exit;

use super::client::Client;
use super::client_threads::ClientThreads;
use super::error::{Error, Result};
use super::report::Report;
use super::workload::{SharedWorkload, Workload};

/// A test of your own cluster. The options and their defaults are those of `perjury test`; [`Test::run`] validates them.
///
/// ```no_run
/// use std::time::Duration;
///
/// # fn main() -> perjury::Result<()> {
/// let report = perjury::Test::from_file("tests/mykv.toml")?
///     .workload("set")
///     .nemesis("kill")
///     .time_limit(Duration::from_secs(10))
///     .run()?;
/// println!("{}", report.html_path().display());
/// report.assert_valid();
/// # Ok(())
/// # }
/// ```
#[must_use = "a test does nothing until it is run"]
pub struct Test {
    pub(super) spec: TestSpec,
    seed: Option<u64>,
    expect: Option<String>,
    store: Option<PathBuf>,
    check_limit: Duration,
    pub(super) client: Option<Arc<dyn EmbeddedDriver>>,
    workload: Option<SharedWorkload>,
    pub(super) chosen: Chosen,
}

/// Which options the user has set, of those that have a default in the spec. A hunt varies the others.
#[derive(Clone, Copy, Default)]
pub(super) struct Chosen {
    pub nemesis: bool,
    pub rate: bool,
    pub concurrency: bool,
    pub request_timeout: bool,
}

/// A test whose options are valid and complete.
pub(super) struct Setup {
    pub spec: TestSpec,
    pub store: PathBuf,
    pub check_limit: Duration,
    pub client: Option<Arc<dyn EmbeddedDriver>>,
    pub workload: Option<SharedWorkload>,
}

impl Setup {
    /// Runs a test, unless `PERJURY_IMAGE` asks for a restart on the image of a stored run.
    pub fn run(&self, spec: &TestSpec, options: &RunOptions) -> perjury_engine::Result<StoredRun> {
        let Some(run) = cargo_test::image() else {
            return perjury_engine::run(&mut *self.environment(), spec, options);
        };
        if self.workload.is_some() {
            return Err(perjury_engine::Error::usage(
                "PERJURY_IMAGE does not work with a custom workload, whose state is not saved; unset it to search again",
            ));
        }
        let folder = RunStore::at(&self.store).find(&run)?;
        let image = SavedImage::of(&folder)?.ok_or_else(|| {
            perjury_engine::Error::Usage(format!("run {run} is not a restart on a crash state"))
        })?;
        let mut record = folder.read_test()?;
        credentials::restore(&mut record, &self.spec.settings)?;
        // A setting may be the path of a program that was built again.
        record.settings.extend(self.spec.settings.iter().cloned());
        perjury_engine::record::renew(&mut record);
        perjury_engine::replay_image(&mut *self.environment(), &record, image, options)
    }

    pub fn environment(&self) -> Box<dyn Environment> {
        match self.spec.target {
            Target::Maelstrom { .. } => Box::new(MaelstromNodes),
            _ => Box::new(ExternalSystem::new(
                self.client.clone(),
                self.workload.clone().map(SharedWorkload::into_builder),
            )),
        }
    }
}

impl Test {
    /// A test of the system in a system file. `cargo test` runs in the package's folder, where a relative path begins.
    ///
    /// # Errors
    /// If there is no such file.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Self> {
        // Without a folder, it could be taken for the name of a system that ships with Perjury.
        let path = path.as_ref();
        let system = existing(&match path.extension() {
            Some(_) => path.to_owned(),
            None => Path::new(".").join(path),
        })?;
        Ok(Self::new(Target::External {
            system,
            network: None,
        }))
    }

    /// A test of a program that speaks Maelstrom's protocol, with one of Maelstrom's workloads.
    ///
    /// # Errors
    /// If there is no such file.
    pub fn maelstrom(program: impl AsRef<Path>) -> Result<Self> {
        let program = shell_quote(&existing(program.as_ref())?);
        Ok(Self::new(Target::Maelstrom { program }))
    }

    fn new(target: Target) -> Self {
        Test {
            spec: TestSpec::new(target, 0),
            seed: None,
            expect: None,
            store: None,
            check_limit: cargo_test::CHECK_LIMIT,
            client: None,
            workload: None,
            chosen: Chosen::default(),
        }
    }

    /// Gives `{{ name }}` in the system file a value.
    pub fn set(mut self, name: impl Into<String>, value: impl fmt::Display) -> Self {
        self.spec.settings.push((name.into(), value.to_string()));
        self
    }

    /// The faults to inject, comma-separated: `partition`, `kill`, `pause`, `clock`, `packets`, `disk`. Default: none.
    pub fn nemesis(mut self, faults: impl Into<String>) -> Self {
        (self.spec.nemesis, self.chosen.nemesis) = (faults.into(), true);
        self
    }

    /// A named workload, such as `register`, `cas`, `set` or `txn-append`. Default: the strictest one that the system file has
    /// the operations for, and `register` with a [`Client`].
    pub fn workload(mut self, name: impl Into<String>) -> Self {
        (self.spec.workload, self.workload) = (Some(name.into()), None);
        self
    }

    /// Your own workload, instead of a named one.
    pub fn custom_workload(mut self, workload: impl Workload) -> Self {
        (self.spec.workload, self.workload) = (None, Some(SharedWorkload::new(workload)));
        self
    }

    /// Sends operations through your own client, instead of `[client]` in the system file.
    ///
    /// Links between local nodes then go through TCP proxies, which cut and delay but cannot lose or reorder packets.
    pub fn client(mut self, client: impl Client) -> Self {
        self.client = Some(Arc::new(ClientThreads::new(client)));
        self
    }

    /// The guarantee to check instead of the one in the system file: `linearizable`, `sequential`, `regular`, `eventual`, or an
    /// isolation level such as `snapshot-isolation`.
    pub fn expect(mut self, guarantee: impl Into<String>) -> Self {
        self.expect = Some(guarantee.into());
        self
    }

    /// The number of nodes. Default: as the system file says, or 3; 5 for Maelstrom nodes.
    pub fn nodes(mut self, nodes: u16) -> Self {
        self.spec.nodes = Some(nodes);
        self
    }

    /// The number of concurrent clients. Default: 10, or fewer if the system cannot serve them.
    pub fn concurrency(mut self, clients: u32) -> Self {
        (self.spec.concurrency, self.chosen.concurrency) = (clients.into(), true);
        self
    }

    /// Operations per second, of all clients together; 0 for no limit. Default: 200, or less if the system cannot serve that.
    pub fn rate(mut self, per_second: f64) -> Self {
        (self.spec.rate, self.chosen.rate) = (per_second, true);
        self
    }

    /// Whether some writes go to keys that are written only once, which reveals lost writes. Default: on for the workloads
    /// `register` and `cas`, if the store accepts arbitrary keys.
    pub fn fresh_keys(mut self, is_on: bool) -> Self {
        (self.spec.load.fresh_keys, self.spec.load.requires_fresh_keys) = (Some(is_on), is_on);
        self
    }

    /// How long clients run while faults are injected. Default: 30 s, or with faults as long as several failovers take.
    pub fn time_limit(mut self, limit: Duration) -> Self {
        self.spec.time_limit = Some(limit);
        self
    }

    /// Records a short run, and then restarts the system for up to `limit` on the disks that crashes would have left.
    ///
    /// The data then goes back in time, so a [`Client`] has to keep revisions and session tokens in its connections.
    pub fn crash_states(mut self, limit: Duration) -> Self {
        self.spec.crash_states = Some(limit);
        self
    }

    /// The mean time from one fault to the next. By default, some faults last until the cluster has failed over.
    pub fn interval(mut self, interval: Duration) -> Self {
        self.spec.interval = Some(interval);
        self
    }

    /// How long a client waits before the outcome of its request is unknown. Default: 1 s.
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.spec.request_timeout = timeout;
        self.chosen.request_timeout = true;
        self
    }

    /// How long the healed cluster may take to serve requests again. Default: 20 s, or longer if a failover needs it.
    pub fn recovery_limit(mut self, limit: Duration) -> Self {
        self.spec.recovery_limit = Some(limit);
        self
    }

    /// How long the checker may take before the verdict is unknown. Default: 60 s.
    pub fn check_limit(mut self, limit: Duration) -> Self {
        self.check_limit = limit;
        self
    }

    /// The seed of the faults and operations. Default: `PERJURY_SEED`, or a random one.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// The folder that runs are kept in. Default: `PERJURY_STORE`, or `perjury` in Cargo's target directory.
    pub fn store(mut self, folder: impl Into<PathBuf>) -> Self {
        self.store = Some(folder.into());
        self
    }

    /// Starts the cluster, runs the test, stops the cluster and checks the history. It blocks the calling thread.
    ///
    /// The seed and the command that repeats the test go to standard error, which the test runner shows after a failure.
    ///
    /// # Errors
    /// If the test is invalid or the harness fails. A violation is not an error.
    pub fn run(self) -> Result<Report> {
        let (chosen, mut setup) = (self.chosen, self.into_setup()?);
        setup.spec.default_load = perjury_runner::DefaultLoad {
            concurrency: !chosen.concurrency,
            rate: !chosen.rate,
        };
        let options = RunOptions {
            store: setup.store.clone(),
            check_limit: setup.check_limit,
            writes_reports: true,
            events: Events::new(print_event),
        };
        let run = setup.run(&setup.spec, &options).map_err(Error::of_engine)?;
        let report = Report::new(run.folder, run.evidence, run.summary.exit_code);
        match report.exit_code {
            exit::HARNESS => Err(Error::harness(report)),
            _ => Ok(report),
        }
    }

    pub(super) fn into_setup(self) -> Result<Setup> {
        let mut spec = self.spec;
        spec.seed = match self.seed {
            Some(seed) => seed,
            None => cargo_test::seed()
                .map_err(Error::of_engine)?
                .unwrap_or_else(perjury_engine::repeat::draw_seed),
        };
        if !matches!(spec.target, Target::Maelstrom { .. }) {
            spec.keep_data_mb = cargo_test::keep_data_mb().map_err(Error::of_engine)?;
        }
        spec.expect = self
            .expect
            .map(|name| name.parse())
            .transpose()
            .map_err(|problem: String| Error::usage(problem))?;
        spec.expected_by = spec.expect.map(|_| "Test::expect".to_owned());
        spec.rerun = rerun(spec.seed, &cargo_test::test_command());
        if spec.nodes == Some(0) {
            return Err(Error::usage("a cluster needs at least one node"));
        }
        if spec.load.pipeline > Some(0) && self.client.as_ref().is_some_and(|client| !client.can_pipeline()) {
            return Err(Error::usage(
                "`pipeline` needs `multiplexed_client` instead of `client`",
            ));
        }
        if matches!(spec.target, Target::Maelstrom { .. }) && spec.load.enabled().next().is_some() {
            return Err(Error::usage(
                "load options are for system files, not for Maelstrom nodes",
            ));
        }
        if self.workload.is_some() && spec.expect.is_some() {
            return Err(Error::usage(
                "`expect` does not apply to a custom workload, whose `check` decides what is checked",
            ));
        }
        if matches!(spec.target, Target::Maelstrom { .. })
            && (self.client.is_some() || self.workload.is_some())
        {
            return Err(Error::usage(
                "a Maelstrom node takes neither a client nor a custom workload",
            ));
        }
        Ok(Setup {
            spec,
            store: self.store.unwrap_or_else(cargo_test::store),
            check_limit: self.check_limit,
            client: self.client,
            workload: self.workload,
        })
    }
}

impl fmt::Debug for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Settings may hold credentials.
        f.debug_struct("Test")
            .field("system", &self.spec.target.name())
            .finish_non_exhaustive()
    }
}

fn existing(path: &Path) -> Result<String> {
    let problem = |problem: &dyn fmt::Display| Error::usage(format!("{}: {problem}", path.display()));
    std::fs::metadata(path).map_err(|error| problem(&error))?;
    path.to_str()
        .map(str::to_owned)
        .ok_or_else(|| problem(&"the path is not valid UTF-8"))
}

pub(super) fn rerun(seed: u64, test_command: &str) -> Rerun {
    Rerun::Program(format!("PERJURY_SEED={seed} {test_command}"))
}

pub(super) fn print_event(event: Event<'_>) {
    match event {
        Event::Started(record, _) => print_line(&format!(
            "run {}, seed {}; repeat it with: {}",
            record.id, record.seed, record.command
        )),
        Event::Note(line) => print_line(line),
        _ => {}
    }
}

#[allow(
    clippy::print_stderr,
    reason = "the test harness captures only what the macros print"
)]
pub(super) fn print_line(line: &str) {
    eprintln!("{}", sanitize_lines(line));
}
