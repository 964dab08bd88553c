//! Gives every third run of a bundled system its workload and settings from a covering array.
//!
//! Independent choices rarely combine two rare values, and a system's generator never combines those that it takes for unrelated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use perjury_nemesis::stream;
use perjury_runner::Options;
use perjury_systems::registry::{SYSTEMS, System};

use super::covering::{Row, cover_pairs};
use super::{TRANSACTIONS, can_check};
use crate::run::validate;
use crate::setup::Setup;
use crate::systems::DrawTable;

const EVERY: u64 = 3;

/// The number of generated settings from which the values are collected.
const SAMPLES: usize = 300;

/// Settings that must suit each other or the cluster's size, so that only the system's generator chooses them.
const COUPLED: [&str; 9] = [
    "heartbeat-ms",
    "election-timeout-ms",
    "view-timeout-ms",
    "tick-ms",
    "sync-limit-ms",
    "observers",
    "n",
    "w",
    "r",
];

/// A system's covering array. The first factor is the workload.
struct Table {
    workloads: Vec<&'static str>,
    settings: Vec<(&'static str, Vec<String>)>,
    rows: Vec<Row>,
}

impl Table {
    fn new(system: &System, drawing: &DrawTable) -> Self {
        let is_drawn = |name: &&str| drawing.workloads.contains(name) || TRANSACTIONS.contains(name);
        let workloads = Vec::from_iter(system.workloads.iter().copied().filter(is_drawn));
        let base = |sample: usize| {
            let options = Options {
                seed: (sample / workloads.len()) as u64,
                ..Options::default()
            };
            Setup::new(system.name, workloads[sample % workloads.len()], options)
        };
        let rng = &mut stream(0, "pairs");
        let samples =
            Vec::from_iter((0..SAMPLES).map(|sample| (drawing.settings)(&base(sample), false, rng)));
        let mut settings = Vec::new();
        for setting in system
            .settings
            .iter()
            .filter(|setting| !COUPLED.contains(&setting.name))
        {
            let values = samples
                .iter()
                .filter_map(|sample| sample.get(setting.name).cloned());
            let others = BTreeSet::from_iter(values.filter(|value| value != setting.default));
            if !others.is_empty() {
                settings.push((
                    setting.name,
                    Vec::from_iter([setting.default.to_owned()].into_iter().chain(others)),
                ));
            }
        }
        let to_row = |(number, sample): (usize, &BTreeMap<_, String>)| {
            let indexes = settings.iter().map(|(name, values)| {
                values
                    .iter()
                    .position(|value| sample.get(name) == Some(value))
                    .unwrap_or(0)
            });
            Row::from_iter([number % workloads.len()].into_iter().chain(indexes))
        };
        let templates = Vec::from_iter(samples.iter().enumerate().map(to_row));
        let sizes = Vec::from_iter(
            [workloads.len()]
                .into_iter()
                .chain(settings.iter().map(|(_, values)| values.len())),
        );
        let base = base(0);
        let mut table = Table {
            workloads,
            settings,
            rows: Vec::new(),
        };
        table.rows = cover_pairs(&sizes, &templates, &|row| {
            table.apply(row, &base, &base, true).is_some()
        });
        table
    }

    /// The setup with a row's values, except for what the user has fixed. `None` if that is not legal.
    fn apply(&self, row: &Row, setup: &Setup, base: &Setup, sets_workload: bool) -> Option<Setup> {
        let mut setup = setup.clone();
        if sets_workload {
            self.workloads[row[0]].clone_into(&mut setup.workload.name);
            if !TRANSACTIONS.contains(&self.workloads[row[0]]) {
                (setup.workload.txn_length, setup.workload.reads) = (None, None);
            }
        }
        for ((name, values), index) in self.settings.iter().zip(&row[1..]) {
            if !base.settings.contains_key(*name) {
                setup.settings.insert((*name).to_owned(), values[*index].clone());
            }
        }
        (can_check(&setup, &setup.workload.name, false) && validate(&setup).is_ok()).then_some(setup)
    }
}

/// Whether a seed takes a row of the covering array.
pub(super) fn is_due(seed: u64) -> bool {
    seed.is_multiple_of(EVERY)
}

/// The setup with its seed's row. Consecutive seeds go through all rows, wherever they begin.
pub(super) fn with_row(
    setup: &Setup,
    base: &Setup,
    drawing: &DrawTable,
    sets_workload: bool,
) -> Option<Setup> {
    static TABLES: [OnceLock<Table>; SYSTEMS.len()] = [const { OnceLock::new() }; SYSTEMS.len()];
    let (system, table) = SYSTEMS
        .iter()
        .zip(&TABLES)
        .find(|(system, _)| system.name == setup.system)?;
    let table = table.get_or_init(|| Table::new(system, drawing));
    let index = (setup.options.seed / EVERY).checked_rem(table.rows.len() as u64)?;
    table.apply(&table.rows[index as usize], setup, base, sets_workload)
}
