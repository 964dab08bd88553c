//! Reads a folder into an image. Holes, blocks of zeros, and blocks that an earlier snapshot has take no space.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use perjury_disk::{Content, Image, Journal, Period, Source};
use rustix::fs::{self as unix, FileType, SeekFrom};
use rustix::io::Errno;

use super::stored::Data;
use crate::host::disk::errors::internal;
use crate::host::disk::inodes::Inodes;
use crate::host::disk::restore::file_type;

const BLOCK_BYTES: u64 = 1 << 16;

static ZEROS: [u8; BLOCK_BYTES as usize] = [0; BLOCK_BYTES as usize];

/// A folder as the base of a period without records.
///
/// # Errors
/// If a part of it cannot be read.
pub fn snapshot(folder: &Path) -> io::Result<Period> {
    let mut data = Data::new(tempfile::tempfile()?, u64::MAX)?;
    let base = take(folder, &Image::default(), &mut data)?;
    Ok(Period {
        span: Duration::ZERO..Duration::MAX,
        journal: Journal {
            base,
            ..Journal::default()
        },
        data: data.into_bytes()?.into(),
        ..Period::default()
    })
}

pub(super) fn take(folder: &Path, earlier: &Image, data: &mut Data) -> io::Result<Image> {
    let (_, listing) = Inodes::scan(File::open(folder)?)?;
    with_contents(folder, listing, earlier, data)
}

/// Completes the listing of a folder by storing its files in `data`.
pub(super) fn with_contents(
    folder: &Path,
    mut listing: Image,
    earlier: &Image,
    data: &mut Data,
) -> io::Result<Image> {
    let known = earlier
        .walk()
        .into_iter()
        .map(|(path, _, id)| (path, &earlier.files[&id].content));
    let known: HashMap<_, _> = known.collect();
    for (id, path) in listing.paths() {
        let file = listing.files.entry(id).or_default();
        let result = match file_type(file) {
            FileType::RegularFile if file.content.length() > 0 => {
                store_file(&folder.join(&path), known.get(&path).copied(), data)
                    .map(|content| file.content = content)
            }
            // The listing omits the entries that it cannot read.
            FileType::Directory => fs::read_dir(folder.join(&path)).map(drop),
            _ => Ok(()),
        };
        result.map_err(|error| internal(&format!("cannot copy {path:?}"), error))?;
    }
    Ok(listing)
}

fn store_file(path: &Path, earlier: Option<&Content>, data: &mut Data) -> io::Result<Content> {
    let (file, mut content, mut offset) = (File::open(path)?, Content::default(), 0);
    content.resize(file.metadata()?.len());
    while offset < content.length() {
        offset = match unix::seek(&file, SeekFrom::Data(offset)) {
            Err(Errno::NXIO) => break,
            start => start?,
        };
        let end = unix::seek(&file, SeekFrom::Hole(offset))?;
        while offset < end {
            let block = offset..(offset + 1).next_multiple_of(BLOCK_BYTES).min(end);
            offset = block.end;
            if let Some(source) = store_block(&file, &block, earlier, data)? {
                content.write(block, source);
            }
        }
    }
    Ok(content)
}

fn store_block(
    file: &File,
    block: &Range<u64>,
    earlier: Option<&Content>,
    data: &mut Data,
) -> io::Result<Option<Source>> {
    let read = |file: &File, offset| {
        let mut bytes = vec![0; (block.end - block.start) as usize];
        file.read_exact_at(&mut bytes, offset).map(|()| bytes)
    };
    let bytes = read(file, block.start)?;
    if ZEROS.starts_with(&bytes) {
        return Ok(None);
    }
    let shift = match earlier.and_then(|earlier| earlier.parts(block).next()) {
        Some((part, Some(Source::Journal(shift))))
            if part == *block && read(&data.file, block.start.wrapping_add(shift))? == bytes =>
        {
            shift
        }
        _ => data.append(&bytes)?.wrapping_sub(block.start),
    };
    Ok(Some(Source::Journal(shift)))
}
