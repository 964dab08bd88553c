//! The shards of one campaign: finds their files, checks that they belong together, and reads them in the campaign's order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Duration;

use perjury_simulator::Shard;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::file::{Header, SUFFIX, ShardKind, ShardReader, invalid_file};
use crate::cli::CommandError;

/// Values that take more bytes than this are left out of a message.
const MAX_SHOWN: usize = 200;

/// The files of a campaign, one for each shard that left any.
pub struct ShardSet {
    header: Header,
    /// The shard whose turn it is comes first.
    readers: VecDeque<ShardReader>,
}

impl ShardSet {
    /// Opens these files, and those in these folders. Of two copies of a shard the more complete one counts.
    pub fn open(paths: &[PathBuf]) -> Result<Self, CommandError> {
        let mut files = BTreeSet::new();
        for path in paths {
            if path.is_dir() {
                find_files(path, &mut files).map_err(|error| invalid_file(path, error))?;
            } else {
                files.insert(path.clone());
            }
        }
        let mut readers: BTreeMap<u32, ShardReader> = BTreeMap::new();
        let mut distinct: Vec<(Header, &PathBuf)> = Vec::new();
        for file in &files {
            let Some(reader) = ShardReader::open(file)? else {
                continue;
            };
            for (header, path) in &distinct {
                if let Some(difference) = find_difference(header, &reader.header) {
                    return Err(CommandError::Usage(format!(
                        "{} and {} belong to different campaigns ({difference})\n\
                         hint: pass the directory or the files of one campaign",
                        path.display(),
                        file.display()
                    )));
                }
            }
            if distinct
                .iter()
                .all(|(header, _)| header.options != reader.header.options)
            {
                distinct.push((reader.header.clone(), file));
            }
            let progress = |reader: &ShardReader| (reader.remaining, reader.footer.is_some());
            let number = reader.header.shard.number();
            if readers
                .get(&number)
                .is_none_or(|known| progress(known) < progress(&reader))
            {
                readers.insert(number, reader);
            }
        }
        let Some(header) = readers.values().next().map(|reader| reader.header.clone()) else {
            let paths: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
            return Err(CommandError::Usage(format!(
                "no shard results in {}\nhint: `hunt --shard` and `matrix --shard` write *{SUFFIX} to their store",
                paths.join(", ")
            )));
        };
        if distinct.len() > 1 {
            say!(
                "warning: some shards are from an earlier build, which did not record every option; those were not compared"
            );
        }
        say!("merging {} of {} shards", readers.len(), header.shard.count());
        Ok(ShardSet {
            header,
            readers: readers.into_values().collect(),
        })
    }

    /// The command that wrote them.
    pub fn kind(&self) -> ShardKind {
        self.header.command
    }

    /// The options of the campaign.
    pub fn options<T: DeserializeOwned>(&self) -> Result<T, CommandError> {
        serde_json::from_str(&self.header.options.to_string()).map_err(|error| {
            CommandError::Usage(format!("the options in the shard files are corrupt: {error}"))
        })
    }

    /// The time that the slowest complete shard took.
    pub fn elapsed(&self) -> Duration {
        let footers = self.readers.iter().filter_map(|reader| reader.footer.as_ref());
        Duration::from_millis(footers.map(|footer| footer.elapsed_ms).max().unwrap_or(0))
    }

    /// Names the shards that are missing or did not finish, if there are any.
    pub fn describe_gaps(&self) -> Option<String> {
        let mut missing: BTreeSet<u32> = (1..=self.header.shard.count()).collect();
        let mut unfinished = BTreeSet::new();
        for reader in &self.readers {
            let number = reader.header.shard.number();
            missing.remove(&number);
            unfinished.extend(reader.footer.is_none().then_some(number));
        }
        let mut gaps = Vec::new();
        for (state, numbers) in [("missing", missing), ("unfinished", unfinished)] {
            if !numbers.is_empty() {
                let numbers: Vec<_> = numbers.iter().map(u32::to_string).collect();
                gaps.push(format!("{state} shards: {}", numbers.join(", ")));
            }
        }
        (!gaps.is_empty()).then(|| gaps.join("; "))
    }

    /// The number of shards that were found.
    pub fn count(&self) -> usize {
        self.readers.len()
    }

    /// The records of all shards, in the order in which one machine would have made them.
    pub fn into_records<T: DeserializeOwned>(
        mut self,
    ) -> impl Iterator<Item = Result<(Shard, T), CommandError>> {
        self.readers.retain(|reader| reader.remaining > 0);
        std::iter::from_fn(move || {
            let mut reader = self.readers.pop_front()?;
            let record = reader.read().map(|record| (reader.header.shard, record));
            if reader.remaining > 0 {
                self.readers.push_back(reader);
            }
            Some(record)
        })
    }
}

fn find_files(folder: &Path, files: &mut BTreeSet<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // Archives made on macOS have a hidden twin of every file; volumes have a folder that only root may read.
        if name.starts_with('.') || name == "lost+found" || name == perjury_results::NODE_DATA {
            continue;
        }
        if entry.file_type()?.is_dir() {
            find_files(&entry.path(), files)?;
        } else if name.ends_with(SUFFIX) {
            files.insert(entry.path());
        }
    }
    Ok(())
}

fn find_difference(one: &Header, other: &Header) -> Option<String> {
    if one.command != other.command {
        return Some("different commands".to_owned());
    }
    if one.shard.count() != other.shard.count() {
        return Some(format!(
            "{} and {} shards",
            one.shard.count(),
            other.shard.count()
        ));
    }
    // Earlier versions recorded fewer options.
    let mut options = one
        .options
        .as_object()?
        .iter()
        .filter(|(name, _)| *name != super::PAGE);
    options.find_map(|(name, value)| describe_difference(name, value, other.options.get(name)?))
}

fn describe_difference(name: &str, one: &Json, other: &Json) -> Option<String> {
    if one == other {
        return None;
    }
    if let (Json::Object(fields), Json::Object(others)) = (one, other) {
        let mut keys = fields.keys().chain(others.keys());
        return keys.find_map(|key| describe_difference(&format!("{name}.{key}"), &one[key], &other[key]));
    }
    let values = format!("is {one} and {other}");
    Some(format!(
        "{name} {}",
        if values.len() > MAX_SHOWN {
            "differs"
        } else {
            &values
        }
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn merges(options: &[&Json]) -> bool {
        let folder = tempfile::tempdir().expect("a folder");
        for (number, options) in (1..).zip(options) {
            let header = Header {
                perjury: env!("CARGO_PKG_VERSION").to_owned(),
                command: ShardKind::ClusterHunt,
                shard: Shard::try_from((number, 3)).expect("a shard"),
                options: (*options).clone(),
            };
            std::fs::write(
                folder.path().join(format!("{number}{SUFFIX}")),
                json!(header).to_string(),
            )
            .expect("written");
        }
        ShardSet::open(&[folder.path().to_owned()]).is_ok()
    }

    #[test]
    fn shards_must_agree_on_every_option_that_both_recorded() {
        let old = json!({"seed": 1});
        let new = |settings| json!({"seed": 1, "test": {"settings": settings}});
        let (always, never) = (new(json!({"sync": "always"})), new(json!({"sync": "never"})));
        assert!(merges(&[&old, &old]) && merges(&[&always, &old, &always]));
        assert!(!merges(&[&old, &always, &never]));
        assert!(!merges(&[&new(json!({})), &always]));
        assert!(!merges(&[&always, &json!({"seed": 2})]));
    }
}
