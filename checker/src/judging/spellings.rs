//! Other spellings of a model's operations: `push` and `pop` for a queue, and maps for several registers.

use std::collections::{BTreeMap, BTreeSet};

use super::Question;
use crate::formats::Reading;
use crate::history::access::{elements_of, is_ok};
use crate::history::{Function, History, Operation, Value};
use crate::models::{ModelName, NilRead};
use crate::recognise::Unrecognised;

/// The most registers that all reads together may omit, since each becomes a step.
const MAX_OMITTED: usize = 5_000_000;

/// Whether a history has the operations of this model in another spelling.
pub fn is_other_spelling(history: &History, model: ModelName) -> bool {
    let mut operations = history.operations.iter();
    !history.operations.is_empty()
        && match model {
            ModelName::FifoQueue | ModelName::UnorderedQueue => {
                operations.all(|one| matches!(one.f.name(), "push" | "pop"))
            }
            ModelName::MultiRegister => operations.all(|one| map_of(one).is_some()),
            _ => false,
        }
}

/// The registers that an operation wrote or read.
fn map_of(operation: &Operation) -> Option<BTreeMap<&Value, &Value>> {
    let pairs = match (&operation.f, &operation.argument, &operation.completion.value) {
        (Function::Read, _, result) if !is_ok(operation) || *result == Value::Nil => &[][..],
        (Function::Write, Value::List(pairs), _) | (Function::Read, _, Value::List(pairs)) => pairs,
        _ => return None,
    };
    let entries = pairs.iter().map(|pair| match elements_of(pair) {
        [name, value] => Some((name, value)),
        _ => None,
    });
    entries
        .collect::<Option<BTreeMap<_, _>>>()
        .filter(|map| map.len() == pairs.len())
}

/// The history in the spelling of the named model, if it has another.
pub(super) fn translate(reading: &Reading, question: &Question) -> Result<Option<Reading>, Unrecognised> {
    let Some(model) = question
        .model
        .filter(|model| is_other_spelling(&reading.history, *model))
    else {
        return Ok(None);
    };
    let mut copy = reading.clone();
    if model == ModelName::MultiRegister {
        copy.apart = None;
        translate_maps(&reading.history, question, &mut copy)?;
    } else {
        for one in copy
            .apart
            .iter_mut()
            .chain([&mut copy.history])
            .flat_map(|history| &mut history.operations)
        {
            one.f = if one.f.name() == "push" {
                "enqueue"
            } else {
                "dequeue"
            }
            .into();
        }
    }
    Ok(Some(copy))
}

/// A register that a read omits may be lost, or not requested. It becomes a read of null, which has both meanings.
fn translate_maps(history: &History, question: &Question, copy: &mut Reading) -> Result<(), Unrecognised> {
    let mut registers: BTreeMap<_, BTreeSet<&Value>> = BTreeMap::new();
    for write in history.operations.iter().filter(|one| one.f == Function::Write) {
        registers
            .entry(&write.key)
            .or_default()
            .extend(map_of(write).unwrap_or_default().into_keys());
    }
    let absent = question
        .nil_read
        .and(question.initial.clone())
        .unwrap_or_default();
    let mut omitted = 0;
    for (one, txn) in history.operations.iter().zip(&mut copy.history.operations) {
        let mut map = map_of(one).unwrap_or_default();
        if one.f == Function::Read && is_ok(one) && question.nil_read != Some(NilRead::Unknown) {
            let present = map.len();
            for name in registers
                .get(&one.key)
                .into_iter()
                .flatten()
                .filter(|name| is_requested(one, name))
            {
                map.entry(name).or_insert(&absent);
            }
            omitted += map.len() - present;
        }
        if omitted > MAX_OMITTED {
            let why =
                "the reads omit too many registers; --nil-read unknown checks only those that they return";
            return Err(Unrecognised(why.to_owned()));
        }
        let f = Value::from(one.f.name());
        let steps = map
            .into_iter()
            .map(|(name, value)| vec![f.clone(), name.clone(), value.clone()].into());
        let steps = Value::List(steps.collect());
        (txn.f, txn.argument, txn.completion.value) = (Function::Txn, steps.clone(), steps);
    }
    copy.nil_read.take_if(|_| omitted > 0);
    Ok(())
}

/// A read's argument is a name, or a list or map of names. Without one, it asks for all registers.
fn is_requested(read: &Operation, name: &Value) -> bool {
    // JSON has only strings as the names of a map.
    let is_same = |one: &Value| {
        one == name
            || matches!((one, name), (Value::Int(number), Value::Text(text)) if text.parse() == Ok(*number))
    };
    match &read.argument {
        all if *all == Value::Nil || *all == read.completion.value => true,
        Value::List(names) => {
            names.is_empty()
                || names
                    .iter()
                    .any(|one| is_same(elements_of(one).first().unwrap_or(one)))
        }
        one => is_same(one),
    }
}
