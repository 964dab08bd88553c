//! One-shot breakpoints in the memory of traced processes.
//!
//! Every function gets one when its file is mapped, and loses it in all processes when it is hit: a server that forks for each
//! connection would otherwise pay for every function each time. A fork may still copy a breakpoint just before it is removed, so
//! any trap at a function's entry counts as ours. The file has none there.
//!
//! The list of a process's mappings can be out of date: it may have unloaded a library, and a child that shares its memory (`vfork`,
//! `posix_spawn`) may have got breakpoints in a new one. So memory is compared with the file before each write.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::image::{Function, Image, VERIFIED_BYTES};
use super::{TRAP, runtimes};
use crate::host::failpoints::Point;
use crate::host::maps::Region;
use crate::host::processes::live_thread;

/// The index of an image, and that of a function in it.
type FunctionId = (usize, usize);

/// The code of an image in a process.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Mapping {
    addresses: Range<u64>,
    offset: u64,
    image: usize,
}

#[derive(Debug)]
struct Process {
    /// It refers to the address space, so after an `exec` it accesses nothing.
    memory: File,
    mappings: Vec<Mapping>,
}

#[derive(Debug, Default)]
pub(super) struct Breakpoints {
    is_enabled: bool,
    processes: HashMap<i32, Process>,
    images: Vec<Image>,
    /// By inode and path; `None` for a file without candidates.
    image_ids: HashMap<(u64, String), Option<usize>>,
    /// The functions that were ever hit.
    points: HashMap<FunctionId, Option<Point>>,
    /// Those that were hit since their breakpoints were last set.
    removed: HashSet<FunctionId>,
    by_name: HashMap<String, Vec<FunctionId>>,
}

impl Breakpoints {
    /// Adds a process unless it is known. It has the breakpoints of `forked_from`.
    pub fn add(&mut self, process: i32, forked_from: Option<i32>) -> io::Result<()> {
        if !self.processes.contains_key(&process) {
            let memory = OpenOptions::new()
                .read(true)
                .write(true)
                .open(format!("/proc/{}/mem", live_thread(process)))?;
            let parent = forked_from.and_then(|parent| self.processes.get(&parent));
            let mappings = parent.map(|parent| parent.mappings.clone()).unwrap_or_default();
            self.processes.insert(process, Process { memory, mappings });
            self.scan(process, live_thread(process));
        }
        Ok(())
    }

    pub fn remove(&mut self, process: i32) {
        self.processes.remove(&process);
    }

    /// Sets the first breakpoints, unless that has happened.
    pub fn enable(&mut self) {
        if !std::mem::replace(&mut self.is_enabled, true) {
            self.scan_all();
        }
    }

    pub fn scan_all(&mut self) {
        for process in self.processes.keys().copied().collect::<Vec<_>>() {
            self.scan(process, live_thread(process));
        }
    }

    /// Sets the breakpoints of the files that a process has mapped since the last scan.
    fn scan(&mut self, id: i32, thread: i32) {
        if !self.is_enabled {
            return;
        }
        let maps = fs::read(format!("/proc/{thread}/maps")).unwrap_or_default();
        let mut mappings = Vec::new();
        // A write to a shared mapping would change the file.
        for at in memchr::memmem::find_iter(&maps, b" r-xp ") {
            let start = memchr::memrchr(b'\n', &maps[..at]).map_or(0, |end| end + 1);
            let end = memchr::memchr(b'\n', &maps[at..]).map_or(maps.len(), |length| at + length);
            mappings.extend(self.parse_mapping(thread, &maps[start..end]));
        }
        let Some(process) = self.processes.get_mut(&id) else {
            return;
        };
        for mapping in &mappings {
            let functions = self.images[mapping.image].functions.iter().enumerate();
            let mut wanted = functions.filter(|(index, _)| !self.removed.contains(&(mapping.image, *index)));
            // A library that was loaded again at the same address has lost its breakpoints.
            if !process.mappings.contains(mapping)
                || wanted
                    .next()
                    .is_some_and(|(_, first)| process.patch(mapping, first, true))
            {
                for (_, function) in wanted {
                    process.patch(mapping, function, true);
                }
            }
        }
        process.mappings = mappings;
    }

    /// Parses a line of the maps, and reads the file if it is new.
    fn parse_mapping(&mut self, process: i32, line: &[u8]) -> Option<Mapping> {
        let region = Region::parse(std::str::from_utf8(line).ok()?)?;
        let key = (region.inode, region.path.to_owned());
        let image = match self.image_ids.get(&key) {
            Some(known) => *known,
            // It may have got breakpoints before it was deleted. Inodes are reused, so the latest image counts.
            None if region.path.ends_with(" (deleted)") => {
                let same_inode = self
                    .image_ids
                    .iter()
                    .filter(|((known, _), _)| *known == region.inode);
                same_inode.filter_map(|(_, image)| *image).max()
            }
            None => {
                let image = read_image(process, &key.1).ok()?;
                let id = image.as_ref().map(|_| self.images.len());
                self.images.extend(image);
                *self.image_ids.entry(key).or_insert(id)
            }
        }?;
        Some(Mapping {
            addresses: region.addresses,
            offset: region.offset,
            image,
        })
    }

    /// Sets the breakpoints of the functions with these names again.
    pub fn set_named(&mut self, names: &[String]) {
        self.set_again(
            names
                .iter()
                .filter_map(|name| self.by_name.get(name))
                .flatten()
                .copied()
                .collect(),
        );
    }

    /// Sets all breakpoints again that were hit.
    pub fn set_all(&mut self) {
        self.set_again(self.by_name.values().flatten().copied().collect());
    }

    fn set_again(&mut self, functions: Vec<FunctionId>) {
        self.scan_all();
        for id in functions {
            if self.removed.remove(&id) {
                self.patch_all(id, true);
            }
        }
    }

    fn patch_all(&self, (image, index): FunctionId, is_set: bool) {
        for process in self.processes.values() {
            for mapping in process.mappings.iter().filter(|mapping| mapping.image == image) {
                process.patch(mapping, &self.images[image].functions[index], is_set);
            }
        }
    }

    /// The function whose entry was at this address in the last scan.
    fn find(&self, process: i32, address: u64) -> Option<FunctionId> {
        let mut mappings = self.processes.get(&process)?.mappings.iter();
        let mapping = mappings.find(|mapping| mapping.addresses.contains(&address))?;
        let offset = address - mapping.addresses.start + mapping.offset;
        let functions = &self.images[mapping.image].functions;
        let index = functions
            .binary_search_by_key(&offset, |function| function.offset)
            .ok()?;
        Some((mapping.image, index))
    }

    /// Removes the breakpoint that a thread has hit, and returns its failpoint.
    ///
    /// # Errors
    /// If the trap is not at a function's entry, or cannot be removed.
    pub fn clear(&mut self, process: i32, thread: i32, address: u64) -> io::Result<Option<&Point>> {
        let is_there = |(image, index): FunctionId| {
            let function = &self.images[image].functions[index];
            self.processes[&process].first_byte(address, function).is_some()
        };
        if !self.find(process, address).is_some_and(is_there) {
            self.scan(process, thread);
        }
        let stray = || {
            io::Error::other(format!(
                "stray trap at {address:#x}: the program has a trap of its own there, or has copied its code"
            ))
        };
        let id = self.find(process, address).ok_or_else(stray)?;
        let image = &self.images[id.0];
        self.processes[&process]
            .memory
            .write_all_at(&image.functions[id.1].code[..1], address)?;
        if self.removed.insert(id) {
            self.patch_all(id, false);
        }
        let point = self.points.entry(id).or_insert_with(|| {
            image
                .point(id.1)
                .inspect(|point| self.by_name.entry(point.name.clone()).or_default().push(id))
        });
        Ok(point.as_ref())
    }
}

impl Process {
    /// The byte at an address, if the memory there holds the function's code, with or without breakpoints.
    fn first_byte(&self, address: u64, function: &Function) -> Option<u8> {
        let mut found = [0; VERIFIED_BYTES];
        self.memory.read_exact_at(&mut found, address).ok()?;
        // A short function is followed by the breakpoint of the next.
        let agrees = |(found, expected): (&u8, &u8)| found == expected || *found == TRAP;
        (found == function.code || found.iter().zip(&function.code).all(agrees)).then_some(found[0])
    }

    /// Sets or removes a breakpoint, if the memory holds the function's code. Returns whether that changed the memory.
    fn patch(&self, mapping: &Mapping, function: &Function, is_set: bool) -> bool {
        let address = (mapping.addresses.start + function.offset).wrapping_sub(mapping.offset);
        let wanted = if is_set { TRAP } else { function.code[0] };
        mapping.addresses.contains(&address)
            && self
                .first_byte(address, function)
                .is_some_and(|found| found != wanted)
            && self.memory.write_all_at(&[wanted], address).is_ok()
    }
}

fn read_image(process: i32, path: &str) -> io::Result<Option<Image>> {
    let root = format!("/proc/{process}/root");
    if !path.starts_with('/') || runtimes::is_runtime_path(&root, path) {
        return Ok(None);
    }
    let is_executable = fs::read_link(format!("/proc/{process}/exe"))? == Path::new(path);
    let (name, bytes) = (
        path.rsplit('/').next().unwrap_or_default(),
        fs::read(root + path)?,
    );
    if runtimes::is_runtime_content(name, &bytes, is_executable) {
        return Ok(None);
    }
    Ok(Image::parse(name, &bytes, is_executable))
}
