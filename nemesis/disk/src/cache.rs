//! A file in the page cache, and its content on the device.

use std::ops::Range;

use rangemap::RangeSet;

use crate::PAGE;
use crate::content::{Content, Source, intersection};

pub(crate) const ALL: Range<u64> = 0..u64::MAX;

#[derive(Debug, Default)]
pub(crate) struct CachedFile {
    /// What a read returns.
    pub cached: Content,
    /// What a power failure leaves, if all metadata is committed.
    pub durable: Content,
    /// The bytes that await their write-back.
    pub dirty: RangeSet<u64>,
    /// The bytes whose write-back has failed. They stay readable until the cache is lost.
    dropped: RangeSet<u64>,
}

/// Extends a range to page boundaries.
pub fn whole_pages(bytes: &Range<u64>) -> Range<u64> {
    bytes.start / PAGE * PAGE..bytes.end.div_ceil(PAGE).saturating_mul(PAGE)
}

/// Removes a range from a set, and returns the parts of it that were there.
fn take(set: &mut RangeSet<u64>, bytes: &Range<u64>) -> Vec<Range<u64>> {
    if bytes.is_empty() || set.is_empty() {
        return Vec::new();
    }
    let parts = set
        .overlapping(bytes)
        .map(|part| intersection(part, bytes))
        .collect();
    set.remove(bytes.clone());
    parts
}

impl CachedFile {
    pub fn new(content: Content) -> Self {
        CachedFile {
            cached: content.clone(),
            durable: content,
            ..CachedFile::default()
        }
    }

    pub fn write(&mut self, bytes: &Range<u64>, position: u64) {
        self.cached
            .write(bytes.clone(), Source::Journal(position.wrapping_sub(bytes.start)));
        self.dirty.insert(bytes.clone());
        // A page that is dirty again is written whole.
        self.dirty.extend(take(&mut self.dropped, &whole_pages(bytes)));
    }

    /// The new length does not wait for dirty data before it.
    pub fn resize(&mut self, length: u64) {
        self.discard(&(length..u64::MAX));
        if length < self.cached.length() {
            // A cut within a page fills the rest with zeros, and ext4 writes that page before it commits.
            self.write_back(&whole_pages(&(length..length)));
        }
        self.cached.resize(length);
        self.durable.resize(length);
    }

    pub fn allocate(&mut self, zeros: &Range<u64>, min_length: u64) {
        if !zeros.is_empty() && zeros.start < self.cached.length() {
            // Appended bytes that become zeros need no write-back to count for the length.
            self.extend_to(zeros.end);
            self.discard(zeros);
            // Zeros in a part of a page reach the device together with the rest of it.
            self.write_back(&whole_pages(zeros));
        }
        for content in [&mut self.cached, &mut self.durable] {
            content.zero(zeros.clone());
            content.grow(min_length);
        }
    }

    fn discard(&mut self, bytes: &Range<u64>) {
        take(&mut self.dirty, bytes);
        take(&mut self.dropped, bytes);
    }

    /// Makes the dirty bytes in a range durable, and returns their number.
    pub fn write_back(&mut self, bytes: &Range<u64>) -> u64 {
        let mut count = 0;
        for part in take(&mut self.dirty, bytes) {
            self.durable.copy_from(&self.cached, &part);
            self.extend_to(whole_pages(&part).end.min(bytes.end));
            count += part.end - part.start;
        }
        count
    }

    /// Makes the file's growth durable up to an offset, with or without its data.
    pub fn extend_to(&mut self, offset: u64) {
        self.durable.grow(offset.min(self.cached.length()));
    }

    pub fn sync(&mut self) {
        self.write_back(&ALL);
        self.extend_to(u64::MAX);
    }

    /// Fails the write-back as ext4 does: the pages become clean, and the new length is kept.
    pub fn drop_pages(&mut self) {
        self.dropped.extend(std::mem::take(&mut self.dirty));
        self.extend_to(u64::MAX);
    }
}
