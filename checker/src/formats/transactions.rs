//! Histories of transactions, in JSON or EDN, read straight into [`Transactions`]: a million need no more memory than what
//! they wrote.
//!
//! Events are maps with `process`, `type` and `value`, one after the other or in one vector. A history may consist of
//! completions alone; then nothing is known of when its transactions began.

use std::io::BufRead;

use rustc_hash::FxHashMap;

use super::FormatError;
use super::lines::LineReader;
use super::scan::{Scalar, ScanError, Scanner};
use crate::history::{Moment, Outcome, Value};
use crate::transactions::{Object, Transactions};

/// The contents of a file of transactions.
#[derive(Clone, Debug, Default)]
pub struct ReadTransactions {
    /// The transactions.
    pub transactions: Transactions,
    /// Whether the file can be taken as it stands. It cannot if events are out of order, tie in time, lack their invocations or
    /// have unusual fields: [`open`](super::open) reads those.
    pub plain: bool,
    /// The number of the last line if it was cut short and left out.
    pub torn: Option<u64>,
}

/// Reads transactions as they come.
///
/// # Errors
/// The first line that is no event of a transaction, or at which the input failed.
pub fn read(input: impl BufRead) -> Result<ReadTransactions, FormatError> {
    let mut lines = LineReader::new(input);
    let mut recorder = TransactionCollector::default();
    // What was read and not yet understood: an event may go over several lines.
    let mut open: Vec<u8> = Vec::new();
    let mut began = 1;
    while lines.advance()? {
        let text = if open.is_empty() {
            began = lines.number();
            lines.bytes()
        } else {
            open.extend_from_slice(lines.bytes());
            &open
        };
        let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
        let mut scanner = Scanner::new(text);
        let rest = loop {
            let at = scanner.at();
            match recorder.add_event(&mut scanner) {
                Ok(true) => {}
                Ok(false) => break text.len(),
                Err(ScanError::Short) => break at,
                Err(ScanError::Odd(problem)) => {
                    let mend = "write {\"process\": 0, \"type\": \"ok\", \"value\": [[\"append\", \"x\", 1], [\"r\", \"y\", [2]]]}";
                    return Err(FormatError::new(lines.number(), problem, mend));
                }
            }
        };
        open = text[rest..].to_vec();
    }
    recorder.finish();
    let torn = (!open.trim_ascii().is_empty()).then_some(began);
    Ok(ReadTransactions {
        transactions: recorder.transactions,
        plain: !recorder.unusual,
        torn,
    })
}

/// The kind of content that a file's beginning shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recognised {
    /// Transactions of `r`, `append` and `w`.
    Transactions,
    /// The same, called reads and writes: Jepsen's test for long forks.
    LongFork,
    /// Reads of all accounts at once.
    Bank,
}

/// Tells from the beginning of a file whether it holds transactions.
pub fn recognise(head: &[u8]) -> Option<Recognised> {
    let mut scanner = Scanner::new(head.strip_prefix(b"\xef\xbb\xbf").unwrap_or(head));
    while let Ok(Some(event)) = TransactionEvent::read(&mut scanner) {
        let Some(value) = event.value else { continue };
        let mut value = Scanner::new(value);
        match value.open() {
            Some(b'{') if event.f == b"read" => return Some(Recognised::Bank),
            Some(b'[' | b'(') => {}
            _ => continue,
        }
        if value.open().is_none() {
            continue;
        }
        match value.read_scalar() {
            Ok(Scalar::Text(b"append" | b"r" | b"w")) if matches!(event.f, b"read" | b"write") => {
                return Some(Recognised::LongFork);
            }
            Ok(Scalar::Text(b"append" | b"r" | b"w")) => return Some(Recognised::Transactions),
            _ => return None,
        }
    }
    None
}

/// The parts of an event that count.
#[derive(Default)]
struct TransactionEvent<'a> {
    process: Option<u64>,
    nemesis: bool,
    kind: &'a [u8],
    f: &'a [u8],
    node: Option<&'a [u8]>,
    index: Option<u64>,
    time: Option<u64>,
    /// Whether a field is spelled in a way that only the general reader understands.
    unusual: bool,
    version: Option<u64>,
    value: Option<&'a [u8]>,
}

impl<'a> TransactionEvent<'a> {
    /// The next event; none if there is nothing but white space and the brackets of a vector around all.
    fn read(scanner: &mut Scanner<'a>) -> Result<Option<Self>, ScanError> {
        if !scanner.next_map()? {
            return Ok(None);
        }
        let mut event = TransactionEvent::default();
        while let Some(name) = scanner.next_name()? {
            match name {
                b"value" => event.value = Some(scanner.read_datum()?),
                b"process" => match scanner.read_scalar()? {
                    Scalar::Text(b"nemesis") => event.nemesis = true,
                    other => event.process = event.parse_number(other),
                },
                b"index" => event.index = event.parse_number(scanner.read_scalar()?),
                b"time" => event.time = event.parse_number(scanner.read_scalar()?),
                b"version" => event.version = event.parse_number(scanner.read_scalar()?),
                b"type" => event.kind = scanner.read_scalar()?.text().unwrap_or_default(),
                b"f" => event.f = scanner.read_scalar()?.text().unwrap_or_default(),
                b"node" => event.node = scanner.read_scalar()?.text(),
                other => {
                    event.unusual |= other.first().is_some_and(u8::is_ascii_uppercase);
                    scanner.read_datum()?;
                }
            }
        }
        Ok(Some(event))
    }

    /// A field that counts something; none for null and for Jepsen's -1.
    #[inline(always)]
    fn parse_number(&mut self, scalar: Scalar) -> Option<u64> {
        match scalar {
            Scalar::Int(number @ -1..) => return u64::try_from(number).ok(),
            other => self.unusual |= other != Scalar::Nil,
        }
        None
    }
}

/// An invocation that has not ended.
struct OpenInvocation {
    operation: usize,
    at: Moment,
    node: Option<Vec<u8>>,
    value: Vec<u8>,
}

#[derive(Default)]
struct TransactionCollector {
    transactions: Transactions,
    lists: RecentLists,
    pending: FxHashMap<u64, OpenInvocation>,
    /// Buffers of those that ended.
    spare: Vec<Vec<u8>>,
    operations: usize,
    index: u64,
    time: u64,
    /// The index that the file gave to the last event.
    last_index: Option<u64>,
    /// The time of the last completion.
    last_end: Option<u64>,
    /// Whether the file cannot be taken as it stands.
    unusual: bool,
    /// Whether any event tells its process.
    names_processes: bool,
}

/// The process of events that do not tell theirs: they have to come one after the other.
const NAMELESS: u64 = u64::MAX;

impl TransactionCollector {
    /// Takes the next event. False if there is none.
    fn add_event(&mut self, scanner: &mut Scanner) -> Result<bool, ScanError> {
        let Some(event) = TransactionEvent::read(scanner)? else {
            return Ok(false);
        };
        if event.nemesis {
            return Ok(true);
        }
        self.unusual |= event.unusual;
        self.unusual |= match (event.index, event.time) {
            (Some(index), _) => self.last_index.replace(index).is_some_and(|last| last >= index),
            (None, Some(time)) => time < self.time || event.kind == b"invoke" && self.last_end == Some(time),
            (None, None) => false,
        };
        self.time = self.time.max(event.time.unwrap_or(0));
        let at = Moment {
            index: self.index,
            time: self.time,
        };
        self.index += 1;
        let process = event.process.unwrap_or(NAMELESS);
        self.names_processes |= process != NAMELESS;
        let outcome = match event.kind {
            b"invoke" => {
                let mut value = self.spare.pop().unwrap_or_default();
                value.clear();
                value.extend_from_slice(event.value.unwrap_or_default());
                let node = event.node.map(<[u8]>::to_vec);
                let operation = self.operations;
                self.operations += 1;
                if self
                    .pending
                    .insert(
                        process,
                        OpenInvocation {
                            operation,
                            at,
                            node,
                            value,
                        },
                    )
                    .is_some()
                {
                    return Err(ScanError::Odd(match process {
                        NAMELESS => "transactions that do not tell their process overlap".to_owned(),
                        process => {
                            format!("process {process} begins a transaction before its last one ended")
                        }
                    }));
                }
                return Ok(true);
            }
            b"ok" => Outcome::Ok,
            b"fail" => Outcome::Fail,
            b"info" => Outcome::Info,
            other => {
                let other = String::from_utf8_lossy(other);
                return Err(ScanError::Odd(format!(
                    "the type is {other:?}, not invoke, ok, fail or info"
                )));
            }
        };
        let pending = self.pending.remove(&process);
        self.unusual |= pending.is_none();
        self.last_end = event.time;
        let own = event.value.filter(|value| !matches!(*value, b"null" | b"nil"));
        let asked = pending.as_ref().map(|pending| &*pending.value);
        let (steps, ok) = match outcome {
            Outcome::Ok => (own.or(asked), own.is_some()),
            _ => (asked.filter(|asked| !asked.is_empty()).or(own), false),
        };
        let node = event
            .node
            .or(pending.as_ref().and_then(|pending| pending.node.as_deref()));
        let node = node.map(String::from_utf8_lossy);
        let invoked = pending.as_ref().map(|pending| pending.at);
        let operation = pending
            .as_ref()
            .map_or(self.operations, |pending| pending.operation);
        self.operations += usize::from(pending.is_none());
        self.transactions
            .begin_transaction(operation, process, node.as_deref(), invoked, Some(at), outcome);
        self.transactions.stands_at(event.version);
        steps_of(
            &mut self.transactions,
            &mut self.lists,
            steps.unwrap_or_default(),
            ok,
        )?;
        self.spare.extend(pending.map(|pending| pending.value));
        Ok(true)
    }

    /// Adds those that never ended.
    fn finish(&mut self) {
        if !self.names_processes {
            self.transactions.are_of_one_process();
        }
        let mut pending: Vec<_> = std::mem::take(&mut self.pending).into_iter().collect();
        pending.sort_by_key(|(_, pending)| pending.at);
        for (process, pending) in pending {
            let node = pending.node.as_deref().map(String::from_utf8_lossy);
            self.transactions.begin_transaction(
                pending.operation,
                process,
                node.as_deref(),
                Some(pending.at),
                None,
                Outcome::Info,
            );
            if steps_of(&mut self.transactions, &mut self.lists, &pending.value, false).is_err() {
                self.transactions.forget();
            }
        }
    }
}

/// The last list that was read of each of some keys. Most reads repeat it and add a few elements: only those are parsed.
#[derive(Default)]
struct RecentLists([RecentList; 32]);

#[derive(Default)]
struct RecentList {
    key: u32,
    /// The text between its brackets.
    text: Vec<u8>,
    elements: Vec<u32>,
}

impl RecentLists {
    /// Reads a list whose opening bracket was taken, as a step of the last transaction.
    fn read(
        &mut self,
        scanner: &mut Scanner,
        key: u32,
        transactions: &mut Transactions,
    ) -> Result<(), ScanError> {
        let list = &mut self.0[key as usize % self.0.len()];
        if list.key != key || !scanner.skip_data(&list.text) {
            list.key = key;
            list.text.clear();
            list.elements.clear();
        }
        let (from, mut to) = (scanner.at(), scanner.at());
        while !scanner.close() {
            list.elements
                .push(transactions.intern_element(key, &scanner.read_scalar()?.value()));
            to = scanner.at();
        }
        list.text.extend_from_slice(scanner.slice(from..to));
        transactions.read_list(key, &list.elements);
        Ok(())
    }
}

/// Adds the steps of a transaction. What it read counts if it ended well.
fn steps_of(
    transactions: &mut Transactions,
    lists: &mut RecentLists,
    text: &[u8],
    ended_well: bool,
) -> Result<(), ScanError> {
    let scanner = &mut Scanner::new(text);
    let odd = || {
        ScanError::Odd(
            "the value is no list of steps such as [\"append\", \"x\", 1] or [\"r\", \"x\", null]".to_owned(),
        )
    };
    if text.is_empty() || matches!(text, b"null" | b"nil") {
        return Ok(());
    }
    scanner.open().filter(|open| *open != b'{').ok_or_else(odd)?;
    while !scanner.close() {
        scanner.open().ok_or_else(odd)?;
        let object = if scanner.skip_data(b"\"r\"") {
            None
        } else if scanner.skip_data(b"\"append\"") {
            Some(Object::Lists)
        } else {
            match scanner.read_scalar()? {
                Scalar::Text(b"append") => Some(Object::Lists),
                Scalar::Text(b"w" | b"write") => Some(Object::Registers),
                Scalar::Text(b"r" | b"read") => None,
                _ => return Err(odd()),
            }
        };
        let key = scanner.read_scalar()?.value();
        match object {
            Some(object) => {
                let key = transactions.intern_key(&key);
                transactions.write(object, key, &scanner.read_scalar()?.value());
            }
            None if !ended_well => {
                while !scanner.close() {
                    scanner.read_datum()?;
                }
                continue;
            }
            None => {
                let key = transactions.intern_key(&key);
                if scanner.close() {
                    transactions.read_value(key, &Value::Nil);
                    continue;
                }
                if scanner.open().is_some() {
                    lists.read(scanner, key, transactions)?;
                } else {
                    transactions.read_value(key, &scanner.read_scalar()?.value());
                }
            }
        }
        if !scanner.close() {
            return Err(odd());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_alike_whatever_was_read_before() {
        let lists = [
            "", "1", "12", "1,2", "1,23", "1 2 ", "1,2,3", "1.5", r#""1""#, r#""1,2""#, "nil",
        ];
        let elements_of_last = |texts: &[&str]| {
            let (mut recent, mut transactions) = (RecentLists::default(), Transactions::default());
            let key = transactions.intern_key(&Value::Nil);
            // All are read first, so that elements have the same numbers every time.
            for (place, text) in lists.iter().chain(texts).enumerate() {
                if place <= lists.len() {
                    recent = RecentLists::default();
                }
                let text = format!("{text}]");
                recent
                    .read(&mut Scanner::new(text.as_bytes()), key, &mut transactions)
                    .expect("a list");
            }
            recent.0[0].elements.clone()
        };
        for (before, list) in lists.iter().flat_map(|before| lists.map(|list| (before, list))) {
            assert_eq!(
                elements_of_last(&[before, list, list]),
                elements_of_last(&[list]),
                "{list} after {before}"
            );
        }
    }
}
