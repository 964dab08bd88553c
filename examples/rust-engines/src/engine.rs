//! What the host needs from a storage engine.

use std::ops::Bound;
use std::str::FromStr;

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
pub type Entry = (Vec<u8>, Vec<u8>);
/// Returns the next entry. An engine that can seek first moves to the given key, if there is one.
pub type Cursor<'a> = &'a mut dyn FnMut(Option<&[u8]>) -> Result<Option<Entry>>;
pub type Visitor<'a> = &'a mut dyn FnMut(Cursor) -> Result<()>;

#[derive(Default)]
pub struct Range<'a> {
    pub start: &'a [u8],
    pub end: &'a [u8],
    /// Whether the range includes `end`.
    pub inclusive: bool,
    pub descending: bool,
}

impl Range<'_> {
    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        let end = if self.inclusive {
            Bound::Included
        } else {
            Bound::Excluded
        };
        (Bound::Included(self.start), end(self.end))
    }

    pub fn next<T>(&self, entries: &mut impl DoubleEndedIterator<Item = T>) -> Option<T> {
        if self.descending {
            entries.next_back()
        } else {
            entries.next()
        }
    }
}

pub trait Engine: Send + Sync {
    fn begin(&self, writes: bool) -> Result<Box<dyn Transaction + '_>>;

    /// Reads outside a transaction, if the engine can: from an explicit snapshot, or with plain calls.
    fn reader(&self, _snapshot: bool) -> Result<Box<dyn Transaction + '_>> {
        self.begin(false)
    }

    /// Whether a writer waits for other writers, and maintenance for all transactions.
    fn takes_locks(&self) -> bool {
        false
    }

    /// Returns false if there is no such task. Tasks run one at a time.
    fn maintain(&self, task: &str) -> Result<bool>;

    /// The engine's own integrity check, if it has one.
    fn is_intact(&self) -> Result<bool> {
        Ok(true)
    }

    fn close(self: Box<Self>) -> Result<()>;
}

/// Dropping a transaction rolls it back.
pub trait Transaction {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>>;

    fn with_cursor(&self, range: &Range, visit: Visitor) -> Result<()>;

    /// The entries in `start..end`.
    fn scan(&self, start: &[u8], end: &[u8]) -> Result<Vec<Entry>> {
        let mut entries = Vec::new();
        self.with_cursor(
            &Range {
                start,
                end,
                ..Range::default()
            },
            &mut |cursor| {
                while let Some(entry) = cursor(None)? {
                    entries.push(entry);
                }
                Ok(())
            },
        )?;
        Ok(entries)
    }

    /// `None` deletes the key.
    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()>;

    fn delete_range(&mut self, start: &[u8], end: &[u8]) -> Result<()> {
        self.scan(start, end)?
            .iter()
            .try_for_each(|(key, _)| self.put(key, None))
    }

    fn savepoint(&mut self) -> Result<()> {
        Err("the engine has no savepoints".into())
    }

    /// Rolls back to the latest savepoint.
    fn undo(&mut self) -> Result<()> {
        Err("the engine has no savepoints".into())
    }

    /// Returns true once the writes are durable, and false after a conflict.
    fn commit(self: Box<Self>) -> Result<bool>;
}

/// The value of the program's argument `NAME=VALUE`.
pub fn setting<T: FromStr>(name: &str) -> Result<T> {
    std::env::args()
        .find_map(|argument| argument.strip_prefix(&format!("{name}="))?.parse().ok())
        .ok_or_else(|| format!("the setting '{name}' is missing or invalid").into())
}
