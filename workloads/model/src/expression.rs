//! The expressions of a model. Unlike those for responses, they cannot compute with an undefined value, and their cost is limited.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use minijinja::value::ValueKind;
use minijinja::{Environment, Error, ErrorKind, UndefinedBehavior, Value};

/// About one for each instruction, element and 64 bytes.
const FUEL: u64 = 200_000;
/// The limits of a value: its elements at all levels, and its depth.
const MAX_ELEMENTS: usize = 100_000;
const MAX_DEPTH: usize = 32;
/// Fractions are rounded to nine places, so that a sum does not depend on its order.
const SCALE: f64 = 1e9;

const FUNCTIONS: [&str; 2] = ["range", "dict"];

static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
    environment.set_fuel(Some(FUEL));
    environment.add_filter("put", put);
    environment.add_filter("without", without);
    environment.add_filter("merge", merge);
    environment
});

fn invalid(message: String) -> Error {
    Error::new(ErrorKind::InvalidOperation, message)
}

/// A history does not distinguish an empty table from an empty list.
fn entries(table: &Value) -> Result<BTreeMap<Value, Value>, Error> {
    if table.kind() != ValueKind::Map && table.len() != Some(0) {
        return Err(invalid(format!("expected a table, found a {}", table.kind())));
    }
    table
        .try_iter()?
        .map(|key| Ok((key.clone(), table.get_item(&key)?)))
        .collect()
}

fn put(table: &Value, key: Value, value: Value) -> Result<Value, Error> {
    let mut entries = entries(table)?;
    entries.insert(key, value);
    Ok(Value::from_pairs(entries))
}

fn merge(table: &Value, other: &Value) -> Result<Value, Error> {
    let mut all = entries(table)?;
    all.extend(entries(other)?);
    Ok(Value::from_pairs(all))
}

fn without(collection: &Value, item: &Value) -> Result<Value, Error> {
    if matches!(collection.kind(), ValueKind::Seq | ValueKind::Iterable) {
        return Ok(Vec::from_iter(collection.try_iter()?.filter(|other| other != item)).into());
    }
    let mut entries = entries(collection)?;
    entries.remove(item);
    Ok(Value::from_pairs(entries))
}

/// Evaluates the lazy parts of a value, so that equal states have equal hashes.
fn materialize(value: Value, depth: usize, room: &mut usize) -> Result<Value, Error> {
    *room = room
        .checked_sub(1)
        .filter(|_| depth <= MAX_DEPTH)
        .ok_or_else(|| {
            invalid(format!(
                "the value has more than {MAX_ELEMENTS} elements or {MAX_DEPTH} levels"
            ))
        })?;
    let mut inner = |value| materialize(value, depth + 1, room);
    Ok(match value.kind() {
        ValueKind::Seq | ValueKind::Iterable => value
            .try_iter()?
            .map(inner)
            .collect::<Result<Vec<_>, _>>()?
            .into(),
        ValueKind::Map => {
            let pairs = entries(&value)?
                .into_iter()
                .map(|(key, value)| Ok((inner(key)?, inner(value)?)));
            Value::from_pairs(pairs.collect::<Result<Vec<_>, Error>>()?)
        }
        ValueKind::Number if !value.is_integer() => match f64::try_from(value)? {
            fraction if fraction.is_finite() => number(fraction),
            other => return Err(invalid(format!("the result is {other}"))),
        },
        ValueKind::None | ValueKind::Bool | ValueKind::Number | ValueKind::String => value,
        ValueKind::Undefined => return Err(ErrorKind::UndefinedError.into()),
        _ => return Err(invalid(format!("{value} is not data"))),
    })
}

/// A rounded fraction, or an integer if it is whole.
pub(crate) fn number(fraction: f64) -> Value {
    match (fraction * SCALE).round() / SCALE {
        whole if whole.fract() == 0.0 && whole.abs() < 9e15 => Value::from(whole as i64),
        rounded => Value::from(rounded),
    }
}

pub(crate) fn describe_error(error: &Error) -> String {
    match error.detail() {
        _ if error.kind() == ErrorKind::OutOfFuel => format!("it takes more than {FUEL} steps"),
        Some(detail) => format!("{}: {detail}", error.kind()),
        None => error.kind().to_string(),
    }
}

/// An expression with its location.
#[derive(Clone, Debug)]
pub(crate) struct Expression {
    pub source: String,
    pub line: usize,
    compiled: Arc<minijinja::Expression<'static, 'static>>,
}

impl Expression {
    pub fn parse(source: &str, line: usize) -> Result<Self, Error> {
        Ok(Expression {
            compiled: Arc::new(ENVIRONMENT.compile_expression_owned(source.to_owned())?),
            source: source.to_owned(),
            line,
        })
    }

    /// The variables that it uses, each with its attributes: `book.result`.
    pub fn paths(&self) -> BTreeSet<String> {
        let paths = self.compiled.undeclared_variables(true).into_iter();
        paths.filter(|path| !FUNCTIONS.contains(&path.as_str())).collect()
    }

    pub fn evaluate(&self, context: &Value) -> Result<Value, Error> {
        materialize(self.compiled.eval(context.clone())?, 0, &mut { MAX_ELEMENTS })
    }

    /// Gives none for a missing entry, such as the first of an empty list.
    pub fn evaluate_or_none(&self, context: &Value) -> Result<Value, Error> {
        match self.compiled.eval(context.clone())? {
            missing if missing.is_undefined() => Ok(Value::from(())),
            value => materialize(value, 0, &mut { MAX_ELEMENTS }),
        }
    }
}
