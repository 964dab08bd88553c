//! Invariants of the history parsers that hold for arbitrary input.

use perjury_checker::formats::{FileFormat, mark_as_own, open, read_as};
use perjury_checker::{Event, History, Value};

/// Parses the bytes and returns whether they are a history.
///
/// # Panics
/// If an error has no hint or names a line that does not exist, or if the history changes when it is written and
/// read again.
pub fn judge(bytes: &[u8], format: Option<FileFormat>) -> bool {
    let lines = bytes.iter().filter(|byte| **byte == b'\n').count() as u64 + 1;
    match read_as(bytes, format) {
        Err(error) => {
            assert!((1..=lines).contains(&error.line), "{error} in {lines} lines");
            assert!(!error.problem.is_empty() && !error.mend.is_empty());
            false
        }
        Ok(parsed) => {
            assert!(parsed.torn.is_none_or(|line| (1..=lines).contains(&line)));
            // The history must still be well-formed after the recorder's conventions are applied.
            if let Ok(reading) = open(bytes, format) {
                let events = reading.history.into_events();
                let paired = History::from_events(events).map(drop);
                assert_eq!(paired, Ok(()), "{}", String::from_utf8_lossy(bytes));
            }
            let events = parsed.history.clone().into_events();
            if events.iter().all(shallow) {
                let again = again(&events, FileFormat::Jsonl).expect("what was written is a history");
                assert_eq!(again.into_events(), events);
                assert!(self::again(&events, FileFormat::Edn).is_some());
            }
            true
        }
    }
}

fn again(events: &[Event], format: FileFormat) -> Option<History> {
    let mut text = Vec::new();
    for event in events {
        let mut line = Vec::new();
        format.write(event, &mut line).ok()?;
        if text.is_empty() {
            mark_as_own(&mut line);
        }
        text.append(&mut line);
    }
    let parsed = read_as(&text[..], Some(format)).ok()?;
    parsed.torn.is_none().then_some(parsed.history)
}

/// Whether the event's values are within the JSON parser's nesting limit.
fn shallow(event: &Event) -> bool {
    fn depth(value: &Value) -> usize {
        match value {
            Value::List(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
            _ => 0,
        }
    }
    depth(&event.value) < 100 && event.observed.as_ref().is_none_or(|value| depth(value) < 100)
}
