//! Shrinks a failing run to a small one with the same kind of failure.
//!
//! The parameters of the run are reduced first. The run is then converted to a [`Script`](crate::Script), from which
//! each message, timer and request can be removed on its own. Finally, the remaining events are moved closer together
//! in time.

mod coarse;
mod scripted;

use perjury_nemesis::{ClockFault, Fault};
use perjury_systems::registry;
use perjury_systems::replica::ConfigError;

use crate::run::{FailureKind, Outcome, RunFn, RunOptions, run};
use crate::script::ScriptedFaultKind;
use crate::setup::Setup;

/// The budget for shrinking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShrinkBudget {
    /// The maximum total number of simulated events. It applies once before the run is converted to a script, and again
    /// after.
    pub events: u64,
    /// The number of other scheduling seeds with which a rejected change is retried.
    pub noises: u64,
}

impl Default for ShrinkBudget {
    fn default() -> Self {
        ShrinkBudget {
            events: 3_000_000,
            noises: 3,
        }
    }
}

/// The size of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunSize {
    /// Timed faults, triggered faults and operator requests. Healing is not counted.
    pub actions: usize,
    /// Messages that reached a process until the run ended.
    pub delivered: u64,
    /// Operations of clients.
    pub operations: u64,
    /// Nodes.
    pub nodes: u16,
    /// Virtual time until it ended, in nanoseconds.
    pub virtual_ns: u64,
}

impl RunSize {
    /// The size of a run.
    pub fn of(setup: &Setup, outcome: &Outcome) -> Self {
        let written = setup.script.as_ref().map_or(0, |script| {
            let starts = script
                .faults
                .iter()
                .filter(|scripted_fault| scripted_fault.what == ScriptedFaultKind::Start);
            script.requests.len() + script.faults.len() - starts.count()
        });
        RunSize {
            actions: coarse::count_faults(setup) + written,
            delivered: outcome.delivered,
            operations: outcome.summary.operations,
            nodes: setup.options.nodes,
            virtual_ns: outcome.virtual_ns,
        }
    }
}

/// A failing run after shrinking.
#[derive(Debug)]
pub struct ShrunkRun {
    /// The run.
    pub setup: Setup,
    /// The outcome.
    pub outcome: Outcome,
    /// The violated property, which is the same as in the original run.
    pub property: String,
    /// The size of the original run.
    pub before: RunSize,
    /// The size after shrinking.
    pub size: RunSize,
    /// The number of runs that shrinking took.
    pub runs: u64,
    /// The total number of events in those runs.
    pub events: u64,
}

/// Shrinks a failing run. `stop` is polled before each run, and `progress` is called whenever the run gets smaller.
/// Returns `None` if the run does not fail.
///
/// # Errors
/// If the setup cannot be run.
pub fn shrink(
    setup: &Setup,
    invariants: bool,
    effort: ShrinkBudget,
    stop: &dyn Fn() -> bool,
    progress: &mut dyn FnMut(u64, &RunSize),
) -> Result<Option<ShrunkRun>, ConfigError> {
    let subject = Subject {
        run: &run,
        invariants,
        may_script: true,
    };
    shrink_with(subject, setup, effort, stop, progress)
}

/// The system whose run is shrunk.
#[derive(Clone, Copy)]
pub struct Subject<'a> {
    /// Simulates it.
    pub run: &'a RunFn<'a>,
    /// Whether its invariants are checked.
    pub invariants: bool,
    /// Whether it tolerates the loss of any single message, which a script can cause.
    pub may_script: bool,
}

/// Like [`shrink`], for any system.
///
/// # Errors
/// If the setup cannot be run.
pub fn shrink_with(
    subject: Subject<'_>,
    setup: &Setup,
    effort: ShrinkBudget,
    stop: &dyn Fn() -> bool,
    progress: &mut dyn FnMut(u64, &RunSize),
) -> Result<Option<ShrunkRun>, ConfigError> {
    let Subject {
        run,
        invariants,
        may_script,
    } = subject;
    let wanted = RunOptions {
        invariants,
        ..RunOptions::default()
    };
    let outcome = run(setup, &wanted)?;
    let Some(kind) = outcome.failure_kind() else {
        return Ok(None);
    };
    let before = RunSize::of(setup, &outcome);
    let mut shrinker = Shrinker {
        run,
        kind,
        setup: setup.clone(),
        outcome,
        run_options: wanted,
        effort,
        runs: 1,
        events: 0,
        until: effort.events,
        stop,
        progress,
    };
    if shrinker.setup.script.is_none() {
        shrinker.shrink_coarsely();
    }
    shrinker.until = shrinker.events + effort.events;
    if may_script {
        shrinker.shrink_scripted_repeatedly();
    }
    let Shrinker {
        kind,
        setup,
        outcome,
        runs,
        events,
        ..
    } = shrinker;
    Ok(Some(ShrunkRun {
        size: RunSize::of(&setup, &outcome),
        setup,
        outcome,
        property: kind.property,
        before,
        runs,
        events,
    }))
}

struct Shrinker<'a> {
    run: &'a RunFn<'a>,
    kind: FailureKind,
    setup: Setup,
    outcome: Outcome,
    run_options: RunOptions,
    effort: ShrinkBudget,
    runs: u64,
    events: u64,
    /// The value of `events` at which the budget is spent.
    until: u64,
    stop: &'a dyn Fn() -> bool,
    progress: &'a mut dyn FnMut(u64, &RunSize),
}

/// Whether a correct system may fail: it has too many Byzantine nodes, or clocks drift more than its leases allow for.
fn exceeds_tolerance(setup: &Setup) -> bool {
    let Some(system) = registry::find_system(&setup.system) else {
        return false;
    };
    let limit = (system.drift_limit_ppm)(&setup.settings);
    let faults = setup.plan.faults().filter_map(|(_, fault)| match fault {
        Fault::Clock {
            skew: ClockFault::Drift { rate_ppm },
            ..
        } => Some(rate_ppm.unsigned_abs()),
        _ => None,
    });
    let drift = faults.fold(u64::from(setup.network_profile.drift_ppm), u64::max);
    limit.is_some_and(|limit| drift > u64::from(limit))
        || setup.traitors.len() > usize::from((system.max_traitors)(setup.options.nodes))
}

/// The number of other scheduling seeds from which script shrinking is restarted.
const RESTARTS: u64 = 8;

/// A run with at most this many messages needs no restarts.
const FEW_MESSAGES: u64 = 10;

impl Shrinker<'_> {
    /// Shrinks the run as a script, restarts from other scheduling seeds, and keeps the smallest result. Greedy removal
    /// has many local minima.
    fn shrink_scripted_repeatedly(&mut self) {
        let drawn = self.setup.clone();
        self.shrink_scripted();
        if drawn.script.is_some() {
            return;
        }
        let noise = drawn.noise_seed();
        for restart in 1..=RESTARTS {
            let weight = |size: &RunSize| 5 * size.actions as u64 + size.delivered;
            let before = RunSize::of(&self.setup, &self.outcome);
            if self.setup.script.is_none() || before.delivered <= FEW_MESSAGES || self.is_spent() {
                return;
            }
            let noise = Some(noise.wrapping_add(restart << 32));
            let Ok(outcome) = (self.run)(&self.setup, &self.run_options) else {
                return;
            };
            let best = (self.setup.clone(), outcome);
            let taken = self.try_candidate(Setup {
                noise,
                ..drawn.clone()
            });
            if taken {
                self.shrink_scripted();
            }
            if weight(&RunSize::of(&self.setup, &self.outcome)) >= weight(&before)
                || self.setup.script.is_none()
            {
                (self.setup, self.outcome) = best;
            }
        }
    }

    fn is_spent(&self) -> bool {
        self.events >= self.until || (self.stop)()
    }

    /// Accepts the candidate if it has the same kind of failure.
    fn try_candidate(&mut self, candidate: Setup) -> bool {
        if candidate == self.setup || self.is_spent() {
            return false;
        }
        if exceeds_tolerance(&candidate) && !exceeds_tolerance(&self.setup) {
            return false;
        }
        self.runs += 1;
        // Reject invalid candidates, such as one with too few nodes for its plan.
        let Ok(outcome) = (self.run)(&candidate, &self.run_options) else {
            return false;
        };
        // The 100 accounts for setting up and checking the run.
        self.events += outcome.events + 100;
        let breaks = outcome.failure_kind().as_ref() == Some(&self.kind);
        if breaks {
            self.setup = candidate;
            self.outcome = outcome;
            (self.progress)(self.runs, &RunSize::of(&self.setup, &self.outcome));
        }
        breaks
    }

    /// Like `try_candidate`, but retries with other scheduling seeds.
    fn accept(&mut self, candidate: Setup) -> bool {
        self.accept_with(candidate, self.effort.noises)
    }

    fn accept_with(&mut self, candidate: Setup, noises: u64) -> bool {
        let noise = self.setup.noise_seed();
        self.try_candidate(candidate.clone())
            || (candidate != self.setup
                && (1..=noises).any(|extra| {
                    let noise = Some(noise.wrapping_add(extra));
                    self.try_candidate(Setup {
                        noise,
                        ..candidate.clone()
                    })
                }))
    }

    fn try_change(&mut self, how: impl FnOnce(&mut Setup)) -> bool {
        let mut candidate = self.setup.clone();
        how(&mut candidate);
        self.accept(candidate)
    }
}
