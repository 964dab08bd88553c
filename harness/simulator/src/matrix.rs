//! The detection matrix: whether each mutant is detected, by which check, and how quickly.
//!
//! Each campaign hunts every mutant twice. The first hunt checks invariants, and a run ends at the first violation. The
//! second is black-box: it continues until the client history of a run proves a violation, and passes over runs in
//! which the cluster only became unavailable. If a mutant survives, the matrix distinguishes three causes:
//!
//! - The mutated rule was never evaluated: a gap in the workload.
//! - It was evaluated, but never differed from the correct rule: a gap in the faults.
//! - It differed, but no check noticed: a gap in the checks, or a harmless mutant.
//!
//! The correct system is hunted in the same way, and must produce no false positive.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use perjury_systems::replica::{ConfigError, MutantInfo};
use serde::{Deserialize, Serialize};

use crate::budgets::{Costs, OVERSPENT};
use crate::directed::{SCHEDULES, Schedule};
use crate::run::{Outcome, RunOptions, ViolationKind, run};
use crate::setup::Setup;
use crate::swarm::Swarm;

/// The parameters of a detection matrix.
#[derive(Clone, Debug, PartialEq)]
pub struct Matrix {
    /// The setup that every run begins with: the system, its limits.
    pub base: Setup,
    /// The mutants to hunt. `None` stands for the correct system.
    pub subjects: Vec<Option<&'static MutantInfo>>,
    /// The number of campaigns per mutant, each with its own seeds.
    pub campaigns: u64,
    /// The seed that all seeds are derived from.
    pub seed: u64,
    /// The maximum number of runs per hunt.
    pub runs: u64,
    /// The time limit of a hunt, by the caller's clock.
    pub budget: Duration,
    /// The number of threads. Each runs whole hunts.
    pub jobs: usize,
    /// Whether most runs use the settings, workload and faults that are known to expose the mutant.
    pub hints: bool,
    /// Whether each campaign has its black-box hunt.
    pub black_box: bool,
}

/// The cost of a hunt so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HuntCost {
    /// Runs.
    pub runs: u64,
    /// Virtual seconds.
    pub virtual_s: f64,
    /// Seconds used by the hunting thread, by the caller's clock.
    pub cpu_s: f64,
}

/// The first run of a hunt with a given kind of violation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FirstFailure {
    /// The violated property.
    pub property: String,
    /// The kind of evidence.
    pub kind: ViolationKind,
    /// The seed of the run.
    pub seed: u64,
    /// The hunt's cost until then, this run included.
    pub spent: HuntCost,
}

/// One hunt.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HuntResult {
    /// The first failure of each kind, in the order found.
    pub sightings: Vec<FirstFailure>,
    /// The total cost.
    pub spent: HuntCost,
    /// The number of runs in which the mutated rule was reached.
    pub reached: u64,
    /// The number of runs in which it changed a decision.
    pub differed: u64,
}

impl HuntResult {
    /// The first failure of this kind.
    pub fn first_failure(&self, kind: ViolationKind) -> Option<&FirstFailure> {
        self.sightings.iter().find(|sighting| sighting.kind == kind)
    }
}

/// One campaign: both hunts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CampaignResult {
    /// The hunt with invariants, which ends at the first failure.
    pub watched: HuntResult,
    /// The black-box hunt, which ends when a client history proves a violation.
    pub unwatched: HuntResult,
}

/// The result of a directed schedule for a mutant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ScheduleResult {
    /// The schedule's name.
    pub schedule: String,
    /// The violated properties with their kind of evidence. Empty if the mutant survived.
    pub broken: Vec<(ViolationKind, String)>,
}

/// One mutant, or the correct system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MatrixRow {
    /// The system.
    pub system: String,
    /// Its name, `raft/double-vote`; none for the correct system.
    pub mutant: Option<String>,
    /// Its id in the catalogue.
    pub id: String,
    /// Whether it is a core mutant, one that any harness should detect.
    pub core: bool,
    /// The campaigns.
    pub attempts: Vec<CampaignResult>,
    /// The directed schedules for this mutant. For the correct system, all schedules.
    pub directed: Vec<ScheduleResult>,
}

impl MatrixRow {
    /// The number of campaigns that detected it by any check.
    pub fn count_found(&self) -> usize {
        let found = |attempt: &&CampaignResult| !attempt.watched.sightings.is_empty();
        self.attempts.iter().filter(found).count()
    }

    /// The number of campaigns that detected it from the client history alone.
    pub fn count_convicted(&self) -> usize {
        let convicted =
            |attempt: &&CampaignResult| attempt.unwatched.first_failure(ViolationKind::History).is_some();
        self.attempts.iter().filter(convicted).count()
    }

    /// Whether a directed schedule detects it with this kind of evidence, or with any kind if `kind` is `None`.
    pub fn is_shown_by_schedule(&self, kind: Option<ViolationKind>) -> bool {
        let shows = |broken: &(ViolationKind, String)| kind.is_none_or(|kind| broken.0 == kind);
        self.directed.iter().any(|played| played.broken.iter().any(shows))
    }

    /// For each property, the number of campaigns in which it was the first one violated, with invariants checked.
    pub fn properties(&self) -> BTreeMap<&str, usize> {
        let mut properties = BTreeMap::new();
        for attempt in &self.attempts {
            if let Some(first) = attempt.watched.sightings.first() {
                *properties.entry(first.property.as_str()).or_default() += 1;
            }
        }
        properties
    }
}

/// One hunt to be carried out.
#[derive(Clone, Copy, Debug)]
struct HuntJob {
    row: usize,
    campaign: u64,
    checks_invariants: bool,
}

/// Hunts each subject. `clock` measures the effort of the calling thread, `each` receives every completed row in order,
/// and `stop` is polled before each run.
///
/// # Errors
/// If a setup cannot be run.
pub fn matrix(
    matrix: &Matrix,
    clock: &(dyn Fn() -> Duration + Sync),
    stop: &(dyn Fn() -> bool + Sync),
    each: &mut dyn FnMut(&MatrixRow),
) -> Result<Vec<MatrixRow>, ConfigError> {
    let mutants = &matrix.subjects;
    let jobs: Vec<HuntJob> = (0..mutants.len())
        .flat_map(|row| (0..matrix.campaigns).map(move |campaign| (row, campaign)))
        .flat_map(|(row, campaign)| {
            [true, false].map(|watched| HuntJob {
                row,
                campaign,
                checks_invariants: watched,
            })
        })
        .collect();
    let per_row = 2 * matrix.campaigns as usize;
    let mut hunts: Vec<Vec<Option<HuntResult>>> = vec![vec![None; per_row]; mutants.len()];
    let mut rows = Vec::new();
    let mut error = None;
    let next = AtomicUsize::new(0);
    let halt = AtomicBool::new(false);
    thread::scope(|scope| {
        let (sender, receiver) = mpsc::channel();
        for _ in 0..matrix.jobs.max(1) {
            let (sender, next, halt) = (sender.clone(), &next, &halt);
            let jobs = &jobs;
            scope.spawn(move || {
                while !halt.load(Ordering::Relaxed) && !stop() {
                    let Some(job) = jobs.get(next.fetch_add(1, Ordering::Relaxed)) else {
                        return;
                    };
                    let hunted = hunt(matrix, mutants[job.row], *job, clock, stop);
                    if sender.send((*job, hunted)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for (job, hunted) in receiver {
            match hunted {
                Ok(hunted) => {
                    let place = 2 * job.campaign as usize + usize::from(!job.checks_invariants);
                    hunts[job.row][place] = Some(hunted);
                }
                Err(problem) => {
                    halt.store(true, Ordering::Relaxed);
                    error.get_or_insert(problem);
                }
            }
            while let Some(row) = complete(&matrix.base.system, &hunts, mutants, rows.len()) {
                let played = play_schedules(matrix, row.mutant.as_deref());
                let row = MatrixRow {
                    directed: played.unwrap_or_else(|problem| {
                        error.get_or_insert(problem);
                        Vec::new()
                    }),
                    ..row
                };
                each(&row);
                rows.push(row);
            }
        }
    });
    error.map_or(Ok(rows), Err)
}

/// The row at this index, if all its hunts have finished.
fn complete(
    system: &str,
    hunts: &[Vec<Option<HuntResult>>],
    mutants: &[Option<&'static MutantInfo>],
    place: usize,
) -> Option<MatrixRow> {
    let hunts: Vec<HuntResult> = hunts.get(place)?.iter().cloned().collect::<Option<_>>()?;
    let mutant = mutants[place];
    Some(MatrixRow {
        system: system.to_owned(),
        mutant: mutant.map(|mutant| mutant.name.to_owned()),
        id: mutant.map_or("", |mutant| mutant.id).to_owned(),
        core: mutant.is_some_and(|mutant| mutant.core),
        attempts: hunts
            .chunks_exact(2)
            .map(|pair| CampaignResult {
                watched: pair[0].clone(),
                unwatched: pair[1].clone(),
            })
            .collect(),
        directed: Vec::new(),
    })
}

/// Plays the schedules that target a mutant, or all schedules for the correct system.
fn play_schedules(matrix: &Matrix, mutant: Option<&str>) -> Result<Vec<ScheduleResult>, ConfigError> {
    let mut directed = Vec::new();
    for (name, text) in SCHEDULES {
        let schedule: Schedule = text
            .parse()
            .map_err(|error| ConfigError(format!("schedule {name}: {error}")))?;
        let about = mutant.is_none_or(|mutant| schedule.convicts.iter().any(|one| one == mutant));
        if matrix.hints && schedule.system == matrix.base.system && about {
            let played = schedule
                .play(mutant)
                .map_err(|error| ConfigError(format!("schedule {name}: {error}")))?;
            let broken = played.violations.iter();
            directed.push(ScheduleResult {
                schedule: name.to_string(),
                broken: broken.map(|one| (one.kind(), one.property())).collect(),
            });
        }
    }
    Ok(directed)
}

fn hunt(
    matrix: &Matrix,
    mutant: Option<&'static MutantInfo>,
    job: HuntJob,
    clock: &(dyn Fn() -> Duration + Sync),
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<HuntResult, ConfigError> {
    if !job.checks_invariants && !matrix.black_box {
        return Ok(HuntResult::default());
    }
    let swarm = match mutant {
        Some(mutant) if matrix.hints => Swarm::for_mutant(matrix.base.clone(), mutant),
        Some(mutant) => Swarm::without_hints(matrix.base.clone(), mutant),
        None => Swarm::new(matrix.base.clone()),
    };
    let wanted = RunOptions {
        invariants: job.checks_invariants,
        ..RunOptions::default()
    };
    // Far apart, so that campaigns share no run.
    let first_seed = matrix.seed.wrapping_add(job.campaign << 32);
    let began = clock();
    let mut hunted = HuntResult::default();
    let mut costs = Costs::new(&swarm);
    for number in 0..matrix.runs {
        let cpu = clock().saturating_sub(began);
        if stop() || cpu >= matrix.budget {
            break;
        }
        let seed = first_seed.wrapping_add(number);
        let setup = swarm
            .draw_setup(seed)
            .map_err(|error| ConfigError(format!("seed {seed}: {error}")))?;
        let outcome = run(&setup, &wanted)?;
        hunted.spent = HuntCost {
            runs: hunted.spent.runs + 1,
            virtual_s: hunted.spent.virtual_s + outcome.virtual_ns as f64 / 1e9,
            cpu_s: clock().saturating_sub(began).as_secs_f64(),
        };
        hunted.reached += u64::from(outcome.mutant.reached > 0);
        hunted.differed += u64::from(outcome.mutant.differed > 0);
        note_violations(&mut hunted, seed, &outcome);
        costs.count_run(
            setup.options.seed,
            outcome.summary.operations,
            &costs.measure(&outcome),
        );
        if job.checks_invariants
            && !costs.overspent.is_empty()
            && hunted.first_failure(ViolationKind::Cost).is_none()
        {
            hunted.sightings.push(FirstFailure {
                property: OVERSPENT.to_owned(),
                kind: ViolationKind::Cost,
                seed,
                spent: hunted.spent,
            });
        }
        let over = match job.checks_invariants {
            true => !hunted.sightings.is_empty(),
            false => hunted.first_failure(ViolationKind::History).is_some(),
        };
        if over {
            break;
        }
    }
    Ok(hunted)
}

/// Records the first violation of each kind.
fn note_violations(hunted: &mut HuntResult, seed: u64, outcome: &Outcome) {
    for violation in &outcome.violations {
        let kind = violation.kind();
        if hunted.first_failure(kind).is_none() {
            hunted.sightings.push(FirstFailure {
                property: violation.property(),
                kind,
                seed,
                spent: hunted.spent,
            });
        }
    }
}
