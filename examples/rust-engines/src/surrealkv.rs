//! SurrealKV with `Durability::Immediate`.

use std::path::{Path, PathBuf};

use surrealkv::{
    CompactRangeOptions, Durability, Error, LSMIterator, Options, ReadOptions, Tree, TreeBuilder,
};
use tokio::runtime::Runtime;

use crate::engine::{Engine, Range, Result, Transaction, Visitor, setting};

struct SurrealKv {
    tree: Tree,
    runtime: Runtime,
    checkpoint: PathBuf,
}

pub fn open(folder: &Path) -> Result<Box<dyn Engine>> {
    let bytes: u64 = setting("memtable_bytes")?;
    let mut options = Options::default().with_wal_preallocation(setting("preallocate")?);
    options.path = folder.join("db");
    options.max_memtable_size = bytes.try_into()?;
    options.target_file_size = bytes;
    options.max_bytes_for_level = 4 * bytes;
    options.enable_vlog = setting("value_log")?;
    options.vlog_value_threshold = 64;
    options.vlog_max_file_size = 4 * bytes;
    let runtime = Runtime::new()?;
    let tree = runtime.block_on(async { TreeBuilder::with_options(options).build() })?;
    Ok(Box::new(SurrealKv {
        tree,
        runtime,
        checkpoint: folder.join("checkpoint"),
    }))
}

impl Engine for SurrealKv {
    fn begin(&self, _writes: bool) -> Result<Box<dyn Transaction + '_>> {
        let transaction = self.tree.begin()?.with_durability(Durability::Immediate);
        Ok(Box::new(Open {
            transaction,
            runtime: &self.runtime,
        }))
    }

    fn maintain(&self, task: &str) -> Result<bool> {
        let _context = self.runtime.enter();
        match task {
            "compact" => self
                .tree
                .compact_range(None, None, &CompactRangeOptions::default())?,
            "checkpoint" => {
                if self.checkpoint.exists() {
                    std::fs::remove_dir_all(&self.checkpoint)?;
                }
                self.tree.create_checkpoint(&self.checkpoint)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn close(self: Box<Self>) -> Result<()> {
        let Self { tree, runtime, .. } = *self;
        if let Some(error) = tree.background_error() {
            return Err(format!("{error:?}").into());
        }
        Ok(runtime.block_on(async move { tree.close().await })?)
    }
}

struct Open<'a> {
    transaction: surrealkv::Transaction,
    runtime: &'a Runtime,
}

impl Transaction for Open<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.transaction.get(key)?)
    }

    fn with_cursor(&self, range: &Range, visit: Visitor) -> Result<()> {
        let options = match range.inclusive {
            true => ReadOptions::from_range(range.start..=range.end),
            false => ReadOptions::from_range(range.start..range.end),
        };
        let mut cursor = self.transaction.range_with_options(&options)?;
        let mut is_new = true;
        visit(&mut |seek| {
            match (seek, std::mem::take(&mut is_new)) {
                (Some(key), _) => cursor.seek(key)?,
                (None, true) if range.descending => cursor.seek_last()?,
                (None, true) => cursor.seek_first()?,
                (None, false) if range.descending => cursor.prev()?,
                (None, false) => cursor.next()?,
            };
            let entry = || Ok((cursor.key().user_key().to_vec(), cursor.value()?));
            cursor.valid().then(entry).transpose()
        })
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        match value {
            Some(value) => self.transaction.set(key, value)?,
            None => self.transaction.delete(key)?,
        }
        Ok(())
    }

    fn delete_range(&mut self, start: &[u8], end: &[u8]) -> Result<()> {
        Ok(self.transaction.delete_range(start, end)?)
    }

    fn savepoint(&mut self) -> Result<()> {
        Ok(self.transaction.set_savepoint()?)
    }

    fn undo(&mut self) -> Result<()> {
        Ok(self.transaction.rollback_to_savepoint()?)
    }

    fn commit(mut self: Box<Self>) -> Result<bool> {
        match self.runtime.block_on(self.transaction.commit()) {
            Ok(()) => Ok(true),
            Err(Error::TransactionWriteConflict | Error::TransactionRetry) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}
