//! The operators and filters of models. MiniJinja's own would turn mistakes into violations: they order a list and a number,
//! repeat a string in a product, take a misspelt field for none, and find that 0.1 + 0.2 exceeds 0.3.

use std::collections::BTreeMap;

use minijinja::value::{Rest, ValueKind};
use minijinja::{Environment, Error, ErrorKind, Value};

use crate::numbers::{as_number, round};
use crate::values::show;

pub(crate) fn install(environment: &mut Environment<'_>) {
    environment.add_filter("_compare", compare);
    environment.add_filter("_sum", sum);
    environment.add_filter("_number", require_number);
    environment.add_filter("put", put);
    environment.add_filter("without", without);
    environment.add_filter("merge", merge);
    environment.set_unknown_method_callback(|_, value, method, arguments| match (method, arguments) {
        ("_item", [key]) if is_list(value) => value.get_item(&require_number(key)?),
        ("_item", [key]) => value.get_item(&key_in(value, key)),
        ("_field", [name]) => Some(value.get_item(name)?)
            .filter(|field| !field.is_undefined())
            .ok_or_else(|| {
                invalid(format!(
                    "{} has no field {name}; if it may be missing, add |default(…)",
                    show(value)
                ))
            }),
        _ => Err(ErrorKind::UnknownMethod.into()),
    });
}

pub(crate) fn invalid(message: String) -> Error {
    Error::new(ErrorKind::InvalidOperation, message)
}

fn is_list(value: &Value) -> bool {
    matches!(value.kind(), ValueKind::Seq | ValueKind::Iterable)
}

fn require_number(value: &Value) -> Result<Value, Error> {
    as_number(value).ok_or_else(|| invalid(format!("{} is not a number", show(value))))
}

/// Both operands as numbers. A string counts as one only beside a number.
fn numbers(a: &Value, b: &Value) -> Option<(Value, Value)> {
    (a.is_number() || b.is_number()).then(|| as_number(a).zip(as_number(b)))?
}

fn is_equal(a: &Value, b: &Value) -> bool {
    numbers(a, b).map_or_else(|| a == b, |(a, b)| a == b)
}

/// Whether `+` and `<` have only one meaning for two operands that are no numbers.
fn are_alike(a: &Value, b: &Value) -> bool {
    is_list(a) && is_list(b)
        || a.as_str().and(b.as_str()).is_some() && as_number(a).and(as_number(b)).is_none()
}

fn mismatch(a: &Value, operator: &str, b: &Value) -> Error {
    let hint = a
        .as_str()
        .or(b.as_str())
        .map_or("", |_| "; use |float for a number, or ~ to join strings");
    invalid(format!("{} {operator} {} is not defined{hint}", show(a), show(b)))
}

/// `rest` alternates between operators and operands.
fn steps(rest: &[Value]) -> impl Iterator<Item = (&str, &Value)> {
    rest.chunks_exact(2)
        .map(|step| (step[0].as_str().unwrap_or_default(), &step[1]))
}

fn compare(first: &Value, rest: Rest<Value>) -> Result<bool, Error> {
    let mut a = first;
    for (operator, b) in steps(&rest) {
        let order = || match numbers(a, b) {
            Some((a, b)) => Ok(a.cmp(&b)),
            None if are_alike(a, b) => Ok(a.cmp(b)),
            None => Err(mismatch(a, operator, b)),
        };
        let holds = match operator {
            _ if a.is_undefined() || b.is_undefined() => return Err(ErrorKind::UndefinedError.into()),
            "==" | "!=" => is_equal(a, b) == (operator == "=="),
            "<" => order()?.is_lt(),
            "<=" => order()?.is_le(),
            ">" => order()?.is_gt(),
            ">=" => order()?.is_ge(),
            _ => contains(b, a)? == (operator == "in"),
        };
        if !holds {
            return Ok(false);
        }
        a = b;
    }
    Ok(true)
}

fn contains(collection: &Value, item: &Value) -> Result<bool, Error> {
    Ok(match collection.as_str() {
        Some(text) => text.contains(&item.to_string()),
        None => collection.try_iter()?.any(|other| is_equal(&other, item)),
    })
}

fn sum(first: &Value, rest: Rest<Value>) -> Result<Value, Error> {
    steps(&rest).try_fold(first.clone(), |a, (operator, b)| {
        let sign = if operator == "+" { 1_i8 } else { -1 };
        match numbers(&a, b) {
            Some((a, b)) if a.is_integer() && b.is_integer() => {
                let (a, b) = (i128::try_from(a)?, i128::try_from(b)?);
                let sum = b.checked_mul(sign.into()).and_then(|b| a.checked_add(b));
                let sum = sum.ok_or_else(|| invalid("the sum overflows".to_owned()))?;
                Ok(i64::try_from(sum).map_or(sum.into(), Value::from))
            }
            Some((a, b)) => {
                let (a, b) = (f64::try_from(a)?, f64::try_from(b)?);
                Ok(round(a + f64::from(sign) * b, a.abs() + b.abs()))
            }
            None if sign < 0 || !are_alike(&a, b) => Err(mismatch(&a, operator, b)),
            None if is_list(b) => Ok(Vec::from_iter(a.try_iter()?.chain(b.try_iter()?)).into()),
            None => Ok(format!("{a}{b}").into()),
        }
    })
}

/// A key as a table has it. TOML and JSON have `"1"` for 1.
fn key_in(table: &Value, key: &Value) -> Value {
    let other = if key.is_number() {
        Some(key.to_string().into())
    } else {
        as_number(key)
    };
    let other = other.filter(|other| table.get_item(other).is_ok_and(|value| !value.is_undefined()));
    other.unwrap_or_else(|| key.clone())
}

/// A history does not distinguish a table from a list of pairs.
pub(crate) fn entries(table: &Value) -> Result<BTreeMap<Value, Value>, Error> {
    let entry = |item: Value| match table.kind() {
        ValueKind::Map => Ok((item.clone(), table.get_item(&item)?)),
        _ if is_list(&item) && item.len() == Some(2) => {
            Ok((item.get_item_by_index(0)?, item.get_item_by_index(1)?))
        }
        kind => Err(invalid(format!("expected a table, found a {kind}"))),
    };
    table.try_iter()?.map(entry).collect()
}

fn put(table: &Value, key: &Value, value: Value) -> Result<Value, Error> {
    let mut entries = entries(table)?;
    entries.insert(key_in(table, key), value);
    Ok(Value::from_pairs(entries))
}

fn merge(table: &Value, other: &Value) -> Result<Value, Error> {
    let mut all = entries(table)?;
    all.extend(
        entries(other)?
            .into_iter()
            .map(|(key, value)| (key_in(table, &key), value)),
    );
    Ok(Value::from_pairs(all))
}

fn without(collection: &Value, item: &Value) -> Result<Value, Error> {
    if is_list(collection) {
        return Ok(Vec::from_iter(collection.try_iter()?.filter(|other| !is_equal(other, item))).into());
    }
    let mut entries = entries(collection)?;
    entries.remove(&key_in(collection, item));
    Ok(Value::from_pairs(entries))
}
