//! The states that a native folder goes through, and which of them a crash may bring back.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::operations::{self, Executor, Operation, Via, path_of};
use super::tree::{self, Tree};

pub const SECTOR: usize = 512;

/// Regular files, numbered in the order in which they were first opened. They stay open, so that no inode number is reused.
#[derive(Default)]
pub struct Inodes(pub Vec<File>);

impl Inodes {
    pub fn add_open_files(&mut self, executor: &Executor) {
        for file in &executor.slots {
            if self.find(&path_of(file)).is_none() {
                self.0.push(file.try_clone().unwrap());
            }
        }
    }

    fn find(&self, path: &Path) -> Option<usize> {
        let inode = path.metadata().unwrap().ino();
        self.0
            .iter()
            .position(|file| file.metadata().unwrap().ino() == inode)
    }
}

pub struct State {
    pub tree: Tree,
    /// The number of each file in the tree.
    pub numbers: BTreeMap<PathBuf, usize>,
    /// By number, also of files without a name.
    contents: Vec<Vec<u8>>,
}

#[derive(Default)]
pub struct History {
    /// By step, which is the number of operations executed.
    pub states: Vec<State>,
    /// The steps whose operation failed.
    pub failed: Vec<usize>,
    /// The step of the last sync of any kind.
    pub last_sync: usize,
    /// The step of the last change of a name or a mode.
    pub last_entry_change: usize,
    /// The step, file and bytes of each guarantee.
    synced: Vec<(usize, usize, Range<usize>)>,
}

impl History {
    pub fn record(operations: &[Operation]) -> Self {
        let parent = tempfile::tempdir().unwrap();
        let mut executor = Executor::new(&operations::prepare(parent.path()));
        executor.skips_syncfs = true;
        let (mut history, mut inodes) = (History::default(), Inodes::default());
        history.add_state(&executor, &mut inodes);
        for operation in operations {
            let result = executor.execute(operation);
            history.add_state(&executor, &mut inodes);
            if result.is_ok() {
                let [before, after] = history.states.last_chunk().unwrap();
                if before.numbers != after.numbers
                    || match operation {
                        Operation::Chmod(..) | Operation::Fchmod(..) => true,
                        Operation::SetXattr(..) | Operation::RemoveXattr(..) => false,
                        _ => before.tree.names != after.tree.names,
                    }
                {
                    history.last_entry_change = history.states.len() - 1;
                }
                history.add_guarantee(operation, &executor, &inodes);
            } else {
                history.failed.push(history.states.len() - 1);
            }
        }
        history
    }

    fn add_state(&mut self, executor: &Executor, inodes: &mut Inodes) {
        inodes.add_open_files(executor);
        let tree = tree::read(&executor.root).unwrap();
        let number = |name: &PathBuf| (name.clone(), inodes.find(&executor.root.join(name)).unwrap());
        self.states.push(State {
            numbers: tree.files.keys().map(number).collect(),
            contents: inodes
                .0
                .iter()
                .map(|file| fs::read(path_of(file)).unwrap())
                .collect(),
            tree,
        });
    }

    fn add_guarantee(&mut self, operation: &Operation, executor: &Executor, inodes: &Inodes) {
        let (step, all) = (self.states.len() - 1, 0..usize::MAX);
        let file = |slot: usize| inodes.find(&path_of(&executor.slots[slot])).unwrap();
        let (files, bytes) = match *operation {
            Operation::Fsync(slot) | Operation::Fdatasync(slot) => (vec![file(slot)], all),
            Operation::FsyncPath(ref name) => (Vec::from_iter(inodes.find(&executor.root.join(name))), all),
            Operation::Syncfs => ((0..inodes.0.len()).collect(), all),
            Operation::Write(slot, (offset, length), via, _) => {
                let end = self.content(step, file(slot)).len();
                let bytes = match via {
                    Via::AppendDsync => end - length..end,
                    Via::Dsync | Via::Sync | Via::RwfDsync | Via::DirectDsync | Via::Msync => {
                        offset..end.min(offset + length)
                    }
                    _ => return,
                };
                (vec![file(slot)], bytes)
            }
            _ => return,
        };
        self.last_sync = step;
        self.synced
            .extend(files.into_iter().map(|file| (step, file, bytes.clone())));
    }

    pub fn content(&self, step: usize, file: usize) -> &[u8] {
        self.states[step].contents.get(file).map_or(&[], Vec::as_slice)
    }

    /// The steps since one of these bytes was last synced.
    fn unsynced_steps(&self, file: usize, bytes: &Range<usize>) -> Range<usize> {
        let last = self.synced.iter().rfind(|(_, other, synced)| {
            *other == file && synced.start < bytes.end && bytes.start < synced.end
        });
        last.map_or(0, |(step, ..)| *step)..self.states.len()
    }

    /// The steps since the last sync that have the names of a crash image, and with whose files it keeps Linux's guarantees.
    pub fn possible_commits(&self, image: &Tree) -> Result<Vec<usize>, String> {
        let mut error = "the names, modes and xattrs are those of no step since the last sync".to_owned();
        let (mut steps, mut checked) = (Vec::new(), BTreeMap::new());
        for (step, state) in self.states.iter().enumerate().skip(self.last_sync) {
            if state.tree.names != image.names {
                continue;
            }
            let wrong = checked.entry(&state.numbers).or_insert_with(|| {
                image
                    .files
                    .iter()
                    .find_map(|(name, bytes)| Some((name, self.wrong_byte(state.numbers[name], &bytes.0)?)))
            });
            match wrong {
                Some((name, byte)) => {
                    error = format!(
                        "byte {byte} of {name:?} is in a state that it has not had since it was synced"
                    )
                }
                None => steps.push(step),
            }
        }
        if steps.is_empty() {
            Err(format!("{error}:{image}"))
        } else {
            Ok(steps)
        }
    }

    fn wrong_byte(&self, file: usize, found: &[u8]) -> Option<usize> {
        let steps = self.unsynced_steps(file, &(usize::MAX - 1..usize::MAX));
        let longest = steps.map(|step| self.content(step, file).len()).max().unwrap();
        if found.len() > longest {
            return Some(longest);
        }
        let is_wrong = |bytes: Range<usize>| {
            !self
                .unsynced_steps(file, &bytes)
                .any(|step| extends(part(found, &bytes), part(self.content(step, file), &bytes)))
        };
        // Whole sectors first, which is faster.
        (0..longest)
            .step_by(SECTOR)
            .map(|start| start..start + SECTOR)
            .filter(|sector| is_wrong(sector.clone()))
            .flatten()
            .find(|byte| is_wrong(*byte..byte + 1))
    }
}

/// The bytes of a range that exist.
pub fn part<'a>(content: &'a [u8], bytes: &Range<usize>) -> &'a [u8] {
    &content[bytes.start.min(content.len())..bytes.end.min(content.len())]
}

/// Whether `found` is `old` and then only zeros.
pub fn extends(found: &[u8], old: &[u8]) -> bool {
    found
        .strip_prefix(old)
        .is_some_and(|rest| rest == vec![0; rest.len()])
}
