//! Checks a history with ranges and deletes.

use perjury_checker::anomaly::{AnomalyKind, Classified, undecided};
use perjury_checker::history::access::elements_of;
use perjury_checker::models::Cell;
use perjury_checker::transactions::{IsolationLevel, TransactionModel};
use perjury_checker::{
    Finding, Function, History, Operation, Options, Value, Verdict, Witness, linearizability,
};

use super::access::{Access, Accesses};
use super::expand::{Expanded, forbids_phantoms};
use super::{DELETE_RANGE, SCAN};

/// The most keys that all ranges of a history may cover together.
const MAX_COVERED_KEYS: usize = 10_000_000;

/// What a history with ranges has to satisfy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// Each key is linearizable.
    PerKey,
    /// Each operation also takes effect at one instant for all its keys.
    Atomic,
    /// The operations are transactions at this level.
    Isolation(IsolationLevel),
}

impl Claim {
    /// The claim about scans outside of transactions.
    pub fn of_single_scans(options: &crate::Options) -> Self {
        if options.has_atomic_scans {
            Claim::Atomic
        } else {
            Claim::PerKey
        }
    }
}

/// Whether a history has a scan or a range delete.
pub fn has_ranges(history: &History) -> bool {
    let is_range = |name: &str| [SCAN, DELETE_RANGE].contains(&name);
    let has_step = |steps| {
        elements_of(steps)
            .iter()
            .any(|step| matches!(elements_of(step), [Value::Text(f), ..] if is_range(f)))
    };
    history.operations.iter().any(|one| {
        is_range(one.f.name())
            || one.f == Function::Txn && (has_step(&one.argument) || has_step(&one.completion.value))
    })
}

fn malformed_result(
    operation: &Operation,
    (kind, what): (AnomalyKind, String),
    history: &History,
) -> Classified {
    let sentence = format!("A scan by process {} {what}.", operation.process);
    let witness = Witness {
        operations: vec![operation.clone()],
        culprit: Some(operation.id),
        ..Witness::from_story(vec![sentence.clone()])
    };
    let finding = Finding::new(SCAN, Verdict::Invalid, sentence, "")
        .with_evidence(history.operations.len() as u64, vec![witness]);
    Classified::new(finding, [kind])
}

/// Checks each scan by itself, and then the expanded history.
pub fn check(history: &History, claim: Claim, options: &Options) -> Classified {
    let accesses = match Accesses::of(history) {
        Ok(accesses) => accesses,
        Err(why) => return undecided(history, SCAN, why),
    };
    if let Some((id, problem)) = accesses
        .scans()
        .find_map(|(id, range, entries)| Some((id, range.problem(entries)?)))
    {
        return malformed_result(&history.operations[id], problem, history);
    }
    let covered = accesses.all.iter().flatten().filter_map(|access| match access {
        Access::Scan(range, entries) => Some(range.covered(entries, &accesses.keys)),
        Access::DeleteRange(range) => Some(range.covered(&[], &accesses.keys)),
        _ => None,
    });
    if covered.flatten().nth(MAX_COVERED_KEYS).is_some() {
        return undecided(
            history,
            SCAN,
            format!("the ranges cover more than {MAX_COVERED_KEYS} keys in all"),
        );
    }
    let check = |accesses: &Accesses| {
        Checker {
            history,
            accesses,
            options,
        }
        .check(claim)
    };
    worse(check(&accesses), || accesses.presence().as_ref().map(check))
}

/// `otherwise` applies to a history without transactions, unless a level was asked for.
pub(crate) fn claim_of(history: &History, level: Option<IsolationLevel>, otherwise: Claim) -> Claim {
    let has_transactions = history.operations.iter().any(|one| one.f == Function::Txn);
    level
        .or(has_transactions.then(IsolationLevel::default))
        .map_or(otherwise, Claim::Isolation)
}

fn worse(first: Classified, second: impl FnOnce() -> Option<Classified>) -> Classified {
    let second = (first.verdict != Verdict::Invalid).then(second).flatten();
    second
        .filter(|second| second.verdict >= first.verdict)
        .unwrap_or(first)
}

struct Checker<'a> {
    history: &'a History,
    accesses: &'a Accesses,
    options: &'a Options,
}

impl Checker<'_> {
    fn check(&self, claim: Claim) -> Classified {
        match claim {
            Claim::PerKey => {
                let expanded = Expanded::per_key(self.history, self.accesses);
                let found = linearizability::classify(&expanded.history, &Cell::key_value(), self.options);
                expanded.restore(found, self.history, self.accesses)
            }
            // A single key gives the simpler counterexample.
            Claim::Atomic => worse(self.check(Claim::PerKey), || {
                Some(self.check_level(IsolationLevel::STRICT_SERIALIZABLE, false))
            }),
            Claim::Isolation(level) => {
                let found = self.check_level(level, false);
                let phantom = write_skew(&found)
                    .filter(|_| forbids_phantoms(level))
                    .and_then(|_| write_skew(&self.check_level(level, true)).cloned());
                match phantom {
                    Some(phantom) => with_phantom(found, phantom, level),
                    None => found,
                }
            }
        }
    }

    fn check_level(&self, level: IsolationLevel, only_absences: bool) -> Classified {
        let expanded = Expanded::transactions(self.history, self.accesses, level, only_absences);
        let mut found = TransactionModel::RwRegister.classify(&expanded.history, level, &self.options.budget);
        // Another level would need another expansion.
        if let Some(end) = [" Strongest level", " What still holds"]
            .iter()
            .find_map(|start| found.sentence.find(start))
        {
            found.sentence.truncate(end);
        }
        expanded.restore(found, self.history, self.accesses)
    }
}

/// A finding has one counterexample for each of its anomalies.
fn write_skew(found: &Classified) -> Option<&Witness> {
    found.witnesses.get(
        found
            .anomalies()
            .iter()
            .position(|one| one.kind == AnomalyKind::G2Item)?,
    )
}

/// Leads with a write skew that rests only on keys that scans did not find.
fn with_phantom(mut found: Classified, mut phantom: Witness, level: IsolationLevel) -> Classified {
    phantom.story.splice(..1, ["A phantom (G2):".to_owned()]);
    let all = found
        .anomalies()
        .into_iter()
        .map(|one| one.kind)
        .zip(std::mem::take(&mut found.witnesses));
    let kinds: Vec<_>;
    (kinds, found.witnesses) = [(AnomalyKind::G2, phantom)]
        .into_iter()
        .chain(all.filter(|(kind, _)| *kind != AnomalyKind::G2Item))
        .unzip();
    found.sentence = format!(
        "Not {level}: a phantom (G2), in which scans missed keys that concurrent transactions wrote."
    );
    Classified::new(found.finding, kinds)
}
