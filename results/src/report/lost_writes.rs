//! The plot of lost writes by acknowledgement time, with a row for each node that acknowledged writes.
//!
//! Red marks are lost writes. Amber ones are also missing from every final read, but the checker stopped before them, or a replica
//! may still have been catching up.

use std::collections::{BTreeMap, BTreeSet};

use super::charts::{TOP, x_of};
use super::tables::Table;
use crate::evidence::Evidence;
use crate::lost_writes::{self, Fate};
use crate::words;

const ROW_PX: f64 = 30.0;

#[derive(Debug)]
pub(crate) struct LostWrites {
    pub sentence: String,
    /// Whether some writes are missing without being named as lost.
    pub has_missing: bool,
    pub rows: Vec<Row>,
    pub bottom: f64,
    pub table: Table,
}

#[derive(Debug)]
pub(crate) struct Row {
    pub node: String,
    pub y: f64,
    /// A CSS class and a path for each fate.
    pub marks: Vec<(&'static str, String)>,
}

impl LostWrites {
    pub(super) fn of(evidence: &Evidence, end: u64) -> Option<Self> {
        let writes = lost_writes::classify(evidence);
        let count = |fate| writes.iter().filter(|write| write.fate == fate).count() as u64;
        let total = words::plural(writes.len() as u64, "acknowledged write");
        let (lost, missing) = (count(Fate::Lost), count(Fate::Missing));
        let absent = words::count(lost + missing);
        let sentence = match (lost, missing) {
            (0, 0) => return None,
            (_, 0) => format!("The cluster lost {absent} of {total}."),
            (0, _) => format!("The final reads lack {absent} of {total}."),
            _ => format!(
                "The final reads lack {absent} of {total}. The checker names {} of them as lost.",
                words::count(lost)
            ),
        };
        let mut nodes: BTreeMap<_, BTreeMap<Fate, Vec<u64>>> = BTreeMap::new();
        for write in &writes {
            let node = lost_writes::responder(write.operation).unwrap_or("–");
            // n2 before n10.
            let times = nodes
                .entry((node.len(), node))
                .or_default()
                .entry(write.fate)
                .or_default();
            times.extend(write.operation.completion.at.map(|at| at.time));
        }
        let mut plot = LostWrites {
            sentence,
            has_missing: missing > 0,
            rows: Vec::new(),
            bottom: TOP,
            table: Table {
                heads: ["node", "writes", "first acknowledged", "last acknowledged"]
                    .map(str::to_owned)
                    .into(),
                rows: Vec::new(),
            },
        };
        for ((_, node), fates) in &nodes {
            plot.add_row(node, fates, end);
        }
        Some(plot)
    }

    fn add_row(&mut self, node: &str, fates: &BTreeMap<Fate, Vec<u64>>, end: u64) {
        let y = self.bottom + ROW_PX / 2.0;
        let mut marks = Vec::new();
        for (fate, times) in fates {
            // The heights separate the fates without colour.
            let (class, height) = match fate {
                Fate::NotMissing => ("other", 5.0),
                Fate::Missing => ("missing", 13.0),
                Fate::Lost => ("lost", 22.0),
            };
            // One mark per pixel bounds the size of the page.
            let columns: BTreeSet<u32> = times.iter().map(|time| x_of(*time, end).round() as u32).collect();
            let path: Vec<_> = columns
                .iter()
                .map(|x| format!("M{x} {}v{height}", y - height / 2.0))
                .collect();
            marks.push((class, path.concat()));
            if *fate != Fate::NotMissing {
                self.table.rows.push(vec![
                    words::sanitize(node, 40),
                    format!("{} {class}", words::count(times.len() as u64)),
                    super::charts::format_moment(times.iter().min().copied()),
                    super::charts::format_moment(times.iter().max().copied()),
                ]);
            }
        }
        self.rows.push(Row {
            node: words::sanitize(node, 7),
            y,
            marks,
        });
        self.bottom += ROW_PX;
    }
}
