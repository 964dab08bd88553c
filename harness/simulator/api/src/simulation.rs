//! The builder that runs, hunts, shrinks and replays.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use perjury_checker::Verdict;
use perjury_engine::{
    Environment, ExecutedTest, Expectation, MAX_NODES, Profile, RunContext, TestSpec, UnsupportedFaults,
    cargo_test, record, repeat,
};
use perjury_nemesis::Nemesis;
use perjury_nemesis::catalogue::SWARM;
use perjury_results::TestRecord;
use perjury_runner::{Options, exit};
use perjury_simulator::counterexample::story_with;
use perjury_simulator::shrink::{Subject, shrink_with};
use perjury_simulator::swarm::CustomSystem;
use perjury_simulator::{
    Campaign, HuntCoverage, Outcome, ReplayCase, RunOptions, Setup, ShrinkBudget, Swarm, TriggerOn,
    determinism, run_as,
};
use perjury_systems::replica::ConfigError;

use crate::protocol::{Adapter, Protocol};
use crate::report::{Error, Report, Result};
use crate::stored;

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

/// A hunt repeats its first runs, and then one in this many, to detect nondeterminism.
const REPEAT_EVERY: u64 = 32;

const MAX_LINES: usize = 40;

/// Simulated tests of the protocol `P`.
///
/// A seed determines the clients, the network, the disks and the faults of one run, given the same options and code.
#[must_use]
pub struct Simulation<P> {
    nodes: Option<u16>,
    workloads: Vec<String>,
    nemesis: String,
    settings: BTreeMap<String, String>,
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
        self.settings.insert(name.to_owned(), value.to_string());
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

    /// The real time after which a hunt starts no more runs.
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

    /// The folder that runs are kept in.
    pub fn store(mut self, folder: impl Into<PathBuf>) -> Self {
        self.store = Some(folder.into());
        self
    }

    /// Runs consecutive seeds until one fails. With `PERJURY_SEED`, it runs only that seed.
    ///
    /// Without a violation, the verdict is valid only if every workload, every named fault and, if enabled, a membership change
    /// were exercised. Otherwise it is unknown.
    ///
    /// # Errors
    /// If an option is invalid, the protocol is not deterministic, or a failing run cannot be stored.
    pub fn hunt(&self) -> Result<Report> {
        if let Some(seed) = cargo_test::seed().map_err(Error::new)? {
            return self.run(seed);
        }
        let first_seed = self.seed.unwrap_or_else(repeat::draw_seed);
        let mut swarm = self.swarm()?;
        let nemesis = self.nemesis.parse().map_err(Error::new)?;
        let coverage = Arc::new(Mutex::new(HuntCoverage::new(
            &self.workloads,
            &nemesis,
            self.membership,
        )));
        if let Some(custom) = &mut swarm.custom {
            let coverage = Arc::clone(&coverage);
            custom.run = Arc::new(move |setup, options| {
                let number = setup.options.seed.wrapping_sub(first_seed);
                let outcome = simulate::<P>(setup, options)?;
                if number < 4 || number.is_multiple_of(REPEAT_EVERY) || !outcome.is_clean() {
                    check_determinism::<P>(setup, &outcome)?;
                }
                let mut coverage = coverage.lock().unwrap_or_else(PoisonError::into_inner);
                coverage.count_run(setup, &outcome);
                Ok(outcome)
            });
        }
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let campaign = Campaign {
            swarm,
            first_seed,
            runs: self.runs,
            jobs: self.jobs.unwrap_or(cores),
            keep_going: false,
            invariants: true,
        };
        let began = Instant::now();
        let stop = || self.time_limit.is_some_and(|limit| began.elapsed() >= limit);
        let tally = perjury_simulator::hunt(&campaign, &stop, &mut |_| {}).map_err(Error::new)?;
        if let Some(found) = tally.found.into_iter().next() {
            return Ok(Report {
                runs: tally.runs,
                ..self.report(found.setup, self.shrink)?
            });
        }
        let doubt = match tally.first_harness_error {
            Some((seed, problem)) => Some(format!("seed {seed} could not be completed: {problem}")),
            None if tally.undecided > 0 => Some(format!(
                "the checker could not decide {} of them",
                tally.undecided
            )),
            None => {
                let gaps = coverage.lock().unwrap_or_else(PoisonError::into_inner).gaps();
                let gaps: Vec<String> = gaps.into_iter().map(|gap| gap.message).collect();
                (!gaps.is_empty()).then(|| gaps.join("; "))
            }
        };
        let clean = format!(
            "no violation in {} runs from seed {first_seed}, with {} operations",
            tally.runs, tally.operations
        );
        Ok(Report {
            verdict: if doubt.is_some() {
                Verdict::Unknown
            } else {
                Verdict::Valid
            },
            summary: doubt.map_or(clean.clone(), |doubt| format!("{clean}, but {doubt}")),
            runs: tally.runs,
            seed: first_seed,
            counterexample: Vec::new(),
            folder: None,
            rerun: format!("{}, with `.seed({first_seed})`", cargo_test::test_command()),
        })
    }

    /// Runs one seed, and stores the run whatever its verdict.
    ///
    /// # Errors
    /// As for [`hunt`](Self::hunt).
    pub fn run(&self, seed: u64) -> Result<Report> {
        self.report(self.swarm()?.draw_setup(seed).map_err(Error::new)?, self.shrink)
    }

    /// Repeats the stored run at [`Report::plan_path`] with the current code. Only [`store`](Self::store) and
    /// [`set`](Self::set) apply. A shrunk run has too few operations to be valid, so after a fix its verdict is unknown.
    ///
    /// # Errors
    /// If the file is not a stored run, and as for [`hunt`](Self::hunt).
    pub fn replay(&self, plan: impl AsRef<Path>) -> Result<Report> {
        let plan = plan.as_ref();
        let unreadable =
            |error: &dyn std::fmt::Display| Error::new(format!("cannot replay {}: {error}", plan.display()));
        let text = std::fs::read_to_string(plan).map_err(|error| unreadable(&error))?;
        let mut case: ReplayCase =
            serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| unreadable(&error))?;
        case.setup.settings.extend(self.settings.clone());
        Ok(Report {
            rerun: cargo_test::test_command(),
            ..self.report(case.setup, false)?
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

    fn swarm(&self) -> Result<Swarm> {
        self.validate()?;
        let options = Options {
            nodes: self.nodes.unwrap_or(5),
            once: true,
            recovery_limit_ms: 20_000,
            ..Options::default()
        };
        // With its module path, the name cannot be that of a bundled system.
        let mut base = Setup::new(std::any::type_name::<P>(), "register", options);
        base.safety_only = !self.liveness;
        base.settings.clone_from(&self.settings);
        let mut swarm = Swarm::new(base);
        swarm.nemesis.clone_from(&self.nemesis);
        swarm.draws.nodes = self.nodes.is_none();
        swarm.draws.triggers = self.nemesis == SWARM;
        swarm.draws.network_profile = self.nemesis == SWARM;
        let mut custom = CustomSystem {
            run: Arc::new(simulate::<P>),
            workloads: self.workloads.clone(),
            actions: Vec::new(),
            membership: self.membership,
            duplicates: self.duplicates,
            drift_limit_ppm: (self.clock_drift * 1e6) as u32,
            slowness: self
                .failover
                .as_millis()
                .div_ceil(DEFAULT_FAILOVER.as_millis())
                .max(1) as u32,
        };
        swarm.custom = Some(custom.clone());
        custom.actions = observe_actions::<P>(&swarm).map_err(Error::new)?;
        swarm.custom = Some(custom);
        Ok(swarm)
    }

    /// Runs a setup, shrinks it if it fails, and stores the result.
    fn report(&self, mut setup: Setup, shrink: bool) -> Result<Report> {
        let seed = setup.options.seed;
        let outcome = simulate::<P>(&setup, &RunOptions::default()).map_err(Error::new)?;
        check_determinism::<P>(&setup, &outcome)
            .map_err(|error| Error::new(format!("seed {seed}: {error}")))?;
        let mut summary = format!("seed {seed} fails");
        if shrink {
            let subject = Subject {
                run: &simulate::<P>,
                invariants: true,
                may_script: !P::FIFO,
            };
            let shrunk = shrink_with(
                subject,
                &setup,
                ShrinkBudget::default(),
                &|| false,
                &mut |_, _| {},
            );
            if let Some(shrunk) = shrunk.map_err(Error::new)? {
                let (from, to) = (shrunk.before, shrunk.size);
                summary += &format!(
                    "; shrunk from {} operations and {} messages to {} and {}",
                    from.operations, from.delivered, to.operations, to.delivered
                );
                setup = shrunk.setup;
            }
        }
        let mut case = stored::new_case(setup, true);
        if !outcome.is_clean() {
            let lines = story_with(&simulate::<P>, &case.setup, true, MAX_LINES).map_err(Error::new)?;
            case.story = lines.iter().map(ToString::to_string).collect();
        }
        let rerun = format!("PERJURY_SEED={seed} {}", cargo_test::test_command());
        let name = record::short_name(&cargo_test::test_name().unwrap_or_else(|| "simulation".to_owned()));
        let record = stored::from_setup(&case.setup, &name, "sim", rerun.clone());
        let options = perjury_engine::RunOptions {
            store: self.store.clone().unwrap_or_else(cargo_test::store),
            check_limit: cargo_test::CHECK_LIMIT,
            events: Default::default(),
        };
        let counterexample = case.story.clone();
        let run = perjury_engine::execute(&mut Repetition::<P>(case, PhantomData), &record, &options)
            .map_err(Error::new)?;
        let verdict = match run.summary.exit_code {
            _ if !outcome.is_clean() => Verdict::Invalid,
            exit::VALID => Verdict::Valid,
            exit::VIOLATION => Verdict::Invalid,
            _ => Verdict::Unknown,
        };
        if outcome.is_clean() {
            summary = perjury_results::console::render_summary(&run.evidence, None, false)
                .trim_end()
                .to_owned();
        }
        Ok(Report {
            verdict,
            summary,
            runs: 1,
            seed,
            counterexample,
            folder: Some(run.folder),
            rerun,
        })
    }
}

fn simulate<P: Protocol>(setup: &Setup, options: &RunOptions) -> std::result::Result<Outcome, ConfigError> {
    run_as::<Adapter<P>>(setup, options)
}

/// The kinds of messages and trace events in a few runs.
fn observe_actions<P: Protocol>(swarm: &Swarm) -> std::result::Result<Vec<TriggerOn>, ConfigError> {
    let options = RunOptions {
        recording: true,
        checker: false,
        ..RunOptions::default()
    };
    let mut actions = BTreeSet::new();
    for seed in 0..4 {
        let outcome = simulate::<P>(&swarm.draw_setup(seed)?, &options)?;
        let messages = outcome
            .recording
            .iter()
            .flat_map(|(recording, _)| &recording.arrivals)
            .map(|(.., name, _)| *name);
        actions.extend(
            messages
                .collect::<BTreeSet<_>>()
                .into_iter()
                .map(|name| TriggerOn::Message(name.to_owned())),
        );
        let steps = outcome
            .marks
            .into_keys()
            .filter(|name| *name != perjury_simulator::run::TWO_LEADERS.name);
        actions.extend(steps.map(|name| TriggerOn::Step(name.to_owned())));
    }
    Ok(actions.into_iter().collect())
}

fn check_determinism<P: Protocol>(setup: &Setup, first: &Outcome) -> std::result::Result<(), ConfigError> {
    let second = simulate::<P>(
        setup,
        &RunOptions {
            checker: false,
            ..RunOptions::default()
        },
    )?;
    if (first.hash, first.events) == (second.hash, second.events) {
        return Ok(());
    }
    // Two more runs may agree by chance.
    let difference = (0..10).find_map(|_| determinism::compare_with(&simulate::<P>, setup).ok()?);
    Err(ConfigError(format!(
        "the protocol is not deterministic: {}\nhint: the usual causes are the iteration order of a HashMap or HashSet, \
         thread_rng, the system clock, and static variables; use BTreeMap, Context::random and Context::now",
        difference.map_or("two runs of one seed differ".to_owned(), |difference| difference
            .to_string())
    )))
}

/// Repeats a run for the engine, which checks and stores it.
struct Repetition<P>(ReplayCase, PhantomData<P>);

impl<P: Protocol> Environment for Repetition<P> {
    fn describe(&self, _: &TestSpec, _: Expectation, _: &mut TestRecord) -> perjury_engine::Result<Profile> {
        Err(perjury_engine::Error::harness(
            "a simulated run is planned by its seed",
        ))
    }

    fn unsupported_faults(&self, _: &TestRecord, _: &Nemesis) -> perjury_engine::Result<UnsupportedFaults> {
        Ok(UnsupportedFaults::new())
    }

    fn validate(&self, _: &TestRecord) -> perjury_engine::Result<()> {
        Ok(())
    }

    fn run(&mut self, _: &TestRecord, context: &mut RunContext<'_>) -> perjury_engine::Result<ExecutedTest> {
        let (mut executed, ..) = stored::simulate(&simulate::<P>, self.0.clone(), context)?;
        // The protocol may have no invariants, so the report must not say that they held.
        executed
            .environment_findings
            .retain(|finding| finding.verdict != Verdict::Valid);
        Ok(executed)
    }
}
