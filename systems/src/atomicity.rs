//! When the micro-operations of a transaction take effect. Correct systems apply them atomically; the other modes are
//! for mutants.

use crate::api::{Failure, MicroOp, Reply, Value};
use crate::kv::{KvStore, Place, at_the_end};

/// When the micro-operations of a transaction take effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Atomicity {
    /// Atomically.
    #[default]
    AtOnce,
    /// The second half of the writes waits until the next command has been applied.
    InHalves,
    /// All reads come before all writes, so that a transaction does not see its own.
    ReadsFirst,
    /// All reads come after all writes.
    ReadsLast,
    /// Reads come from a copy of the state that is refreshed only occasionally.
    OldReads,
    /// Every second read comes from that copy.
    HalfOldReads,
    /// Additions start from the value in that copy.
    OldSums,
    /// Of several writes to a key only the last takes effect.
    LastWrites,
    /// The writes take effect in reverse order.
    WritesBackwards,
    /// A transaction that fails keeps its earlier writes.
    NoRollback,
    /// A rollback undoes the oldest write first, so that only the last write to each key is undone.
    RollsBackInOrder,
}

/// The number of transactions between refreshes of the stale copy.
const RENEW_EVERY: u8 = 5;

/// The extra state of a mutated state machine. Snapshots omit it.
#[derive(Clone, Debug, Default)]
pub(crate) struct MutantState {
    left: Vec<MicroOp>,
    copy: KvStore,
    age: u8,
}

fn is_read(part: &MicroOp) -> bool {
    matches!(part, MicroOp::Read { .. })
}

/// Applies the writes of a failed transaction that a faulty rollback leaves behind.
fn keep_writes(store: &mut KvStore, position: u64, parts: &[MicroOp], how: Atomicity) {
    let apply = |store: &mut KvStore, part: &MicroOp| {
        store
            .apply_transaction(position, std::slice::from_ref(part), &mut at_the_end)
            .is_ok()
    };
    let mut trial = store.clone();
    let succeeded = parts.iter().take_while(|part| apply(&mut trial, part));
    let writes: Vec<&MicroOp> = succeeded.filter(|part| !is_read(part)).collect();
    for (index, write) in writes.iter().enumerate() {
        let overwritten = writes[index + 1..].iter().any(|later| later.key() == write.key());
        if how == Atomicity::NoRollback || (how == Atomicity::RollsBackInOrder && overwritten) {
            apply(store, write);
        }
    }
}

impl MutantState {
    /// Takes the writes that the last transaction deferred until after the next command.
    pub(crate) fn take_left(&mut self) -> Vec<MicroOp> {
        std::mem::take(&mut self.left)
    }

    /// Applies a transaction with the faulty atomicity `how`.
    pub(crate) fn apply_transaction(
        &mut self,
        store: &mut KvStore,
        position: u64,
        parts: &[MicroOp],
        how: Atomicity,
        place: Place<'_>,
    ) -> Result<Reply, Failure> {
        if self.age == 0 {
            self.copy = store.clone();
        }
        self.age = (self.age + 1) % RENEW_EVERY;
        let (read_indexes, write_indexes): (Vec<usize>, Vec<usize>) =
            (0..parts.len()).partition(|&part| is_read(&parts[part]));
        // The micro-operations to apply now, in order, and the reads to serve from the stale copy.
        let (mut now, mut old): (Vec<usize>, Vec<usize>) = ((0..parts.len()).collect(), Vec::new());
        match how {
            Atomicity::AtOnce | Atomicity::OldSums | Atomicity::NoRollback | Atomicity::RollsBackInOrder => {}
            Atomicity::InHalves => {
                let later = &write_indexes[write_indexes.len().div_ceil(2)..];
                now.retain(|part| !later.contains(part));
                self.left.extend(later.iter().map(|&part| parts[part].clone()));
            }
            Atomicity::ReadsFirst => now = [read_indexes, write_indexes].concat(),
            Atomicity::ReadsLast => now = [write_indexes, read_indexes].concat(),
            Atomicity::OldReads | Atomicity::HalfOldReads => {
                // A transaction still sees its own writes.
                let own = |read: usize| {
                    let written = |&write: &usize| write < read && parts[write].key() == parts[read].key();
                    write_indexes.iter().any(written)
                };
                let (skip, step) = if how == Atomicity::OldReads {
                    (0, 1)
                } else {
                    (1, 2)
                };
                let external_reads = read_indexes.into_iter().filter(|&read| !own(read));
                old = external_reads.skip(skip).step_by(step).collect();
                now.retain(|part| !old.contains(part));
            }
            Atomicity::LastWrites => now.retain(|&part| {
                let again = |&later: &usize| later > part && parts[later].key() == parts[part].key();
                is_read(&parts[part]) || !write_indexes.iter().any(again)
            }),
            Atomicity::WritesBackwards => {
                let pairs = write_indexes.iter().zip(write_indexes.iter().rev());
                pairs.for_each(|(&place, &part)| now[place] = part);
            }
        }
        let done = now.iter().map(|&part| match &parts[part] {
            MicroOp::Add { key, amount } if how == Atomicity::OldSums => {
                let sum = match self.copy.get(key).value {
                    Value::Int(sum) => sum,
                    _ => 0,
                };
                MicroOp::Write {
                    key: key.clone(),
                    value: Value::Int(sum.wrapping_add(*amount)),
                }
            }
            part => part.clone(),
        });
        let reply = store.apply_transaction(position, &done.collect::<Vec<_>>(), place);
        let reply = reply.inspect_err(|_| keep_writes(store, position, parts, how))?;
        let mut values = vec![Value::Nil; parts.len()];
        if let Value::List(results) = &reply.value {
            let results = now.iter().zip(results.iter());
            results.for_each(|(&part, value)| values[part] = value.clone());
        }
        for part in old {
            values[part] = self.copy.get(parts[part].key()).value;
        }
        Ok(Reply {
            value: values.into(),
            ..reply
        })
    }
}
