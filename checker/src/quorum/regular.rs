//! Regularity, and the little that is promised where quorums need not meet.

use rustc_hash::FxHashMap;

use super::MAX_WITNESSES;
use super::keys::{group_by_key, is_read};
use super::staleness::staleness;
use crate::history::{Function, History, Key, Operation, Outcome, Value};
use crate::models::Cell;
use crate::verdict::{Finding, Verdict, Witness};
use crate::{levels, words};

/// Whether every read returned the last write completed before it, or one that overlaps it (Lamport, 1986; with several
/// writers Shao et al., 2011). O(n log n).
pub fn regularity(history: &History) -> Finding {
    let mut found = Irregularities::new("regularity", history);
    for (key, operations) in group_by_key(history) {
        match levels::irregular_reads(&Cell::register(), &operations) {
            Some(lies) => found.record_violations(key, &lies, |read| find_staleness(read, &operations)),
            None => found.unknown = true,
        }
    }
    found.finish(
        |reads| {
            format!("Every one of {reads} reads returned the last write before it, or one that overlaps it.")
        },
        "regular",
    )
}

/// Whether every read returned something that was written, or is being written, and did not surely fail; how stale reads
/// are is measured and not judged.
pub fn validity(history: &History) -> Finding {
    let mut found = Irregularities::new("validity", history);
    for (key, operations) in group_by_key(history) {
        let strange = |operation: &&Operation| operation.f != Function::Read && !is_write(operation);
        if operations.iter().any(strange) {
            found.unknown = true;
            continue;
        }
        // When each value was first asked to be written, by what did not surely fail.
        let mut first: FxHashMap<&Value, u64> = FxHashMap::default();
        for write in &operations {
            if write.f == Function::Write && write.completion.outcome != Outcome::Fail {
                first.entry(&write.argument).or_insert(write.invoked.index);
            }
        }
        let written = |value: &Value, by: u64| {
            *value == Value::Nil || first.get(value).is_some_and(|invoked| *invoked < by)
        };
        let lies: Vec<&Operation> = operations
            .iter()
            .filter(|read| is_read(read) && !written(&read.completion.value, read.returned()))
            .copied()
            .collect();
        found.record_violations(key, &lies, |read| find_staleness(read, &operations));
    }
    let measured = staleness(history).map_or(String::new(), |measured| format!(" {}", measured.sentence()));
    found.finish(
        |reads| {
            format!(
                "Every one of {reads} reads returned something that was written; nothing stronger was promised.{measured}"
            )
        },
        "valid",
    )
}

fn is_write(operation: &Operation) -> bool {
    matches!(operation.f, Function::Write | Function::Delete)
}

/// The write that a read returned, if there is one, and the newest that was over when the read began.
fn find_staleness<'h>(read: &'h Operation, operations: &[&'h Operation]) -> (Vec<&'h Operation>, String) {
    let value = &read.completion.value;
    let written = |write: &&&Operation| {
        let what = if write.f == Function::Delete {
            &Value::Nil
        } else {
            &write.argument
        };
        is_write(write) && what == value && write.invoked.index < read.returned()
    };
    let succeeded = |write: &&&Operation| write.completion.outcome != Outcome::Fail;
    let source = operations
        .iter()
        .filter(written)
        .filter(succeeded)
        .max_by_key(|write| write.returned())
        .copied();
    // A write that failed explains nothing where another one wrote the same, or where it was there from the beginning.
    let failed = operations.iter().filter(written).copied().next();
    let failed = failed.filter(|_| source.is_none() && *value != Value::Nil);
    let said = format!(
        "{} returned {}",
        words::name_operation(read),
        words::short_value(value)
    );
    let newer = operations
        .iter()
        .filter(|write| is_write(write) && write.completion.outcome == Outcome::Ok)
        .filter(|write| write.returned() < read.invoked.index)
        .max_by_key(|write| write.invoked.index)
        .copied();
    let (mut core, why) = match (source.or(failed), newer) {
        (Some(source), _) if failed.is_some() => {
            (vec![source], format!("{said}, though that write surely failed."))
        }
        (None, _) if *value != Value::Nil => (vec![], format!("{said}, which nobody had written by then.")),
        (source, Some(newer)) => {
            let core = source.into_iter().chain([newer]).collect();
            (
                core,
                format!(
                    "{said}, though {} was over before it began: a stale read.",
                    words::name_operation(newer)
                ),
            )
        }
        (source, None) => (
            source.into_iter().collect(),
            format!("{said}, which no order explains."),
        ),
    };
    core.push(read);
    core.sort_by_key(|operation| operation.id);
    core.dedup_by_key(|operation| operation.id);
    (core, why)
}

/// The irregular reads so far.
struct Irregularities {
    property: &'static str,
    reads: u64,
    operations: u64,
    lies: u64,
    /// Whether some operation is not one of a register.
    unknown: bool,
    witnesses: Vec<Witness>,
}

impl Irregularities {
    fn new(property: &'static str, history: &History) -> Self {
        let reads = history.operations.iter().filter(|operation| is_read(operation));
        Irregularities {
            property,
            reads: reads.count() as u64,
            operations: history.operations.len() as u64,
            lies: 0,
            unknown: false,
            witnesses: Vec::new(),
        }
    }

    fn record_violations<'h>(
        &mut self,
        key: Option<&Key>,
        lies: &[&'h Operation],
        explain: impl Fn(&'h Operation) -> (Vec<&'h Operation>, String),
    ) {
        self.lies += lies.len() as u64;
        let Some(first) = lies.iter().min_by_key(|read| read.returned()) else {
            return;
        };
        if self.witnesses.len() < MAX_WITNESSES {
            let (core, why) = explain(first);
            let mut story: Vec<String> = core
                .iter()
                .map(|operation| words::describe_operation(operation))
                .collect();
            story.push(words::capitalize(&why));
            self.witnesses.push(Witness {
                key: key.cloned(),
                operations: core.into_iter().cloned().collect(),
                culprit: Some(first.id),
                story,
                orders: Vec::new(),
            });
        }
    }

    fn finish(mut self, valid: impl FnOnce(u64) -> String, word: &str) -> Finding {
        let reads = self.reads;
        // The sentence is that of the witness that is shown first.
        self.witnesses.sort_by_key(|witness| witness.operations.len());
        match self.witnesses.first() {
            None if self.unknown => {
                let why = "Not decided: an operation is not one of a register.";
                self.build_finding(Verdict::Unknown, why.to_owned())
            }
            None => self.build_finding(Verdict::Valid, valid(reads)),
            Some(first) => {
                let why = first.story.last().cloned().unwrap_or_default();
                let more = match self.lies {
                    1 => String::new(),
                    2 => " 1 other read is as wrong.".to_owned(),
                    lies => format!(" {} other reads are as wrong.", lies - 1),
                };
                self.build_finding(Verdict::Invalid, format!("Not {word}: {why}{more}"))
            }
        }
    }

    fn build_finding(self, verdict: Verdict, sentence: String) -> Finding {
        Finding::new(self.property.to_owned(), verdict, sentence, "intervals of writes")
            .with_evidence(self.operations, self.witnesses)
    }
}
