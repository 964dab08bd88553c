//! Derives the effects of transactions on rows from what clients read.

use std::collections::{BTreeMap, BTreeSet};

use super::{RowObservation, TransactionPart, observations, parse_parts};
use crate::history::{Function, History, Operation, Outcome, Value};
use crate::verdict::Witness;
use crate::words;

/// A property of atomic commitment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Property {
    Atomicity,
    Permanence,
    Validity,
    Answers,
    Once,
}

impl Property {
    pub(super) const ALL: [Property; 5] = [
        Property::Atomicity,
        Property::Permanence,
        Property::Validity,
        Property::Answers,
        Property::Once,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Property::Atomicity => "atomicity",
            Property::Permanence => "permanence",
            Property::Validity => "validity",
            Property::Answers => "answers",
            Property::Once => "exactly once",
        }
    }

    /// The sentence for a history that has the property.
    pub(super) fn valid_sentence(self, transactions: usize, looks: usize) -> String {
        match self {
            Property::Atomicity => {
                format!(
                    "Every transaction took effect in all of its rows or in none ({transactions} checked)."
                )
            }
            Property::Permanence => {
                format!(
                    "No visible effect was undone in {}.",
                    words::count(looks, "row read")
                )
            }
            Property::Validity => "No transaction took effect that a participant had to reject.".to_owned(),
            Property::Answers => "Acknowledged transactions took effect, and failed ones did not.".to_owned(),
            Property::Once => "No transaction was applied twice.".to_owned(),
        }
    }
}

/// A transaction that appends an element of its own to each of its rows.
struct Transaction<'h> {
    by: &'h Operation,
    appends: Vec<TransactionPart<'h>>,
    /// An account that it would overdraw.
    overdraws: Option<&'h str>,
}

/// How it is certain that a transaction took effect, and from when on.
#[derive(Clone, Copy)]
enum CommitEvidence<'h> {
    /// Its client was told.
    Told(u64),
    /// A row showed it.
    Seen(RowObservation<'h>),
}

impl CommitEvidence<'_> {
    fn at(&self) -> u64 {
        match self {
            CommitEvidence::Told(at) => *at,
            CommitEvidence::Seen(look) => look.by.returned(),
        }
    }
}

/// A history, sorted by rows.
pub(super) struct RowHistories<'h> {
    transactions: Vec<Transaction<'h>>,
    /// The looks at each row, each with the elements that it showed.
    rows: BTreeMap<&'h str, Vec<(RowObservation<'h>, BTreeSet<&'h Value>)>>,
}

impl<'h> RowHistories<'h> {
    pub(super) fn new(history: &'h History, single_rows: bool) -> Self {
        let changes = |operation: &&Operation| operation.f == Function::Txn;
        let mut all: Vec<(&Operation, Vec<TransactionPart>)> = Vec::new();
        for by in history.operations.iter().filter(changes) {
            all.extend(parse_parts(&by.argument).map(|parts| (by, parts)));
        }
        // Who was paid could be rich.
        let pays = |part: &&TransactionPart| match (part.name, part.value) {
            ("add", Value::Int(amount)) => *amount > 0,
            ("write" | "append", _) => true,
            _ => false,
        };
        let paid: BTreeSet<&str> = all
            .iter()
            .flat_map(|(_, parts)| parts.iter().filter(pays))
            .map(|part| part.row)
            .collect();
        let overdraws = |part: &&TransactionPart| {
            part.name == "add" && matches!(part.value, Value::Int(..0)) && !paid.contains(part.row)
        };
        let transactions = all.iter().map(|&(by, ref parts)| Transaction {
            by,
            appends: parts
                .iter()
                .filter(|part| part.name == "append")
                .copied()
                .collect(),
            overdraws: parts.iter().find(overdraws).map(|part| part.row),
        });
        let transactions = transactions.filter(|one| !one.appends.is_empty()).collect();
        let mut rows: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for look in observations(history, single_rows) {
            let shown = match look.saw {
                Value::List(elements) => elements.iter().collect(),
                _ => BTreeSet::new(),
            };
            rows.entry(look.row).or_default().push((look, shown));
        }
        RowHistories { transactions, rows }
    }

    pub(super) fn count_transactions(&self) -> usize {
        self.transactions.len()
    }

    pub(super) fn count_looks(&self) -> usize {
        self.rows.values().map(Vec::len).sum()
    }

    /// Everything that is broken, with what shows it.
    pub(super) fn find_broken(&self) -> Vec<(Property, Witness)> {
        let each = self.transactions.iter();
        each.filter_map(|one| self.judge(one))
            .chain(self.find_doubled())
            .collect()
    }

    /// The first look at a row that shows an element.
    fn first_seen(&self, part: &TransactionPart<'h>) -> Option<RowObservation<'h>> {
        let looks = self.rows.get(part.row)?.iter();
        let shown = looks.filter(|(_, shown)| shown.contains(part.value));
        shown.map(|(look, _)| *look).min_by_key(|look| look.by.returned())
    }

    /// The transactions that saw it in some row.
    fn seen_together(&self, one: &Transaction<'h>) -> BTreeSet<usize> {
        let looks = one.appends.iter().flat_map(|part| {
            let looks = self.rows.get(part.row).into_iter().flatten();
            looks.filter(|(_, shown)| shown.contains(part.value))
        });
        let reads = looks.filter(|(look, _)| look.by.f == Function::Txn);
        reads.map(|(look, _)| look.by.id).collect()
    }

    /// The violations of a transaction.
    fn judge(&self, one: &Transaction<'h>) -> Option<(Property, Witness)> {
        let seen: Vec<RowObservation> = one
            .appends
            .iter()
            .filter_map(|part| self.first_seen(part))
            .collect();
        let first = seen.iter().min_by_key(|look| look.by.returned());
        let is_told = one.by.completion.outcome == Outcome::Ok;
        let named = format!("Transaction {}", words::short_value(one.appends[0].value));
        if let Some(account) = one.overdraws
            && (is_told || first.is_some())
        {
            let how = first.map_or("was acknowledged".to_owned(), |look| {
                format!("took effect in {}", look.row)
            });
            let end = format!(
                "{named} {how}, although it would overdraw {account}, which never received a deposit."
            );
            return Some((
                Property::Validity,
                build_witness(one.by, first.copied(), None, end),
            ));
        }
        if let (Outcome::Fail, Some(look)) = (one.by.completion.outcome, first) {
            let end = format!("{named} was reported as failed, but {} contains it.", look.row);
            return Some((Property::Answers, build_witness(one.by, Some(*look), None, end)));
        }
        let told = is_told.then(|| CommitEvidence::Told(one.by.returned()));
        let proof = [told, first.map(|look| CommitEvidence::Seen(*look))];
        let proof = proof.into_iter().flatten().min_by_key(CommitEvidence::at)?;
        // What one transaction read, it read at one instant.
        let together: BTreeSet<usize> = self.seen_together(one);
        let (part, missing) = one.appends.iter().find_map(|part| {
            let mut looks = self.rows.get(part.row)?.iter();
            let lacks = |(look, shown): &&(RowObservation, BTreeSet<&Value>)| {
                let late = look.by.invoked.index > proof.at() || together.contains(&look.by.id);
                late && !shown.contains(part.value)
            };
            looks.find(lacks).map(|(look, _)| (part, *look))
        })?;
        let elsewhere = seen.iter().find(|look| look.row != part.row);
        let (property, shows, end) = match (elsewhere, self.first_seen(part), proof) {
            (Some(other), ..) => {
                let end = format!(
                    "{named} took effect in {} and not in {}.",
                    describe_place(other),
                    describe_place(&missing)
                );
                (Property::Atomicity, Some(*other), end)
            }
            (None, Some(earlier), CommitEvidence::Seen(_))
                if earlier.by.returned() < missing.by.invoked.index =>
            {
                let end = format!(
                    "{} contained transaction {}, and later did not.",
                    part.row,
                    words::short_value(part.value)
                );
                (Property::Permanence, Some(earlier), end)
            }
            _ => {
                let end = format!(
                    "{named} was acknowledged, but {} does not contain it.",
                    describe_place(&missing)
                );
                (Property::Answers, None, end)
            }
        };
        Some((property, build_witness(one.by, shows, Some(missing), end)))
    }

    /// Elements that one transaction read in two rows in different orders, though both began in the same row.
    pub(super) fn find_disordered(&self) -> Vec<Witness> {
        let mut began: BTreeMap<&Value, &Transaction> = BTreeMap::new();
        for one in &self.transactions {
            began.insert(one.appends[0].value, one);
        }
        let mut seen: BTreeMap<(usize, &str), &Value> = BTreeMap::new();
        for (look, _) in self.rows.values().flatten() {
            seen.insert((look.by.id, look.row), look.saw);
        }
        let place = |list: &Value, element: &Value| match list {
            Value::List(elements) => elements.iter().position(|one| one == element),
            _ => None,
        };
        let mut witnesses = Vec::new();
        for (look, _) in self.rows.values().flatten() {
            let Value::List(elements) = look.saw else {
                continue;
            };
            // The last transaction from each row, and its place there.
            let mut last: BTreeMap<&str, (usize, &Value)> = BTreeMap::new();
            for element in elements.iter() {
                let Some(one) = began.get(element) else {
                    continue;
                };
                let first = one.appends[0].row;
                let there = seen
                    .get(&(look.by.id, first))
                    .and_then(|list| place(list, element));
                let Some(there) = there.filter(|_| first != look.row) else {
                    continue;
                };
                if let Some((before, earlier)) = last.insert(first, (there, element))
                    && before > there
                {
                    let end = format!(
                        "{first} has transaction {} before {}, but {} has them in the opposite order.",
                        words::short_value(element),
                        words::short_value(earlier),
                        look.row
                    );
                    witnesses.push(build_witness(one.by, Some(*look), None, end));
                }
            }
        }
        witnesses
    }

    /// Rows that show an element more than once.
    fn find_doubled(&self) -> impl Iterator<Item = (Property, Witness)> {
        let wrote = |element: &Value| {
            let mut all = self.transactions.iter();
            all.find(|one| one.appends.iter().any(|part| part.value == element))
        };
        self.rows.values().filter_map(move |looks| {
            looks.iter().find_map(|(look, shown)| {
                let Value::List(elements) = look.saw else {
                    return None;
                };
                if elements.len() == shown.len() {
                    return None;
                }
                let mut known = BTreeSet::new();
                let twice = elements.iter().find(|element| !known.insert(*element))?;
                let end = format!(
                    "{} contains transaction {} more than once.",
                    look.row,
                    words::short_value(twice)
                );
                Some((
                    Property::Once,
                    build_witness(wrote(twice)?.by, Some(*look), None, end),
                ))
            })
        })
    }
}

/// The row, and who answered if that is who owns it: `k0.3 on n4`.
fn describe_place(look: &RowObservation) -> String {
    match &look.by.completion.node {
        Some(node) if look.by.f == Function::Read => format!("{} on {node}", look.row),
        _ => look.row.to_owned(),
    }
}

/// The transaction, where it was seen, and where it was missed.
fn build_witness(
    by: &Operation,
    shows: Option<RowObservation>,
    lacks: Option<RowObservation>,
    end: String,
) -> Witness {
    let culprit = lacks.or(shows).map_or(by.id, |look| look.by.id);
    let mut operations = vec![by.clone()];
    for look in [shows, lacks].into_iter().flatten() {
        if operations.iter().all(|known| known.id != look.by.id) {
            operations.push(look.by.clone());
        }
    }
    operations.sort_by_key(|operation| operation.id);
    let mut story = words::describe_operations(&operations);
    story.push(end);
    Witness {
        key: by.key.clone(),
        operations,
        culprit: Some(culprit),
        story,
        orders: Vec::new(),
    }
}
