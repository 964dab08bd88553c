//! Generates programs. Each leaves out some kinds of steps, so that the others meet more often (swarm testing).

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::config::{Config, Feature};
use super::step::{Action, Step, TABLE_NAME};

const LENGTH: usize = 150;
const GROUPS: i64 = 6;

/// Each action with its weight, and whether every program has it.
const ACTIONS: [(Action, u32, bool); 14] = [
    (Action::Begin, 8, true),
    (Action::Commit, 7, true),
    (Action::Insert, 12, true),
    (Action::Select, 20, true),
    (Action::Update, 12, false),
    (Action::Remove, 10, false),
    (Action::Rollback, 2, false),
    (Action::Savepoint, 3, false),
    (Action::Undo, 3, false),
    (Action::Count, 3, false),
    (Action::Open, 5, false),
    (Action::Fetch, 14, true),
    (Action::Maintain, 4, false),
    (Action::Reopen, 1, false),
];

fn pick<T: Clone>(options: &[T], rng: &mut ChaCha8Rng) -> T {
    options.choose(rng).expect("there are options").clone()
}

impl Config {
    /// The first step of a program.
    pub fn create(&self, rng: &mut ChaCha8Rng) -> Step {
        // In SQLite, only INTEGER makes the key the row's ID.
        let default = format!(
            "CREATE TABLE {TABLE_NAME} (k {} PRIMARY KEY, g INT, v INT, p TEXT)",
            pick(&["INT", "INTEGER"], rng)
        );
        Step {
            text: self
                .is_sql
                .then(|| self.create.choose(rng).cloned().unwrap_or(default)),
            padding: pick(&[0, 0, 100, 900], rng),
            ..Step::new(Action::Create)
        }
    }
}

pub(super) fn program(config: &Config, keys: Option<usize>, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let mut steps = vec![config.create(rng)];
    if config.has(Feature::Indexes) && rng.random_bool(0.75) {
        let text = format!(
            "CREATE INDEX {TABLE_NAME}_g ON {TABLE_NAME} ({})",
            pick(&["g", "g", "g, k, v"], rng)
        );
        steps.push(Step {
            text: Some(text),
            ..Step::new(Action::Maintain)
        });
    }
    steps.extend(body(config, keys, 0, rng));
    steps
}

/// The steps for an existing table, with values above `last_value`.
pub(super) fn body(config: &Config, keys: Option<usize>, last_value: i64, rng: &mut ChaCha8Rng) -> Vec<Step> {
    let keys = keys.map_or_else(|| pick(&[6, 30, 30, 300], rng), |keys| keys.max(1) as i64);
    // Reopening takes as long as many other steps.
    let share = |f| if f == Action::Reopen { 0.3 } else { 0.8 };
    let mut actions = Vec::from_iter(
        ACTIONS
            .into_iter()
            .filter(|(f, _, always)| *always || rng.random_bool(share(*f))),
    );
    if config.has(Feature::Restart) && rng.random_bool(0.15) {
        actions.push((Action::Restart, 1, false));
    }
    let sessions = rng.random_range(1..=4);
    let steps = (last_value + 1..).map(|value| {
        let (f, ..) = *actions
            .choose_weighted(rng, |action| action.1)
            .expect("weights are positive");
        let slot = Some(rng.random_range(1..=sessions));
        let cursor = slot.filter(|_| matches!(f, Action::Open | Action::Fetch));
        fill(
            Step {
                txn: slot,
                cursor,
                ..Step::new(f)
            },
            config,
            keys,
            value,
            rng,
        )
    });
    steps.filter(|step| config.allows(step)).take(LENGTH).collect()
}

fn fill(mut step: Step, config: &Config, keys: i64, value: i64, rng: &mut ChaCha8Rng) -> Step {
    let (key, count) = (rng.random_range(0..keys), pick(&[1, 1, 2, 3, 1 + keys / 2], rng));
    if step.f.reads() || step.f.writes() {
        step.variant = rng.random_range(0..12);
    }
    match step.f {
        Action::Insert => {
            let new = (key..keys).step_by(pick(&[1, 1, 3], rng)).take(count as usize);
            step.rows = new.map(|key| [key, rng.random_range(0..GROUPS), value]).collect();
        }
        Action::Update | Action::Remove if rng.random_bool(0.5) => step.key = Some(key),
        Action::Select if rng.random_bool(0.15) => step.key = Some(key),
        Action::Update | Action::Remove | Action::Select | Action::Count | Action::Open => {
            step.start = rng.random_bool(0.5).then_some(key);
            step.end = rng.random_bool(0.5).then(|| rng.random_range(key..keys) + 1);
            let group = rng.random_range(0..GROUPS);
            step.groups =
                (config.is_sql && rng.random_bool(0.4)).then(|| [group, group + pick(&[0, 0, 1, 3], rng)]);
        }
        Action::Fetch => {
            step.limit = Some(count as usize);
            step.start = (config.has(Feature::Seek) && rng.random_bool(0.4)).then_some(key);
        }
        Action::Maintain => step.text = config.maintenance.choose(rng).cloned(),
        _ => {}
    }
    if step.f == Action::Update {
        // Many engines take another path if an indexed column changes.
        (step.value, step.group) = (value, rng.random_bool(0.5).then(|| rng.random_range(0..GROUPS)));
    } else if matches!(step.f, Action::Select | Action::Open) && step.key.is_none() {
        step.by_group = config.is_sql && rng.random_bool(0.3);
        step.descending = config.has(Feature::Descending) && rng.random_bool(0.4);
        step.limit = pick(&[None, None, Some(1), Some(4)], rng);
    }
    step
}
