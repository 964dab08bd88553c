//! The analysis of a history of transactions at every isolation level.

use std::collections::BTreeSet;

use crate::history::Outcome;
use crate::verdict::Verdict;
use crate::words;

use super::cycles::{CycleFamily, find_families};
use super::evidence::{Evidence, Member, explain_cycle};
use super::graph::{Graph, Order};
use super::levels::{Anomaly, Isolation, Level};
use super::losses::Losses;
use super::read_anomalies::explain_read_anomaly;
use super::reads::{ReadAnomalies, ReadAnomaly, find_disordered, find_read_anomalies};
use super::record::{NONE, Object, Transactions};
use super::registers::{Facts, Registers};
use super::serial::{Gate, arrange, find_schedule, session_edges, verify, verify_snapshots};
use super::versions::{Edges, ListOrders, Writers};

/// An anomaly that was found, and how often.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Phenomenon {
    /// The anomaly.
    pub anomaly: Anomaly,
    /// The order that a cycle needs besides its dependencies.
    pub order: Order,
    /// How often; for cycles, in how many separate components of transactions.
    pub count: usize,
}

impl Phenomenon {
    /// Whether this is a lost write: a committed append that disappeared although no concurrent transaction overwrote it.
    /// It is represented as [`Anomaly::LostUpdate`] with [`Order::Realtime`].
    pub fn is_lost_write(&self) -> bool {
        (self.anomaly, self.order) == (Anomaly::LostUpdate, Order::Realtime)
    }

    /// The name in Elle's results: `G-single-item-realtime`.
    pub fn name(&self) -> String {
        let order = match self.order {
            _ if self.is_lost_write() => return "lost-write".to_owned(),
            Order::Free => "",
            Order::Session => "-process",
            Order::Realtime => "-realtime",
        };
        format!("{}{order}", self.anomaly.name())
    }
}

/// The analysis of a history.
#[derive(Debug)]
pub struct Analysis<'a> {
    pub(super) transactions: &'a Transactions,
    pub(super) writers: Writers,
    /// The anomalies of single reads, each with the weakest level at which it follows.
    pub(super) read_anomalies: Vec<(Anomaly, Level, ReadAnomalies)>,
    /// Cycles, and the weakest level at which all their edges follow.
    pub(super) families: Vec<(Level, CycleFamily)>,
    pub(super) losses: Losses,
    /// Of each value of a list its place; empty if nothing is wrong.
    places: Vec<u32>,
    /// Versions of registers that would have to replace each other in a circle.
    pub(super) circles: Vec<Vec<u32>>,
    /// Levels that are proven to hold.
    holds: BTreeSet<Level>,
    /// An order of all transactions that shows serializability, and which order it keeps.
    pub(super) serial: Option<(Order, Vec<u32>)>,
    /// Why nothing can be said.
    pub(super) fault: Option<String>,
}

/// The weakest of all levels: what follows from it is sure.
const ANY: Level = Level {
    isolation: Isolation::ReadUncommitted,
    order: Order::Free,
};

/// Analyses a history at every level. The order of a register's versions is concluded from the level that is looked at.
pub fn analyse(transactions: &Transactions) -> Analysis<'_> {
    build_analysis(transactions, None, true)
}

/// The same for a history that is still growing, where a missing element may yet appear.
pub(super) fn analyse_unfinished(transactions: &Transactions) -> Analysis<'_> {
    build_analysis(transactions, None, false)
}

/// The same where it is known what orders the versions of registers, at every level.
pub fn analyse_with(transactions: &Transactions, facts: Facts) -> Analysis<'_> {
    build_analysis(transactions, Some(facts), true)
}

fn build_analysis(transactions: &Transactions, facts: Option<Facts>, finished: bool) -> Analysis<'_> {
    let writers = Writers::of(transactions);
    let mut analysis = Analysis {
        transactions,
        fault: find_defect(transactions, &writers),
        writers,
        read_anomalies: Vec::new(),
        families: Vec::new(),
        losses: Losses::default(),
        places: Vec::new(),
        circles: Vec::new(),
        holds: BTreeSet::new(),
        serial: None,
    };
    if analysis.fault.is_none() {
        match transactions.object() {
            Object::Lists => analysis.analyse_lists(finished),
            Object::Registers => analysis.analyse_registers(facts),
        }
    }
    analysis
}

/// The defect that makes a history useless.
fn find_defect(transactions: &Transactions, writers: &Writers) -> Option<String> {
    if transactions.is_mixed() {
        return Some("some transactions append to lists, others write registers".to_owned());
    }
    let (key, value) = writers.doubled?;
    let name = transactions.key_names.get(key);
    let value = transactions.keys[key as usize].values.get(value);
    Some(format!(
        "{value} was written to {name} more than once, so nobody can tell which write a read saw"
    ))
}

impl Analysis<'_> {
    fn analyse_lists(&mut self, finished: bool) {
        let transactions = self.transactions;
        let committed = &self.writers.committed;
        let mut orders = ListOrders::of(transactions, &self.writers);
        let mut edges = orders.build_edges(transactions, &self.writers);
        let graph = Graph::new(edges.nodes, &edges.edges);
        let placed = arrange(transactions, committed, &graph, Order::Realtime, &mut ());
        if verify(transactions, &placed, Order::Realtime) {
            self.holds = Level::all().collect();
            self.serial = Some((Order::Realtime, placed));
            return;
        }
        drop(graph);
        self.look_at_reads();
        if finished {
            self.losses = Losses::find(transactions, &self.writers);
        }
        let disordered = find_disordered(transactions, &self.writers, &orders);
        if disordered.count > 0 {
            self.read_anomalies
                .push((Anomaly::CyclicVersions, ANY, disordered));
        }
        edges
            .edges
            .extend(session_edges(transactions, &self.writers.committed));
        let found = find_families(
            transactions,
            &placed,
            &self.writers.committed,
            edges.nodes,
            &edges.edges,
        );
        self.families
            .extend(found.into_iter().map(|family| (ANY, family)));
        for order in [Order::Session, Order::Free] {
            self.try_serial(&edges, order, &mut ());
        }
        for order in Order::ALL.into_iter().rev() {
            self.try_snapshots(&edges, order);
        }
        // With the order of versions known, the lower levels are properties of the graph alone. Where several values of a key
        // were never read, what is known of their order is all that counts for these, but for a view.
        self.places = std::mem::take(&mut orders.place);
        let sure = orders.unread.iter().all(|&unread| unread < 2);
        self.add_implied_levels(|level| match level.isolation {
            Isolation::ConsistentView => sure,
            isolation => isolation <= Isolation::RepeatableRead,
        });
    }

    fn analyse_registers(&mut self, given: Option<Facts>) {
        let (transactions, writers) = (self.transactions, self.writers.clone());
        let registers = Registers::of(transactions, &writers);
        let strict = Facts {
            writes_follow_reads: true,
            keys: Order::Realtime,
            versions: false,
        };
        // Where the store tells the order of its changes, that shows at once whether it kept its promise; it accuses nobody.
        let versions = given.is_none_or(|given| given.versions);
        let (edges, _) = registers.build_edges(Facts { versions, ..strict });
        let graph = Graph::new(edges.nodes, &edges.edges);
        let placed = arrange(
            transactions,
            &writers.committed,
            &graph,
            Order::Realtime,
            &mut registers.gate(),
        );
        if verify(transactions, &placed, Order::Realtime) {
            self.holds = Level::all().collect();
            self.serial = Some((Order::Realtime, placed));
            return;
        }
        drop(graph);
        self.look_at_reads();
        let level = |isolation, order| Level { isolation, order };
        let passes = match given {
            Some(facts) => vec![(ANY, facts)],
            None => vec![
                (
                    ANY,
                    Facts {
                        writes_follow_reads: false,
                        keys: Order::Free,
                        versions: false,
                    },
                ),
                (
                    level(Isolation::ReadCommitted, Order::Free),
                    Facts {
                        writes_follow_reads: true,
                        keys: Order::Free,
                        versions: false,
                    },
                ),
                (
                    level(Isolation::SnapshotIsolation, Order::Session),
                    Facts {
                        writes_follow_reads: true,
                        keys: Order::Session,
                        versions: false,
                    },
                ),
                (level(Isolation::SnapshotIsolation, Order::Realtime), strict),
            ],
        };
        let mut known_keys = BTreeSet::new();
        for (from, facts) in passes {
            let (mut edges, mut cyclic) = registers.build_edges(facts);
            cyclic.retain(|(key, _)| known_keys.insert(*key));
            edges
                .edges
                .extend(session_edges(transactions, &writers.committed));
            if !cyclic.is_empty() {
                let count = cyclic.len();
                let first = cyclic.into_iter().take(MAX_WITNESSES).map(|(key, circle)| {
                    self.circles.push(circle);
                    ReadAnomaly {
                        anomaly: Anomaly::CyclicVersions,
                        key,
                        value: self.circles.len() as u32 - 1,
                        reader: NONE,
                        other: NONE,
                    }
                });
                let first = first.collect();
                let found = ReadAnomalies { count, first };
                self.read_anomalies.push((Anomaly::CyclicVersions, from, found));
            }
            let found = find_families(transactions, &[], &writers.committed, edges.nodes, &edges.edges);
            // What a weaker level shows already needs no more to be told.
            let known = |family: &CycleFamily, known: &(Level, CycleFamily)| {
                known.1.shape <= family.shape
                    && known.1.order.max(known.0.order) <= family.order.max(from.order)
            };
            let new: Vec<CycleFamily> = found
                .into_iter()
                .filter(|family| !self.families.iter().any(|one| known(family, one)))
                .collect();
            self.families.extend(new.into_iter().map(|family| (from, family)));
            if facts.writes_follow_reads || given.is_some() {
                self.try_serial(&edges, facts.keys, &mut registers.gate());
                self.try_snapshots(&edges, facts.keys);
            }
        }
        // Below snapshots any order of the versions will do that the flow of information allows.
        self.add_implied_levels(|level| level.isolation <= Isolation::ReadCommitted);
    }

    fn look_at_reads(&mut self) {
        let found = find_read_anomalies(self.transactions, &self.writers).0;
        self.read_anomalies
            .extend(found.into_iter().map(|(anomaly, found)| (anomaly, ANY, found)));
    }

    /// Looks for a serial order, if nothing speaks against one.
    fn try_serial(&mut self, edges: &Edges, order: Order, gate: &mut impl Gate) {
        let level = Level {
            isolation: Isolation::Serializable,
            order,
        };
        if !self.holds.iter().any(|held| held.implies(level)) && !self.refutes_level(level) {
            let graph = Graph::new(edges.nodes, &edges.edges);
            let serial = arrange(self.transactions, &self.writers.committed, &graph, order, gate);
            if verify(self.transactions, &serial, order) {
                self.holds.insert(level);
                self.serial.get_or_insert((order, serial));
            }
        }
    }

    /// Looks for an order of snapshots and commits, if nothing speaks against one.
    fn try_snapshots(&mut self, edges: &Edges, order: Order) {
        let level = Level {
            isolation: Isolation::SnapshotIsolation,
            order,
        };
        if !self.holds.iter().any(|held| held.implies(level)) && !self.refutes_level(level) {
            let schedule = find_schedule(
                self.transactions,
                &self.writers.committed,
                edges.nodes,
                &edges.edges,
                order,
            );
            if verify_snapshots(self.transactions, &schedule, order) {
                self.holds.insert(level);
            }
        }
    }

    /// Adds the levels that hold because a stronger one does, or because nothing refutes them where that is enough.
    fn add_implied_levels(&mut self, enough: impl Fn(Level) -> bool) {
        for level in Level::all() {
            if enough(level) && !self.refutes_level(level)
                || self.holds.iter().any(|held| held.implies(level))
            {
                self.holds.insert(level);
            }
        }
    }

    /// Whether something that was found forbids the level.
    fn refutes_level(&self, level: Level) -> bool {
        self.losses.proven > 0
            || self
                .read_anomalies
                .iter()
                .any(|(anomaly, from, _)| level.forbids(*anomaly, Order::Free) && level.implies(*from))
            || self
                .families
                .iter()
                .any(|(from, family)| cycles_forbid(level, *from, family))
    }

    /// Whether the history has a level.
    pub fn verdict(&self, level: Level) -> Verdict {
        match () {
            () if self.fault.is_some() => Verdict::Unknown,
            () if self.refutes_level(level) => Verdict::Invalid,
            () if self.holds.contains(&level) => Verdict::Valid,
            () => Verdict::Unknown,
        }
    }

    /// The strongest levels that hold.
    pub fn strongest(&self) -> Vec<Level> {
        let above = |level: &Level| {
            self.holds
                .iter()
                .any(|other| other != level && other.implies(*level))
        };
        self.holds.iter().copied().filter(|level| !above(level)).collect()
    }

    /// The weakest levels that are refuted.
    pub fn weakest_refuted(&self) -> Vec<Level> {
        let refuted: Vec<Level> = Level::all()
            .filter(|&level| self.verdict(level) == Verdict::Invalid)
            .collect();
        let below = |level: &Level| {
            refuted
                .iter()
                .any(|other| other != level && level.implies(*other))
        };
        refuted.iter().copied().filter(|level| !below(level)).collect()
    }

    /// All anomalies.
    pub fn phenomena(&self) -> Vec<Phenomenon> {
        let single = self
            .read_anomalies
            .iter()
            .map(|(anomaly, from, found)| Phenomenon {
                anomaly: *anomaly,
                order: from.order,
                count: found.count,
            });
        let cycles = self.families.iter().map(|(from, family)| Phenomenon {
            anomaly: Anomaly::of(family.shape),
            order: family.order.max(from.order),
            count: family.subgraph,
        });
        let lost = (self.losses.proven > 0).then_some(Phenomenon {
            anomaly: Anomaly::LostUpdate,
            order: Order::Realtime,
            count: self.losses.proven,
        });
        lost.into_iter().chain(single).chain(cycles).collect()
    }

    /// Where a value stands in its list; [`NONE`] if it was never read.
    pub(super) fn position_in_list(&self, key: u32, value: u32) -> u32 {
        self.places
            .get(self.writers.index_of(key, value))
            .copied()
            .unwrap_or(NONE)
    }

    /// The evidence that refutes a level, or shows that it is not the strongest: the plainest first.
    pub fn evidence(&self, level: Level) -> Vec<Evidence> {
        let single = self
            .read_anomalies
            .iter()
            .filter(|one| level.forbids(one.0, Order::Free) && level.implies(one.1));
        let mut evidence: Vec<Evidence> = single
            .flat_map(|(.., found)| &found.first)
            .map(|read_anomaly| explain_read_anomaly(self, read_anomaly))
            .collect();
        let families = self
            .families
            .iter()
            .filter(|(from, family)| cycles_forbid(level, *from, family));
        evidence.extend(
            families
                .flat_map(|(_, family)| &family.cycles)
                .map(|cycle| explain_cycle(self, cycle)),
        );
        // A lost update explains more than the orders that come of it.
        evidence.sort_by_key(|evidence| (evidence.members.len(), evidence.anomaly != Anomaly::LostUpdate));
        if self.losses.proven > 0 {
            // A lost write also causes cycles and incompatible orders, which would mislead.
            let is_affected = |member: &Member| self.losses.affected[member.number as usize];
            evidence.retain(|evidence| !evidence.members.iter().any(is_affected));
            evidence.splice(..0, self.losses.examples.iter().map(|lost| lost.explain(self)));
        }
        evidence
    }

    /// All transactions in an order that shows the strongest kind of serializability that holds, a line each; none if none does.
    pub fn serial_order(&self) -> Option<impl Iterator<Item = String>> {
        let (_, serial) = self.serial.as_ref()?;
        Some(serial.iter().map(|&number| {
            let operation = self.transactions.to_operation(number);
            let did = if operation.completion.outcome == Outcome::Ok {
                &operation.completion.value
            } else {
                &operation.argument
            };
            format!(
                "process {} ({}): {}",
                operation.process,
                words::describe_window(&operation),
                words::short_value(did)
            )
        }))
    }
}

/// Whether cycles refute a level whose transactions have at least the edges that follow from another.
fn cycles_forbid(level: Level, from: Level, family: &CycleFamily) -> bool {
    level.implies(from) && level.forbids_cycle(family.shape, family.order)
}

/// How many findings are told in full.
pub(super) const MAX_WITNESSES: usize = 4;
