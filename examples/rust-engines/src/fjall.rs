//! Fjall with optimistic transactions. A commit syncs the journal before it becomes visible.

use std::path::Path;
use std::sync::Arc;

use fjall::compaction::Leveled;
use fjall::{
    KeyspaceCreateOptions, KvSeparationOptions, OptimisticTxDatabase, OptimisticTxKeyspace,
    OptimisticWriteTx, PersistMode, Readable,
};

use crate::engine::{Engine, Entry, Result, Transaction, setting};

struct Fjall {
    keyspace: OptimisticTxKeyspace,
    database: OptimisticTxDatabase,
}

pub fn open(folder: &Path) -> Result<Box<dyn Engine>> {
    let bytes = setting("memtable_bytes")?;
    let blobs = KvSeparationOptions::default()
        .separation_threshold(64)
        .file_target_size(bytes);
    let options = KeyspaceCreateOptions::default()
        .max_memtable_size(bytes)
        .compaction_strategy(Arc::new(Leveled::default().with_table_target_size(bytes)))
        .with_kv_separation(setting::<bool>("blobs")?.then_some(blobs));
    let database = OptimisticTxDatabase::builder(folder.join("db")).open()?;
    let keyspace = database.keyspace("test", || options)?;
    Ok(Box::new(Fjall { keyspace, database }))
}

impl Engine for Fjall {
    fn begin(&self, _writes: bool) -> Result<Box<dyn Transaction + '_>> {
        let transaction = self.database.write_tx()?.durability(Some(PersistMode::SyncAll));
        Ok(Box::new(Open {
            transaction,
            keyspace: &self.keyspace,
        }))
    }

    // Both functions are public, but hidden from the documentation.
    fn maintain(&self, task: &str) -> Result<bool> {
        match task {
            "flush" => _ = self.keyspace.inner().rotate_memtable()?,
            "compact" => self.keyspace.inner().major_compact()?,
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn close(self: Box<Self>) -> Result<()> {
        // Dropping the database would hide an earlier error of a background thread.
        Ok(self.database.persist(PersistMode::SyncAll)?)
    }
}

struct Open<'a> {
    transaction: OptimisticWriteTx,
    keyspace: &'a OptimisticTxKeyspace,
}

impl Transaction for Open<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self
            .transaction
            .get(self.keyspace, key)?
            .map(|value| value.to_vec()))
    }

    fn scan(&self, start: &[u8], end: &[u8]) -> Result<Vec<Entry>> {
        let entries = self.transaction.range(self.keyspace, start..end).map(|entry| {
            let (key, value) = entry.into_inner()?;
            Ok((key.to_vec(), value.to_vec()))
        });
        entries.collect()
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        match value {
            Some(value) => self.transaction.insert(self.keyspace, key, value),
            None => self.transaction.remove(self.keyspace, key),
        }
        Ok(())
    }

    fn commit(self: Box<Self>) -> Result<bool> {
        Ok(self.transaction.commit()?.is_ok())
    }
}
