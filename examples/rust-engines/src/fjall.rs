//! Fjall with optimistic transactions. A commit syncs the journal before it becomes visible.

use std::path::Path;
use std::sync::Arc;

use fjall::compaction::Leveled;
use fjall::{
    KeyspaceCreateOptions, KvSeparationOptions, OptimisticTxDatabase, OptimisticTxKeyspace,
    OptimisticWriteTx, PersistMode, Readable, Snapshot,
};

use crate::engine::{Engine, Range, Result, Transaction, Visitor, setting};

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
            access: Access::Write(Box::new(transaction)),
            keyspace: &self.keyspace,
        }))
    }

    fn reader(&self, snapshot: bool) -> Result<Box<dyn Transaction + '_>> {
        let access = if snapshot || !setting::<bool>("plain_reads")? {
            Access::Snapshot(self.database.read_tx())
        } else {
            Access::Plain
        };
        Ok(Box::new(Open {
            access,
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

enum Access {
    Plain,
    Snapshot(Snapshot),
    Write(Box<OptimisticWriteTx>),
}

struct Open<'a> {
    access: Access,
    keyspace: &'a OptimisticTxKeyspace,
}

impl Transaction for Open<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let value = match &self.access {
            Access::Plain => self.keyspace.get(key),
            Access::Snapshot(snapshot) => snapshot.get(self.keyspace, key),
            Access::Write(transaction) => transaction.get(self.keyspace, key),
        };
        Ok(value?.map(|value| value.to_vec()))
    }

    fn with_cursor(&self, range: &Range, visit: Visitor) -> Result<()> {
        let mut entries = match &self.access {
            Access::Plain => self.keyspace.inner().range::<&[u8], _>(range.bounds()),
            Access::Snapshot(snapshot) => snapshot.range::<&[u8], _>(self.keyspace, range.bounds()),
            Access::Write(transaction) => transaction.range::<&[u8], _>(self.keyspace, range.bounds()),
        };
        visit(&mut |_| {
            let entry = range
                .next(&mut entries)
                .map(fjall::Guard::into_inner)
                .transpose()?;
            Ok(entry.map(|(key, value)| (key.to_vec(), value.to_vec())))
        })
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let Access::Write(transaction) = &mut self.access else {
            return Err("a write outside a transaction".into());
        };
        match value {
            Some(value) => transaction.insert(self.keyspace, key, value),
            None => transaction.remove(self.keyspace, key),
        }
        Ok(())
    }

    fn commit(self: Box<Self>) -> Result<bool> {
        match self.access {
            Access::Write(transaction) => Ok(transaction.commit()?.is_ok()),
            _ => Ok(true),
        }
    }
}
