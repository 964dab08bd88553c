//! A history as its recorder meant it, with what had to be chosen to read it.

use std::io::BufRead;

use super::order::{Order, OrderedHistory};
use super::{
    FileFormat, FormatError, Notes, Parsed, RawHistory, ReadOptions, clock, conventions, input, tuples,
};
use crate::history::{Function, History, Operation, Value};
use crate::models::{ModelOptions, NilRead};

/// Where a file has the keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Keys {
    /// In a field of their own, or there are none.
    #[default]
    Field,
    /// In the values, as `[key value]`.
    Values,
}

/// A history that was read as its recorder meant it, and what was a choice.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// The history.
    pub history: History,
    /// The same with keys where values are pairs, if nothing says whether these begin with a key.
    pub apart: Option<History>,
    /// The same with events in the order of their lines, if nothing else says what came before what: in `history`, whatever
    /// may have overlapped does.
    pub in_order: Option<Box<Reading>>,
    /// Where the keys stood.
    pub keys: Keys,
    /// The format; none if the history is from no file.
    pub format: Option<FileFormat>,
    /// The initial value that the format has.
    pub initial: Option<Value>,
    /// The meaning of a read of `nil`, where the format or the file gives it.
    pub nil_read: Option<NilRead>,
    /// By what events were put in order, if they did not stand in it.
    pub sorted_by: Option<Order>,
    /// Whether only completions were there. An operation may have begun as soon as its process was free.
    pub completions_only: bool,
    /// The second of the file's clock from which times are counted, if that clock began long before the history.
    pub time_origin_s: Option<u64>,
    /// Operations whose outcome is unknown and that may have written whatever it was.
    pub blind: usize,
    /// The number of the last line if it was cut short and left out.
    pub torn: Option<u64>,
}

impl Reading {
    /// A history that needs no interpretation: a run's own.
    pub fn of(history: History) -> Self {
        Reading {
            history,
            nil_read: Some(NilRead::Absent),
            ..Reading::default()
        }
    }
}

/// Reads a history as its recorder meant it, in the format that is given or else the one that its beginning shows.
///
/// ```
/// let file = "{:process 0, :type :ok, :f :write, :value [1 5], :time 20}
/// {:process 0, :type :invoke, :f :write, :value [1 5], :time 10}
/// {:process 1, :type :invoke, :f :read, :value [1 nil], :time 30}
/// ";
/// let reading = perjury_checker::formats::open(file.as_bytes(), None)?;
/// assert_eq!(reading.sorted_by, Some(perjury_checker::formats::Order::Time));
/// assert_eq!(reading.history.operations[0].key.as_deref(), Some("1"));
/// # Ok::<(), perjury_checker::formats::FormatError>(())
/// ```
///
/// # Errors
/// If the format cannot be told; and the first line that is malformed, or at which the input failed.
pub fn open(input: impl BufRead, format: Option<FileFormat>) -> Result<Reading, FormatError> {
    Ok(open_with(input, &ReadOptions::new(format))?.0)
}

/// The same as [`open`] with more options; also returns what was not used.
///
/// # Errors
/// Those of [`open`], and a mapping of a field that does not apply to the file.
pub fn open_with(input: impl BufRead, options: &ReadOptions) -> Result<(Reading, Notes), FormatError> {
    let (format, input) = input::prepare(input, options)?;
    let mut raw = format.read_raw(input, options)?;
    let notes = std::mem::take(&mut raw.notes);
    let Some(loose) = raw.sequenced.with_widened_windows() else {
        return Ok((interpret_events(format, raw)?, notes));
    };
    let in_order = RawHistory {
        sequenced: std::mem::replace(&mut raw.sequenced, loose),
        notes: Notes::default(),
        lost_key: None,
        ..raw
    };
    let reading = Reading {
        in_order: Some(Box::new(interpret_events(format, in_order)?)),
        ..interpret_events(format, raw)?
    };
    Ok((reading, notes))
}

/// Interprets events that stand in order.
fn interpret_events(format: FileFormat, raw: RawHistory) -> Result<Reading, FormatError> {
    let options = format.options();
    let (own, certain) = (raw.is_native || format == FileFormat::KvLog, raw.certain);
    let said = own || certain || format == FileFormat::EtcdOperations;
    let mut sequenced = raw.sequenced;
    let mut reading = Reading {
        format: Some(format),
        initial: options.initial,
        nil_read: said.then_some(NilRead::Absent),
        sorted_by: sequenced.sorted_by,
        completions_only: sequenced.instants,
        time_origin_s: clock::shift_origin(&mut sequenced.history),
        torn: raw.torn,
        ..Reading::default()
    };
    let mut lost_key = raw.lost_key;
    if !own {
        if !certain {
            conventions::distrust_errors(&mut sequenced);
        }
        match tuples::detect_keys(&mut sequenced)? {
            tuples::KeyLocation::Elsewhere => {}
            tuples::KeyLocation::Inside => {
                tuples::take_apart(&mut sequenced.history);
                (reading.keys, lost_key) = (Keys::Values, None);
            }
            tuples::KeyLocation::Perhaps => {
                let mut apart = OrderedHistory {
                    history: sequenced.history.clone(),
                    lines: sequenced.lines.clone(),
                    ..OrderedHistory::default()
                };
                tuples::take_apart(&mut apart.history);
                conventions::normalize_operations(&mut apart);
                reading.apart = Some(apart.history);
            }
        }
        reading.blind = conventions::normalize_operations(&mut sequenced);
    }
    reading.history = sequenced.history;
    lost_key.map_or(Ok(reading), Err)
}

/// The same without what [`open`] tells besides. Perjury's own format is taken as it stands.
pub(super) fn parse_events(format: FileFormat, raw: RawHistory) -> Result<Parsed, FormatError> {
    let (mut sequenced, mut lost_key) = (raw.sequenced, raw.lost_key);
    if let Some(loose) = sequenced.with_widened_windows().filter(|_| sequenced.instants) {
        sequenced = loose;
    }
    if !raw.is_native && !matches!(format, FileFormat::Jsonl | FileFormat::KvLog) {
        if !raw.certain {
            conventions::distrust_errors(&mut sequenced);
        }
        match tuples::detect_keys(&mut sequenced)? {
            tuples::KeyLocation::Elsewhere => {}
            tuples::KeyLocation::Inside => {
                tuples::take_apart(&mut sequenced.history);
                lost_key = None;
            }
            tuples::KeyLocation::Perhaps => refuse_ambiguous_cas(&sequenced)?,
        }
        conventions::normalize_operations(&mut sequenced);
    }
    if let Some(error) = lost_key {
        return Err(error);
    }
    let options = format.options();
    Ok(Parsed {
        history: sequenced.history,
        options: match raw.is_native {
            true => ModelOptions {
                nil_read: NilRead::Absent,
                ..options
            },
            false => options,
        },
        torn: raw.torn,
    })
}

/// Refuses a compare-and-set that may begin with a key, or not.
fn refuse_ambiguous_cas(sequenced: &OrderedHistory) -> Result<(), FormatError> {
    let swaps = |operation: &&Operation| operation.f == Function::Cas;
    match sequenced.history.operations.iter().find(swaps) {
        None => Ok(()),
        Some(cas) => Err(FormatError::new(
            sequenced.invocation_line(cas.id),
            format!(
                "{} may be a key with a compare-and-set, or the compare-and-set itself",
                cas.argument
            ),
            "give each event its :key, which may be the same for all",
        )),
    }
}
