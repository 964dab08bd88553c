//! The content of a file, as references to bytes that are stored elsewhere.

use std::ops::Range;

use rangemap::{RangeMap, RangeSet};
use serde::{Deserialize, Serialize};

/// Where the bytes of a range are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// In the base image, at the same offset of the same file.
    Base,
    /// In the journal's data. A byte's position there is its offset in the file plus this, modulo 2⁶⁴.
    Journal(u64),
}

/// A file's length, and the sources of its bytes. Bytes without a source are zeros.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    length: u64,
    extents: RangeMap<u64, Source>,
}

pub(crate) fn intersection(one: &Range<u64>, other: &Range<u64>) -> Range<u64> {
    one.start.max(other.start)..one.end.min(other.end)
}

impl Content {
    /// The content of a file in a base image.
    pub fn base(length: u64) -> Self {
        let mut content = Content::default();
        content.write(0..length, Source::Base);
        content
    }

    /// In bytes.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// The parts of a range with their sources, in no particular order.
    pub fn parts<'a>(&'a self, bytes: &'a Range<u64>) -> impl Iterator<Item = (Range<u64>, Option<Source>)> {
        let stored = self.extents.overlapping(bytes);
        stored
            .map(|(extent, source)| (intersection(extent, bytes), Some(*source)))
            .chain(self.extents.gaps(bytes).map(|hole| (hole, None)))
            .filter(|(part, _)| !part.is_empty())
    }

    /// The ranges in which the two have different sources.
    pub fn difference(&self, other: &Content) -> RangeSet<u64> {
        let mut ranges = RangeSet::new();
        for (part, source) in self.parts(&(0..u64::MAX)) {
            let others = other.parts(&part);
            ranges.extend(others.filter_map(|(bytes, other)| (other != source).then_some(bytes)));
        }
        ranges
    }

    /// Sets the source of a range, and grows to include it.
    pub fn write(&mut self, bytes: Range<u64>, source: Source) {
        if !bytes.is_empty() {
            self.grow(bytes.end);
            self.extents.insert(bytes, source);
        }
    }

    pub(crate) fn zero(&mut self, bytes: Range<u64>) {
        if !bytes.is_empty() {
            self.extents.remove(bytes);
        }
    }

    /// Cuts it, or extends it with zeros.
    pub fn resize(&mut self, length: u64) {
        self.zero(length..self.length);
        self.length = length;
    }

    pub(crate) fn grow(&mut self, length: u64) {
        self.length = self.length.max(length);
    }

    pub(crate) fn copy_from(&mut self, other: &Content, bytes: &Range<u64>) {
        for (part, source) in other.parts(bytes) {
            match source {
                Some(source) => self.write(part, source),
                None => self.zero(part),
            }
        }
    }
}
