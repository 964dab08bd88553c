//! The operators and filters of models. MiniJinja's own would turn mistakes into violations: they order a list and a number,
//! repeat a string in a product, take a misspelt field for none, and find that 0.1 + 0.2 exceeds 0.3.

use std::collections::BTreeMap;

use minijinja::value::{Kwargs, Rest, ValueKind};
use minijinja::{Environment, Error, ErrorKind, State, Value, filters};

use crate::budget::spend;
use crate::numbers::{self, as_number};
use crate::values::{items, show};

/// The names of the tests that compare, as in `select('gt', 0)`. The first is the operator.
const TESTS: [&[&str]; 7] = [
    &["==", "eq", "equalto"],
    &["!=", "ne"],
    &["<", "lt", "lessthan"],
    &["<=", "le"],
    &[">", "gt", "greaterthan"],
    &[">=", "ge"],
    &["in"],
];

pub(crate) fn install(environment: &mut Environment<'_>) {
    environment.add_filter("_compare", compare);
    environment.add_filter("_compute", compute);
    environment.add_filter("min", |list: &Value| extreme(list, "<"));
    environment.add_filter("max", |list: &Value| extreme(list, ">"));
    environment.add_filter("round", numbers::round_half_up);
    environment.add_filter("sum", sum);
    environment.add_filter("sort", |state: &State<'_, '_>, list: Value, options| {
        visit(&list)?;
        filters::sort(state, list, with_case(&options))
    });
    environment.add_filter("unique", |state: &State<'_, '_>, list: Value, options| {
        visit(&list)?;
        filters::unique(state, list, with_case(&options))
    });
    environment.add_filter("dictsort", |table: &Value, options| {
        visit(table)?;
        filters::dictsort(table, with_case(&options))
    });
    environment.add_filter("put", put);
    environment.add_filter("without", without);
    environment.add_filter("merge", merge);
    environment.add_test("none", |value: &Value| value.is_none() || value.is_undefined());
    for names in TESTS {
        for name in names {
            environment.add_test(*name, |a: &Value, b: &Value| holds(a, names[0], b));
        }
    }
    environment.set_unknown_method_callback(|_, value, method, arguments| match (method, arguments) {
        ("_item", [key]) if is_list(value) => match as_number(key) {
            Some(index) => value.get_item(&index),
            None => Ok(entries(value)?.remove(key).unwrap_or_default()),
        },
        ("_item", [key]) => value.get_item(&key_in(value, key)),
        ("_field", [name]) => Some(value.get_item(name)?)
            .filter(|field| !field.is_undefined())
            .ok_or_else(|| {
                invalid(format!(
                    "{} has no field {name}; if it may be missing, add |default(…)",
                    show(value)
                ))
            }),
        ("get", _) => Err(invalid("write table[key]|default(…) instead of .get".to_owned())),
        _ => Err(ErrorKind::UnknownMethod.into()),
    });
}

pub(crate) fn invalid(message: String) -> Error {
    Error::new(ErrorKind::InvalidOperation, message)
}

fn is_list(value: &Value) -> bool {
    matches!(value.kind(), ValueKind::Seq | ValueKind::Iterable)
}

/// What it costs to read a value once, without the values inside it.
fn size(value: &Value) -> usize {
    1 + value
        .as_str()
        .map_or_else(|| value.len().unwrap_or(0), |text| text.len() / 64)
}

/// Counts a value with all that is inside it.
fn visit(value: &Value) -> Result<(), Error> {
    match value.kind() {
        ValueKind::Map => entries(value)?
            .iter()
            .try_for_each(|(key, value)| visit(key).and_then(|()| visit(value))),
        _ if is_list(value) => spend(1).and_then(|()| items(value).try_for_each(|item| visit(&item))),
        _ => spend(size(value)),
    }
}

/// Both operands as numbers. A string counts as one only beside a number.
fn numbers(a: &Value, b: &Value) -> Option<(Value, Value)> {
    (a.is_number() || b.is_number()).then(|| as_number(a).zip(as_number(b)))?
}

/// Whether two elements are the same. As IDs, 7 and `"7"` are, but not `"007"`.
fn is_same(a: &Value, b: &Value) -> bool {
    match (a.kind(), b.kind()) {
        // The expression fails when it ends.
        _ if visit(a).is_err() => false,
        (ValueKind::Number, ValueKind::String) | (ValueKind::String, ValueKind::Number) => {
            a.to_string() == b.to_string()
        }
        _ if is_list(a) && is_list(b) => {
            let length = items(a).count();
            length == items(b).take(length + 1).count()
                && items(a).zip(items(b)).all(|(a, b)| is_same(&a, &b))
        }
        _ => a == b,
    }
}

/// Whether `+` and `<` have only one meaning for two operands that are no numbers.
fn are_alike(a: &Value, b: &Value) -> bool {
    is_list(a) && is_list(b)
        || a.as_str()
            .zip(b.as_str())
            .is_some_and(|(a, b)| numbers::parse(a).and(numbers::parse(b)).is_none())
}

fn mismatch(a: &Value, operator: &str, b: &Value) -> Error {
    let hint = a.as_str().or(b.as_str()).map_or(
        "",
        |_| "; use |float for a number of up to nine places and 15 digits, or ~ to join strings",
    );
    invalid(format!("{} {operator} {} is not defined{hint}", show(a), show(b)))
}

/// `rest` alternates between operators and operands.
fn steps(rest: &[Value]) -> impl Iterator<Item = (&str, &Value)> {
    rest.chunks_exact(2)
        .map(|step| (step[0].as_str().unwrap_or_default(), &step[1]))
}

fn holds(a: &Value, operator: &str, b: &Value) -> Result<bool, Error> {
    spend(1)?;
    let order = || match numbers(a, b) {
        Some((a, b)) => Ok(a.cmp(&b)),
        None if are_alike(a, b) => visit(a).map(|()| a.cmp(b)),
        None => Err(mismatch(a, operator, b)),
    };
    Ok(match operator {
        _ if a.is_undefined() || b.is_undefined() => return Err(ErrorKind::UndefinedError.into()),
        "==" | "!=" => numbers(a, b).map_or_else(|| is_same(a, b), |(a, b)| a == b) == (operator == "=="),
        "<" => order()?.is_lt(),
        "<=" => order()?.is_le(),
        ">" => order()?.is_gt(),
        ">=" => order()?.is_ge(),
        _ => contains(b, a)? == (operator == "in"),
    })
}

fn compare(first: &Value, rest: Rest<Value>) -> Result<bool, Error> {
    let mut last = first;
    steps(&rest).try_fold(true, |all, (operator, next)| {
        Ok(all && holds(std::mem::replace(&mut last, next), operator, next)?)
    })
}

fn contains(collection: &Value, item: &Value) -> Result<bool, Error> {
    Ok(match collection.as_str() {
        Some(text) => visit(collection)
            .and_then(|()| visit(item))
            .map(|()| text.contains(&item.to_string()))?,
        None => collection.try_iter()?.any(|other| is_same(&other, item)),
    })
}

fn compute(first: &Value, rest: Rest<Value>) -> Result<Value, Error> {
    let operand = |value: &Value| {
        if value.is_number() {
            Some(value.clone())
        } else {
            as_number(value)
        }
    };
    steps(&rest).try_fold(first.clone(), |a, (operator, b)| {
        spend(size(&a) + size(b))?;
        let result = match operator == "+" && !a.is_number() && !b.is_number() {
            false => operand(&a)
                .zip(operand(b))
                .and_then(|(a, b)| numbers::compute(a, operator, b)),
            true if !are_alike(&a, b) => None,
            true if is_list(b) => Some(Vec::from_iter(a.try_iter()?.chain(b.try_iter()?)).into()),
            true => Some(format!("{a}{b}").into()),
        };
        result.ok_or_else(|| mismatch(&a, operator, b))
    })
}

/// Jinja ignores case by default, which would merge distinct names.
fn with_case(options: &Kwargs) -> Kwargs {
    let given = options
        .args()
        .map(|name| (name, options.peek(name).unwrap_or_default()));
    [("case_sensitive", Value::from(true))]
        .into_iter()
        .chain(given)
        .collect()
}

fn sum(list: &Value, attribute: Option<&str>, start: Option<Value>, options: Kwargs) -> Result<Value, Error> {
    let (attribute, start) = (
        attribute.or(options.get("attribute")?),
        start.or(options.get("start")?),
    );
    options.assert_all_used()?;
    list.try_iter()?
        .try_fold(start.unwrap_or(0.into()), |total, item| {
            let mut path = attribute.into_iter().flat_map(|path| path.split('.'));
            compute(
                &total,
                Rest(vec![
                    "+".into(),
                    path.try_fold(item, |item, name| item.get_attr(name))?,
                ]),
            )
        })
}

/// The least or the greatest element.
fn extreme(list: &Value, operator: &str) -> Result<Value, Error> {
    let mut all = list.try_iter()?;
    let first = all.next().unwrap_or_default();
    all.try_fold(first, |best, next| {
        Ok(if holds(&next, operator, &best)? {
            next
        } else {
            best
        })
    })
}

/// A key as a table has it. TOML and JSON have `"1"` for 1.
fn key_in(table: &Value, key: &Value) -> Value {
    let other = if key.is_number() {
        Some(key.to_string().into())
    } else {
        as_number(key).filter(|number| is_same(number, key))
    };
    let other = other.filter(|other| table.get_item(other).is_ok_and(|value| !value.is_undefined()));
    other.unwrap_or_else(|| key.clone())
}

/// A history does not distinguish a table from a list of pairs.
pub(crate) fn entries(table: &Value) -> Result<BTreeMap<Value, Value>, Error> {
    spend(size(table))?;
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
        return Ok(Vec::from_iter(collection.try_iter()?.filter(|other| !is_same(other, item))).into());
    }
    let mut entries = entries(collection)?;
    entries.remove(&key_in(collection, item));
    Ok(Value::from_pairs(entries))
}
