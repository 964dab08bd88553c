//! Tables, as spreadsheets and data frames save them: a row an operation, or a row an event.
//!
//! The separator is told from the row that names the columns; what stands above that row is skipped. An empty cell, `NaN`,
//! `None` and `null` are no value.

use std::io::BufRead;
use std::sync::Arc;

use csv::{ReaderBuilder, StringRecord, Trim};

use super::edn::{Edn, EdnReader, NextItem, Notation};
use super::maps::{Pairs, map_to_event};
use super::operations::{self, OperationCollector};
use super::order::EventCollector;
use super::record::Record;
use super::{FormatError, RawHistory};

const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

/// Lines that may stand above the one that names the columns.
const MAX_PREAMBLE_LINES: usize = 20;

/// The meaning of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RowKind {
    Event,
    Operation,
}

/// The kind of rows under these columns; none if they are none that we know.
fn row_of<'n>(names: impl Iterator<Item = &'n str> + Clone) -> Option<RowKind> {
    let has = |wanted: &str| names.clone().any(|name| name.trim().eq_ignore_ascii_case(wanted));
    if has("type") && has("f") {
        Some(RowKind::Event)
    } else {
        operations::are_fields(names).then_some(RowKind::Operation)
    }
}

/// The separator of a table; none if the text is no table that we know.
pub(super) fn detect_separator(text: &str) -> Option<char> {
    text.lines().take(MAX_PREAMBLE_LINES).find_map(|line| {
        let names = |separator: &char| {
            let names = line.split(*separator).map(|name| name.trim().trim_matches('"'));
            row_of(names).is_some()
        };
        SEPARATORS.iter().copied().find(names)
    })
}

/// Reads a table.
///
/// # Errors
/// If no row names the columns; the first row that is not what the others are.
pub(super) fn read(mut input: impl BufRead) -> Result<RawHistory, FormatError> {
    let head = input.fill_buf().map_err(|error| FormatError::input(1, &error))?;
    let nameless = || {
        let problem = "no line names the columns";
        let mend = "begin with client,op,key,value,start,end, or with process,type,f,key,value,time";
        FormatError::new(1, problem, mend)
    };
    let separator = detect_separator(&String::from_utf8_lossy(head)).ok_or_else(nameless)?;
    let mut reader = ReaderBuilder::new()
        .delimiter(separator as u8)
        .has_headers(false)
        .flexible(true)
        .trim(Trim::All)
        .from_reader(input);
    let mut columns: Option<(RowKind, Vec<Arc<str>>)> = None;
    let (mut record, mut sequence) = (Record::default(), EventCollector::default());
    let mut operations = OperationCollector::default();
    let mut row = StringRecord::new();
    loop {
        let read = reader.read_record(&mut row);
        let line = row.position().map_or(1, csv::Position::line);
        match read {
            Ok(false) => break,
            Ok(true) => {}
            Err(error) => return Err(to_format_error(&error)),
        }
        let Some((kind, names)) = &columns else {
            columns = row_of(row.iter()).map(|kind| (kind, row.iter().map(Arc::from).collect()));
            continue;
        };
        if row.iter().all(str::is_empty) {
            continue;
        }
        let pairs: Pairs = names
            .iter()
            .zip(row.iter())
            .map(|(name, text)| (Edn::Text(Arc::clone(name)), parse_cell(text, separator)))
            .collect();
        match kind {
            RowKind::Operation => operations.add_record(pairs, line)?,
            RowKind::Event => {
                let entry = map_to_event(&mut record, &mut sequence, pairs, line)?;
                sequence.push(entry);
            }
        }
    }
    match columns {
        None => Err(nameless()),
        Some((RowKind::Operation, _)) => Ok(operations.finish()),
        Some((RowKind::Event, _)) => Ok(RawHistory::of(sequence.finish()?)),
    }
}

fn to_format_error(error: &csv::Error) -> FormatError {
    let line = error.position().map_or(1, csv::Position::line);
    match error.kind() {
        csv::ErrorKind::Utf8 { .. } => FormatError::not_utf8(line),
        csv::ErrorKind::Io(error) => FormatError::input(line, error),
        _ => FormatError::new(line, error.to_string(), "save the table as CSV again"),
    }
}

/// The value of a cell.
fn parse_cell(text: &str, separator: char) -> Edn {
    match text {
        "" | "NaN" | "nan" | "None" | "null" | "NULL" | "nil" | "NA" | "<NA>" => return Edn::Nil,
        "true" | "True" | "TRUE" => return Edn::Bool(true),
        "false" | "False" | "FALSE" => return Edn::Bool(false),
        _ => {}
    }
    if let Ok(number) = text.parse() {
        return Edn::Int(number);
    }
    if text.parse::<f64>().is_ok() && !text.starts_with(|first: char| first.is_alphabetic()) {
        return Edn::Number(text.into());
    }
    // Spreadsheets separate by semicolons where the comma is the decimal mark.
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if separator == ';'
        && text
            .split_once(',')
            .is_some_and(|(whole, rest)| digits(whole) && digits(rest))
    {
        return Edn::Number(text.replace(',', ".").into());
    }
    if text.starts_with(['[', '{', '(', '"']) {
        let mut reader = EdnReader::new(text.as_bytes(), Notation::Json);
        if let (Ok(NextItem::Datum(datum)), Ok(NextItem::End)) = (reader.next(), reader.next()) {
            return datum;
        }
    }
    Edn::Text(text.into())
}
