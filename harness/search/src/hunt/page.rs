//! Keeps a hunt's page up to date, and finds earlier hunts.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use perjury_engine::Result;
use perjury_results::hunt::{HuntFolder, HuntRecord};
use perjury_runner::exit;

use super::{ShrinkCommand, Tally};

/// The hunts of a system in a store that had runs, the latest first.
pub fn earlier_hunts(store: &Path, system: &str) -> impl Iterator<Item = HuntRecord> {
    let records = HuntFolder::all(store)
        .into_iter()
        .filter_map(|folder| folder.read().ok());
    records.filter(move |record| {
        record.runs > 0 && record.system.trim_start_matches("./") == system.trim_start_matches("./")
    })
}

/// The page of a hunt.
pub struct Page<'a> {
    store: &'a Path,
    folder: Option<HuntFolder>,
    header: HuntRecord,
    shrink: ShrinkCommand<'a>,
}

impl<'a> Page<'a> {
    /// `header` has what the runs do not say, such as the system and the command.
    pub fn new(store: &'a Path, mut header: HuntRecord, shrink: ShrinkCommand<'a>) -> Self {
        // Merging the same shards again is not another hunt.
        let previous = earlier_hunts(store, &header.system)
            .find(|hunt| header.shards == 0 || hunt.command != header.command);
        header.previous_findings = previous.map(|hunt| {
            Vec::from_iter(BTreeSet::from_iter(
                hunt.findings.into_iter().map(|finding| finding.kind),
            ))
        });
        Page {
            store,
            folder: None,
            header,
            shrink,
        }
    }

    /// Writes the results so far, and returns the page's path.
    ///
    /// # Errors
    /// If the store cannot be written.
    pub fn write(&mut self, tally: &Tally, elapsed: Duration, is_partial: bool) -> Result<PathBuf> {
        let folder = self
            .folder
            .take()
            .map_or_else(|| HuntFolder::create(self.store), Ok)?;
        let folder = self.folder.insert(folder);
        let header = HuntRecord {
            elapsed_ms: elapsed.as_millis() as u64,
            is_partial,
            ..self.header.clone()
        };
        let mut record = tally.to_record(header, self.shrink);
        if is_partial && record.shards > 0 && record.exit_code == exit::VALID {
            record.exit_code = exit::UNKNOWN;
            record.conclusion = format!("unknown: shards are missing or incomplete; {}", record.conclusion);
        }
        folder.write(&record)?;
        Ok(folder.page_path())
    }
}
