//! redb, whose commits are durable by default.

use std::path::Path;
use std::sync::{RwLock, RwLockReadGuard};

use redb::{
    CompactionMode, Database, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition,
    WriteTransaction,
};

use crate::engine::{Engine, Range, Result, Transaction, Visitor, setting};

type Bytes = &'static [u8];
const TABLE: TableDefinition<Bytes, Bytes> = TableDefinition::new("test");

struct Redb {
    /// Compaction and the integrity check require that no transaction is open.
    database: RwLock<Database>,
    two_phase: bool,
    quick_repair: bool,
}

pub fn open(folder: &Path) -> Result<Box<dyn Engine>> {
    let database = Database::builder()
        .set_cache_size(setting("cache_bytes")?)
        .create(folder.join("test.redb"))?;
    if database.begin_read()?.list_tables()?.next().is_none() {
        let transaction = database.begin_write()?;
        transaction.open_table(TABLE)?;
        transaction.commit()?;
    }
    Ok(Box::new(Redb {
        database: RwLock::new(database),
        two_phase: setting("two_phase")?,
        quick_repair: setting("quick_repair")?,
    }))
}

impl Engine for Redb {
    fn begin(&self, writes: bool) -> Result<Box<dyn Transaction + '_>> {
        let database = self.database.read().unwrap();
        let access = if writes {
            let mut transaction = database.begin_write()?;
            transaction.set_two_phase_commit(self.two_phase);
            transaction.set_quick_repair(self.quick_repair);
            Access::Write(Box::new(transaction))
        } else {
            Access::Read(database.begin_read()?)
        };
        Ok(Box::new(Open {
            access,
            _database: database,
        }))
    }

    fn takes_locks(&self) -> bool {
        true
    }

    fn maintain(&self, task: &str) -> Result<bool> {
        let mode = match task {
            "compact" => CompactionMode::Balanced,
            "repack" => CompactionMode::Maximum,
            _ => return Ok(false),
        };
        self.database.write().unwrap().compact(mode)?;
        Ok(true)
    }

    fn is_intact(&self) -> Result<bool> {
        Ok(self.database.write().unwrap().check_integrity()?)
    }

    fn close(self: Box<Self>) -> Result<()> {
        Ok(self.database.into_inner().unwrap().close()?)
    }
}

enum Access {
    Read(ReadTransaction),
    Write(Box<WriteTransaction>),
}

struct Open<'a> {
    access: Access,
    _database: RwLockReadGuard<'a, Database>,
}

impl Transaction for Open<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        match &self.access {
            Access::Read(transaction) => get(&transaction.open_table(TABLE)?, key),
            Access::Write(transaction) => get(&transaction.open_table(TABLE)?, key),
        }
    }

    fn with_cursor(&self, range: &Range, visit: Visitor) -> Result<()> {
        match &self.access {
            Access::Read(transaction) => scan(&transaction.open_table(TABLE)?, range, visit),
            Access::Write(transaction) => scan(&transaction.open_table(TABLE)?, range, visit),
        }
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let Access::Write(transaction) = &self.access else {
            return Err("a write in a read-only transaction".into());
        };
        let mut table = transaction.open_table(TABLE)?;
        match value {
            Some(value) => table.insert(key, value)?,
            None => table.remove(key)?,
        };
        Ok(())
    }

    fn commit(self: Box<Self>) -> Result<bool> {
        if let Access::Write(transaction) = self.access {
            transaction.commit()?;
        }
        Ok(true)
    }
}

fn get(table: &impl ReadableTable<Bytes, Bytes>, key: &[u8]) -> Result<Option<Vec<u8>>> {
    Ok(table.get(key)?.map(|value| value.value().to_vec()))
}

fn scan(table: &impl ReadableTable<Bytes, Bytes>, range: &Range, visit: Visitor) -> Result<()> {
    let mut entries = table.range(range.bounds())?;
    visit(&mut |_| {
        let entry = range.next(&mut entries).transpose()?;
        Ok(entry.map(|(key, value)| (key.value().to_vec(), value.value().to_vec())))
    })
}
