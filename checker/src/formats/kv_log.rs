//! Reads Porcupine's key-value logs: `{:process 0, :type :invoke, :f :append, :key "0", :value "x"}`.
//!
//! They are EDN, but an absent key reads as the empty string. Detection must therefore be strict: in other histories, an append
//! to an absent key creates a list, and a read of `nil` may constrain nothing.

use std::io::BufRead;

use super::maps::Syntax;
use super::record::{Odd, read_events};
use super::{FormatError, RawHistory, ReadOptions};
use crate::history::{Event, EventKind, Function, Process, Value};

/// Whether a text begins as such a log does. The end of the text may be missing.
pub(super) fn detect(text: &str, options: &ReadOptions) -> bool {
    let first = text.lines().next().unwrap_or_default();
    let names = |line: &str, names: [&str; 3]| names.iter().any(|name| line.contains(name));
    names(first, [":get", ":put", ":append"])
        && !names(text, [":read", ":write", ":cas"])
        && read(text.as_bytes(), options).is_ok()
}

/// Reads such a log.
///
/// # Errors
/// The first line that is not an event, that cannot follow those before it, or that Porcupine does not write.
pub(super) fn read(input: impl BufRead, options: &ReadOptions) -> Result<RawHistory, FormatError> {
    read_events(input, Syntax::Edn, options, can_hold)
}

/// Whether the log can hold the event; otherwise what is odd about it.
fn can_hold(event: &Event) -> Result<(), Odd> {
    let odd = |what: String| {
        let hint = "a key-value log supports get, put and append of strings; use the format edn for other \
             histories";
        Err((what, hint))
    };
    if event.process == Process::Nemesis {
        return Ok(());
    }
    if !matches!(event.f, Function::Read | Function::Write | Function::Append) {
        return odd(format!("a key-value log does not support `{}`", event.f));
    }
    if event.key.is_none() {
        return odd("this event has no key".to_owned());
    }
    let tells = match event.kind {
        EventKind::Invoke => event.f != Function::Read,
        EventKind::Ok => event.f == Function::Read,
        EventKind::Fail | EventKind::Info => false,
    };
    if tells && !matches!(event.value, Value::Text(_)) {
        return odd(format!(
            "`{}` has the value {}, which is not a string",
            event.f, event.value
        ));
    }
    Ok(())
}
