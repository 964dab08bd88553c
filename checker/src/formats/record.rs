//! An event from named fields, as recorders of all sorts write them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::FormatError;
use super::clock::TimeUnit;
use super::edn::Edn;
use super::order::RawEvent;
use crate::history::{Event, EventKind, Function, Process, Value};

/// Makes events, and keeps one copy of each name.
#[derive(Debug, Default)]
pub(super) struct Record {
    names: BTreeSet<Arc<str>>,
    pub clock: TimeUnit,
    /// Whether an event said that the file is Perjury's own, in which nothing has to be guessed.
    pub own: bool,
}

impl Record {
    /// The event that these fields tell.
    ///
    /// # Errors
    /// If there is no type or, for an invocation, no function, or if one of them is not what it should be.
    pub(super) fn parse_event(&mut self, pairs: Vec<(Edn, Edn)>, line: u64) -> Result<RawEvent, FormatError> {
        let wrong = |problem: String| FormatError::new(line, problem, "an event needs process, type and f");
        let (mut process, mut kind, mut f, mut key) = (None, None, None, None);
        let (mut index, mut time) = (None, Ok(None));
        let (mut carried, mut error, mut node, mut observed, mut version) =
            (Value::Nil, None, None, None, None);
        for (name, datum) in pairs {
            let (Edn::Keyword(name) | Edn::Text(name)) = name else {
                continue;
            };
            let name = normalize_name(&name);
            match (&*name, &datum) {
                ("process", Edn::Nil) => {}
                ("process", datum) => process = Some(parse_process(datum, line)?),
                ("type", Edn::Keyword(name) | Edn::Text(name)) => {
                    kind = Some(match &*normalize_name(name) {
                        "invoke" => EventKind::Invoke,
                        "ok" => EventKind::Ok,
                        "fail" => EventKind::Fail,
                        "info" => EventKind::Info,
                        _ => {
                            return Err(wrong(format!(
                                "the type is {name:?}, not invoke, ok, fail or info"
                            )));
                        }
                    });
                }
                ("f", Edn::Keyword(name) | Edn::Text(name)) => f = Some(self.intern_name(name)),
                ("value", datum) => carried = to_value(datum),
                ("key", Edn::Nil) => {}
                ("key", datum) => key = Some(self.intern_name(&to_text(datum))),
                ("error", Edn::Nil) => {}
                ("error", datum) => error = Some(self.intern_name(&to_text(datum))),
                ("node", Edn::Nil) => {}
                ("node", datum) => node = Some(self.intern_name(&to_text(datum))),
                ("observed", datum) => observed = Some(to_value(datum)),
                ("version", datum) => {
                    version = whole_in_words(datum).and_then(|number| u64::try_from(number).ok())
                }
                ("index", Edn::Nil) => {}
                ("index", datum) => {
                    let number = whole_in_words(datum).ok_or_else(|| {
                        let problem = format!("the index {} is no whole number", to_value(datum));
                        FormatError::new(line, problem, "count events from 0, without separators")
                    })?;
                    index = u64::try_from(number).ok();
                }
                ("time", datum) => time = self.clock.read(datum, line),
                ("perjury", Edn::Int(_)) => self.own = true,
                _ => {}
            }
        }
        // A time that decides no order may be anything.
        let time = match index.is_some() || process == Some(Process::Nemesis) {
            true => time.unwrap_or_default(),
            false => time?,
        };
        // Elle's histories of transactions may go without.
        let f = f
            .map(|name| match process {
                Some(Process::Nemesis) => Function::from(name),
                _ => parse_function(&name),
            })
            .or_else(|| is_transaction(&carried).then_some(Function::Txn));
        let Some(kind) = kind else {
            return Err(wrong("this event lacks its type".to_owned()));
        };
        if f.is_none() && kind == EventKind::Invoke {
            return Err(wrong("this event lacks its function, f".to_owned()));
        }
        Ok(RawEvent {
            indexed: index.is_some(),
            timed: time.is_some(),
            owned: process.is_some(),
            named: f.is_some(),
            line,
            event: Event {
                index: index.unwrap_or(0),
                time: time.unwrap_or(0),
                process: process.unwrap_or(Process::Client(0)),
                node,
                kind,
                f: f.unwrap_or(Function::Read),
                key,
                value: carried,
                error,
                observed,
                version,
                quorum: None,
            },
        })
    }

    /// Replaces a text by the first copy of it, so that a long history holds each only once.
    pub(super) fn intern_text(&mut self, name: &mut Option<Arc<str>>) {
        if let Some(text) = name {
            match self.names.get(text) {
                Some(known) => *text = Arc::clone(known),
                None => drop(self.names.insert(Arc::clone(text))),
            }
        }
    }

    /// The one copy of a name.
    pub(super) fn intern_name(&mut self, name: &str) -> Arc<str> {
        match self.names.get(name) {
            Some(known) => Arc::clone(known),
            None => {
                let name: Arc<str> = name.into();
                self.names.insert(Arc::clone(&name));
                name
            }
        }
    }
}

/// A name in lower case, without space around it.
pub(super) fn normalize_name(name: &Arc<str>) -> Arc<str> {
    if name
        .bytes()
        .any(|byte| byte.is_ascii_uppercase() || byte.is_ascii_whitespace())
    {
        name.trim().to_ascii_lowercase().into()
    } else {
        Arc::clone(name)
    }
}

/// The function that a recorder's name stands for: in whatever case, and by whichever usual name.
pub(super) fn parse_function(name: &Arc<str>) -> Function {
    let name = normalize_name(name);
    match &*name {
        "set" => Function::Write,
        "del" => Function::Delete,
        "compare-and-set" | "compare_and_set" | "compareandset" | "compare-and-swap" | "compare_and_swap"
        | "compareandswap" => Function::Cas,
        "inc" | "incr" => Function::Increment,
        "dec" | "decr" => Function::from("decrement"),
        "lock" => Function::from("acquire"),
        "unlock" => Function::from("release"),
        _ => Function::from(name),
    }
}

fn parse_process(datum: &Edn, line: u64) -> Result<Process, FormatError> {
    let wrong = |problem: String, mend: &str| Err(FormatError::new(line, problem, mend));
    if let Some(number) = whole_in_words(datum) {
        return match u64::try_from(number) {
            Ok(number) => Ok(Process::Client(number)),
            Err(_) => wrong(
                format!("process {number} is negative"),
                "number the clients' processes from 0",
            ),
        };
    }
    match datum {
        Edn::Keyword(name) | Edn::Text(name) if &*normalize_name(name) == "nemesis" => Ok(Process::Nemesis),
        other => wrong(
            format!("process {} is no number", to_value(other)),
            "number the clients' processes; the only one that has a name is the nemesis",
        ),
    }
}

/// A whole number, also where it was written with a point.
pub(super) fn whole_number(datum: &Edn) -> Option<i128> {
    match datum {
        Edn::Int(number) => Some((*number).into()),
        Edn::Number(digits) => digits
            .parse()
            .ok()
            .or_else(|| whole_float(digits).map(i128::from)),
        _ => None,
    }
}

/// The greatest integers up to which all are numbers with a point, too.
const MAX_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;

/// The same, also where it was written as a text.
fn whole_in_words(datum: &Edn) -> Option<i128> {
    match datum {
        Edn::Text(text) => text.trim().parse().ok(),
        datum => whole_number(datum),
    }
}

pub(super) fn whole_float(digits: &str) -> Option<i64> {
    let number: f64 = digits.parse().ok()?;
    (number.fract() == 0.0 && number.abs() <= MAX_EXACT_INTEGER).then_some(number as i64)
}

/// A datum as a value. A number that is whole is the same with and without a point.
pub(super) fn to_value(datum: &Edn) -> Value {
    match datum {
        Edn::Nil => Value::Nil,
        Edn::Bool(truth) => Value::Bool(*truth),
        Edn::Int(number) => Value::Int(*number),
        Edn::Number(text) => match whole_float(text) {
            Some(number) if text.contains(['.', 'e', 'E']) => Value::Int(number),
            _ => Value::Text(Arc::clone(text)),
        },
        Edn::Text(text) | Edn::Keyword(text) | Edn::Symbol(text) => Value::Text(Arc::clone(text)),
        Edn::Items(items) => Value::List(items.iter().map(to_value).collect()),
        // Sets and maps are the same in whatever order they are written.
        Edn::Set(items) => {
            let mut items: Vec<Value> = items.iter().map(to_value).collect();
            items.sort_unstable();
            Value::from(items)
        }
        Edn::Map(pairs) => {
            let pair = |(key, datum): &(Edn, Edn)| Value::from(vec![to_value(key), to_value(datum)]);
            let mut pairs: Vec<Value> = pairs.iter().map(pair).collect();
            pairs.sort_unstable();
            Value::from(pairs)
        }
    }
}

/// Whether a value is a list of micro-operations: `[["append", "x", 1], ["r", "y", null]]`.
fn is_transaction(value: &Value) -> bool {
    let step = |step: &Value| match step {
        Value::List(parts) => matches!(&**parts, [Value::Text(_), _] | [Value::Text(_), _, _]),
        _ => false,
    };
    matches!(value, Value::List(steps) if !steps.is_empty() && steps.iter().all(step))
}

/// A key or an error as text: texts and keywords without quotes and colons.
pub(super) fn to_text(datum: &Edn) -> String {
    match to_value(datum) {
        Value::Text(text) => text.to_string(),
        other => other.to_string(),
    }
}
