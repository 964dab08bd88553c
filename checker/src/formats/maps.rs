//! Texts of maps, one after the other or in one vector: the events of Jepsen, Knossos and Elle in EDN and JSON.

use std::io::BufRead;

use super::edn::{Edn, EdnReader, NextItem, Notation};
use super::order::EventCollector;
use super::record::{Record, to_value};
use super::{FormatError, RawHistory};
use crate::history::Event;

/// The entries of a map.
pub(super) type Pairs = Vec<(Edn, Edn)>;

/// A defect of an event, and its remedy.
pub(super) type Odd = (String, &'static str);

/// Reads events. A last one that was cut short is left out; so may be the end of the vector.
///
/// # Errors
/// The first datum that is not an event, that is at odds with others, or that `belongs` refuses.
pub(super) fn read_events(
    input: impl BufRead,
    notation: Notation,
    belongs: impl Fn(&Event) -> Result<(), Odd>,
) -> Result<RawHistory, FormatError> {
    let mut record = Record::default();
    let mut sequence = EventCollector::default();
    let torn = for_each_map(input, notation, |pairs, line| {
        let entry = map_to_event(&mut record, &mut sequence, pairs, line)?;
        belongs(&entry.event).map_err(|(problem, mend)| FormatError::new(line, problem, mend))?;
        sequence.push(entry);
        Ok(())
    })?;
    Ok(RawHistory {
        torn,
        is_native: record.own,
        ..RawHistory::of(sequence.finish()?)
    })
}

/// The event that a map tells, after a sequence of others.
pub(super) fn map_to_event(
    record: &mut Record,
    sequence: &mut EventCollector,
    pairs: Pairs,
    line: u64,
) -> Result<super::order::RawEvent, FormatError> {
    let clock = record.clock;
    let entry = record.parse_event(pairs, line)?;
    if clock != record.clock {
        sequence.rescale_times(record.clock);
    }
    Ok(entry)
}

/// Hands each map of a text to `take`, with its line; gives the line of the last if it was cut short.
///
/// # Errors
/// The first datum that is no map, and whatever `take` refuses.
pub(super) fn for_each_map(
    input: impl BufRead,
    notation: Notation,
    mut take: impl FnMut(Pairs, u64) -> Result<(), FormatError>,
) -> Result<Option<u64>, FormatError> {
    let mut reader = EdnReader::new(input, notation);
    let inside = reader.enter_sequence()?;
    loop {
        let line = reader.skip_to_datum()?;
        let next = match reader.next() {
            Ok(next) => next,
            Err(error) if reader.hit_end() => {
                if line < reader.last_line() {
                    let mend = "add the missing bracket or quotation mark, or remove what was cut short";
                    let problem = format!("what begins here never ends: {}", error.problem);
                    return Err(FormatError::new(line, problem, mend));
                }
                return Ok(Some(line));
            }
            Err(error) => return Err(error),
        };
        match next {
            NextItem::Datum(Edn::Map(pairs)) => take(pairs, line)?,
            NextItem::Datum(other) => {
                return Err(FormatError::new(
                    line,
                    format!("an event must be a map, not {}", to_value(&other)),
                    "write {:process 0, :type :invoke, …}",
                ));
            }
            NextItem::Close(_) if inside => {
                let line = reader.skip_to_datum()?;
                if reader.next()? == NextItem::End {
                    return Ok(None);
                }
                let problem = "something stands behind the vector";
                return Err(FormatError::new(
                    line,
                    problem,
                    "keep one vector, or one map a line",
                ));
            }
            NextItem::Close(close) => {
                return Err(FormatError::new(
                    line,
                    format!("{close:?} closes nothing"),
                    "remove it",
                ));
            }
            NextItem::End => return Ok(inside.then_some(reader.last_line())),
        }
    }
}
