//! The failpoints that a cluster's programs have passed, and the choice among them.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use perjury_inject::host::failpoints::{Class, Operation, Origin, Point, Trigger};
use perjury_inject::host::supervisor::Report;
use perjury_nemesis::ExternalFault;
use perjury_nemesis::faults::failpoint::{During, Effect, Failpoint, UNREADABLE};
use perjury_relay::Access;
use perjury_results::failpoints::HitsByKind;
use perjury_runtime::Instant;
use perjury_runtime::mpsc::{self, Receiver, Sender};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use regex::RegexSet;

/// How long a custom fault waits before its commands, so that a failpoint that is planned inside it can be armed.
const ARMING_TIME: Duration = Duration::from_millis(40);

/// Shared by procedures and by the threads that read the supervisors' reports, so that neither waits for the event loop.
#[derive(Clone, Debug, Default)]
pub(super) struct Failpoints(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    points: BTreeMap<String, Known>,
    programs: HashMap<usize, Stage>,
    /// By trigger, the procedure that waits for it.
    waiting: HashMap<u64, Sender<String>>,
    last_trigger: u64,
    /// The faults of earlier runs.
    earlier: HitsByKind,
    /// When the latest custom fault began.
    action_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    FirstStart,
    Restart,
    Surveyed,
}

#[derive(Debug)]
struct Known {
    class: Class,
    /// When each program last reported it.
    passed_at: BTreeMap<usize, Instant>,
    in_restart: bool,
    in_service: bool,
    /// Whether the latest survey missed it.
    is_rare: bool,
    /// How often it was chosen, whether or not it was then reached.
    attempts: BTreeMap<(Effect, During), i32>,
    hits: u64,
}

impl Known {
    fn was_passed(&self, programs: &[usize], since: Instant) -> bool {
        programs
            .iter()
            .any(|program| self.passed_at.get(program) >= Some(&since))
    }
}

/// The points that a fault can choose from.
#[derive(Debug, Default)]
pub(super) struct Candidates {
    /// The node passed them during the survey.
    pub frequent: Vec<Candidate>,
    /// Running nodes passed them at other times, such as in an election or a snapshot, and no fault has hit them.
    pub rare: Vec<Candidate>,
}

#[derive(Debug)]
pub(super) struct Candidate {
    name: String,
    weight: f64,
}

/// Removes and returns up to `count` candidates, chosen by weight.
pub(super) fn take(candidates: &mut Vec<Candidate>, count: usize, rng: &mut ChaCha8Rng) -> Vec<String> {
    let mut next = || {
        let total: f64 = candidates.iter().map(|candidate| candidate.weight).sum();
        let mut ticket = total * rng.random::<f64>();
        let index = candidates.iter().position(|candidate| {
            ticket -= candidate.weight;
            ticket <= 0.0
        });
        Some(candidates.swap_remove(index?).name)
    };
    (0..count).map_while(|_| next()).collect()
}

/// A class's share of the choices, however many points it has. A rename is how most systems publish a new state.
fn share(class: Class) -> f64 {
    match class {
        Class::Function(Origin::Own) | Class::After(Operation::Rename) => 20.0,
        Class::Function(Origin::Component) | Class::Before(Operation::Rename) => 4.0,
        Class::Function(Origin::Library) => 1.0,
        Class::Before(_) | Class::After(_) => 2.0,
        // The hardest case for a caller is a commit that it does not learn of.
        Class::Request {
            access: Access::Commit,
            is_after: true,
            ..
        } => 20.0,
        Class::Request {
            access: Access::Commit,
            ..
        } => 8.0,
        Class::Request {
            access: Access::Write,
            ..
        } => 4.0,
        Class::Request { .. } => 2.0,
        Class::Unreadable => 0.0,
    }
}

fn weigh(points: Vec<(&String, &Known)>, fault: Failpoint, earlier: &HitsByKind) -> Vec<Candidate> {
    let earlier = earlier.get(ExternalFault::Failpoint(fault).kind());
    // Requests have few points, and their bugs also need the right timing, so repeats are worth more.
    let decay = if fault.effect.is_at_request() { 1 } else { 5 };
    let mut sizes = BTreeMap::<Class, f64>::new();
    for (_, known) in &points {
        *sizes.entry(known.class).or_default() += 1.0;
    }
    let candidate = |(name, known): (&String, &Known)| {
        let attempts = known.attempts.get(&(fault.effect, fault.during)).unwrap_or(&0);
        let hits = earlier
            .and_then(|hits| hits.get(name))
            .map_or(0.0, |hits| *hits as f64);
        Candidate {
            name: name.clone(),
            weight: share(known.class) / sizes[&known.class] / (f64::from(1 + attempts) + hits).powi(decay),
        }
    };
    points.into_iter().map(candidate).collect()
}

impl State {
    fn note_passed(&mut self, program: usize, Point { name, class }: Point) -> &mut Known {
        let known = self.points.entry(name).or_insert_with(|| Known {
            class,
            passed_at: BTreeMap::new(),
            in_restart: false,
            in_service: false,
            is_rare: false,
            attempts: BTreeMap::new(),
            hits: 0,
        });
        known.passed_at.insert(program, Instant::now());
        known.in_restart |= self.programs.get(&program) == Some(&Stage::Restart);
        known.in_service |= self.programs.get(&program) == Some(&Stage::Surveyed);
        known
    }

    fn eligible(&self, fault: Failpoint, patterns: &RegexSet) -> impl Iterator<Item = (&String, &Known)> {
        let all = self.points.iter();
        all.filter(move |(name, known)| {
            let lacks_error = fault.effect == Effect::RequestError
                && matches!(known.class, Class::Request { can_fail: false, .. });
            !lacks_error && fault.applies_to(name) && (patterns.is_empty() || patterns.is_match(name))
        })
    }
}

impl Failpoints {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn note_earlier(&self, hits: HitsByKind) {
        self.state().earlier = hits;
    }

    pub fn note_start(&self, program: usize) {
        let mut state = self.state();
        state
            .programs
            .entry(program)
            .and_modify(|stage| *stage = Stage::Restart)
            .or_insert(Stage::FirstStart);
    }

    pub fn note_survey(&self, programs: &[usize]) {
        self.state()
            .programs
            .extend(programs.iter().map(|program| (*program, Stage::Surveyed)));
    }

    /// Notes that a custom fault begins, and returns how long it should wait.
    pub fn note_action(&self) -> Duration {
        let mut state = self.state();
        state.action_at = Some(Instant::now());
        if state.points.is_empty() {
            Duration::ZERO
        } else {
            ARMING_TIME
        }
    }

    /// If a custom fault began at most `age` ago: the rare points, which include those of its earlier runs.
    pub fn in_action(&self, fault: Failpoint, patterns: &RegexSet, age: Duration) -> Option<Vec<Candidate>> {
        let state = self.state();
        state.action_at.filter(|at| at.elapsed() <= age)?;
        let rare = state.eligible(fault, patterns).filter(|(_, known)| known.is_rare);
        Some(weigh(rare.collect(), fault, &state.earlier))
    }

    pub fn note_attempt(&self, fault: Failpoint, point: &str) {
        if let Some(known) = self.state().points.get_mut(point) {
            *known.attempts.entry((fault.effect, fault.during)).or_default() += 1;
        }
    }

    /// Consumes a report about failpoints, and returns any other.
    pub fn on_report(&self, program: usize, report: Report) -> Option<Report> {
        let mut state = self.state();
        match report {
            Report::Passed(points) => points
                .into_iter()
                .for_each(|point| _ = state.note_passed(program, point)),
            Report::Reached(trigger, point) => {
                let is_awaited = state.waiting.remove(&trigger)?.send(point.name.clone()).is_ok();
                state.note_passed(program, point).hits += u64::from(is_awaited);
            }
            other => return Some(other),
        }
        None
    }

    /// A new trigger, and the receiver of the point at which it fires.
    pub fn trigger(&self, points: Vec<String>) -> (Trigger, Receiver<String>) {
        let (mut state, (sender, reached)) = (self.state(), mpsc::channel());
        state.last_trigger += 1;
        let id = state.last_trigger;
        state.waiting.insert(id, sender);
        (Trigger { id, points }, reached)
    }

    pub fn forget(&self, trigger: u64) {
        self.state().waiting.remove(&trigger);
    }

    pub fn has_functions(&self) -> bool {
        let is_function = |known: &Known| matches!(known.class, Class::Function(_));
        self.state().points.values().any(is_function)
    }

    /// How many points these programs have passed since a time.
    pub fn count_passed(&self, programs: &[usize], since: Instant) -> usize {
        self.state()
            .points
            .values()
            .filter(|known| known.was_passed(programs, since))
            .count()
    }

    /// The candidates for running programs, whose survey began at `since`.
    pub fn in_service(
        &self,
        fault: Failpoint,
        patterns: &RegexSet,
        programs: &[usize],
        since: Instant,
    ) -> Candidates {
        let mut state = self.state();
        for known in state.points.values_mut() {
            known.is_rare = known.in_service && !known.was_passed(programs, since);
        }
        let (frequent, mut rare): (Vec<_>, Vec<_>) = state
            .eligible(fault, patterns)
            .filter(|(_, known)| known.in_service)
            .partition(|(_, known)| !known.is_rare);
        rare.retain(|(_, known)| known.hits == 0 || frequent.is_empty());
        Candidates {
            frequent: weigh(frequent, fault, &state.earlier),
            rare: weigh(rare, fault, &state.earlier),
        }
    }

    /// The requests that these programs have sent since their first survey, among the fault's own points if it has any.
    pub fn requests(&self, fault: Failpoint, patterns: &RegexSet, programs: &[usize]) -> Vec<Candidate> {
        let state = self.state();
        let planned = fault.at.to_vec();
        let is_sent = |known: &Known| {
            known.in_service
                && programs
                    .iter()
                    .any(|program| known.passed_at.contains_key(program))
        };
        weigh(
            state
                .eligible(fault, patterns)
                .filter(|(name, known)| is_sent(known) && (planned.is_empty() || planned.contains(name)))
                .collect(),
            fault,
            &state.earlier,
        )
    }

    /// The kinds of traffic that the relays could not read.
    pub fn unreadable(&self) -> Vec<String> {
        let state = self.state();
        state
            .points
            .keys()
            .filter_map(|name| Some(name.strip_prefix(UNREADABLE)?.to_owned()))
            .collect()
    }

    /// The candidates for a program that restarts. Until one has, the first start is the best guess.
    pub fn in_recovery(&self, fault: Failpoint, patterns: &RegexSet) -> Vec<Candidate> {
        let state = self.state();
        let (seen, others): (Vec<_>, Vec<_>) = state
            .eligible(fault, patterns)
            .partition(|(_, known)| known.in_restart);
        weigh(if seen.is_empty() { others } else { seen }, fault, &state.earlier)
    }

    /// Every point that was passed, with the number of faults at it.
    pub fn hits(&self) -> BTreeMap<String, u64> {
        self.state()
            .points
            .iter()
            .map(|(name, known)| (name.clone(), known.hits))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_already_tried_with_the_same_fault_are_chosen_last() {
        let failpoints = Failpoints::default();
        let points = ["held", "killed"].map(|name| Point {
            name: name.to_owned(),
            class: Class::Function(Origin::Own),
        });
        failpoints.on_report(0, Report::Passed(points.into()));
        failpoints.note_earlier(
            serde_json::from_str(r#"{"hold": {"held": 90}, "hold-kill": {"killed": 9}}"#).unwrap(),
        );
        let fault = serde_json::from_str(r#"{"effect": "hold-kill"}"#).unwrap();
        for seed in 0..20 {
            let mut candidates = failpoints.in_recovery(fault, &RegexSet::empty());
            assert_eq!(
                take(&mut candidates, 2, &mut perjury_nemesis::stream(seed, "")),
                ["held", "killed"]
            );
        }
    }
}
