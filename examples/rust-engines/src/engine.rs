//! What the host needs from a storage engine.

use std::str::FromStr;

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
pub type Entry = (Vec<u8>, Vec<u8>);

pub trait Engine: Send + Sync {
    fn begin(&self, writes: bool) -> Result<Box<dyn Transaction + '_>>;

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

    /// The entries in `start..end`.
    fn scan(&self, start: &[u8], end: &[u8]) -> Result<Vec<Entry>>;

    /// `None` deletes the key.
    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()>;

    /// Returns true once the writes are durable, and false after a conflict.
    fn commit(self: Box<Self>) -> Result<bool>;
}

/// The value of the program's argument `NAME=VALUE`.
pub fn setting<T: FromStr>(name: &str) -> Result<T> {
    std::env::args()
        .find_map(|argument| argument.strip_prefix(&format!("{name}="))?.parse().ok())
        .ok_or_else(|| format!("the setting '{name}' is missing or invalid").into())
}
