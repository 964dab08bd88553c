//! Finds the credentials that are known by their position in any text. A service may replace its cookie in every response, so the
//! time of a search hardly depends on their number.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::Range;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use serde::{Deserialize, Serialize};

use super::{is_value, last_word, spellings_of};

/// Errors that classify a response. A value that is a part of them must leave them intact.
const OWN_ERRORS: &str =
    "compacted connection-refused connection-reset no-leader not-leader precondition timeout";

/// A value of this length is found inside other words.
pub(super) const LONG: usize = 8;

/// A shorter value occurs everywhere by chance, so it is found only after its label.
const SHORT: usize = 4;

/// No quotation is abbreviated to more than this.
const MAX_QUOTED_BYTES: usize = 512;

const FILTER_BITS: u32 = 18;

/// Where a credential comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// The system file or a setting.
    File,
    /// A cookie, or a value that `login` keeps.
    Session,
    /// A value that `create` keeps for a header.
    Object,
    /// Any other value in a header that comes from a response, such as an ETag.
    Step,
}

/// A credential that a client has received.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    pub(super) source: Source,
    /// Its name, or the text before it.
    pub(super) label: String,
    pub(super) value: String,
}

#[derive(Debug)]
struct Entry {
    number: usize,
    source: Source,
    label: String,
    /// Whether reports show it anyway, as a word of the file or data of a model.
    is_public: bool,
}

/// An occurrence of a credential.
pub(super) struct Found {
    pub span: Range<usize>,
    /// Numbers are given in the order in which values become known.
    pub number: usize,
    pub source: Source,
    /// Whether it cannot be an ordinary word or number that equals the credential.
    pub is_certain: bool,
}

#[derive(Debug, Default)]
struct Index {
    entries: BTreeMap<Arc<str>, Vec<Entry>>,
    count: usize,
    /// Whether a value may begin with some bytes, by their hash. It spares most lookups.
    filter: Vec<bool>,
}

/// The slots of the filter for a short value and for any other.
fn slots(bytes: &[u8]) -> (usize, usize) {
    let hash =
        |start: &[u8; SHORT]| u32::from_le_bytes(*start).wrapping_mul(0x9e37_79b1) >> (32 - FILTER_BITS);
    (bytes[0].into(), bytes.first_chunk().map_or(0, hash) as usize)
}

impl Index {
    /// The values that are prefixes of a string, the longest first.
    fn prefixes_of(&self, mut text: &str) -> Vec<(usize, &Entry)> {
        let mut found = Vec::new();
        while let Some((value, entries)) = self
            .entries
            .range::<str, _>((Unbounded, Included(text)))
            .next_back()
        {
            let common = value
                .bytes()
                .zip(text.bytes())
                .take_while(|(one, other)| one == other)
                .count();
            if common == value.len() {
                found.extend(entries.iter().map(|entry| (common, entry)));
            }
            let end = (0..=common.min(value.len() - 1)).rfind(|end| text.is_char_boundary(*end));
            text = &text[..end.unwrap_or(0)];
        }
        found
    }
}

/// A set of credentials that several threads read and extend.
#[derive(Debug, Default)]
pub(super) struct Values {
    index: RwLock<Index>,
    vocabulary: BTreeSet<String>,
    models: String,
}

impl Values {
    pub fn new(vocabulary: BTreeSet<String>, models: String) -> Self {
        Values {
            index: RwLock::default(),
            vocabulary,
            models,
        }
    }

    fn read(&self) -> RwLockReadGuard<'_, Index> {
        self.index.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Index> {
        self.index.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn count(&self) -> usize {
        self.read().count
    }

    /// The value with this [`Found::number`].
    pub fn by_number(&self, number: usize) -> Option<String> {
        let index = self.read();
        let mut all = index.entries.iter();
        let (value, _) = all.find(|(_, entries)| entries.iter().any(|entry| entry.number == number))?;
        Some(value.to_string())
    }

    /// Returns whether it is new.
    pub fn add(&self, source: Source, label: &str, value: &str) -> bool {
        let (label, value) = (last_word(label), value.trim().trim_matches('"'));
        let is_same = |entry: &Entry| {
            entry.source == source && (entry.label == label || value.len() >= LONG && !entry.is_public)
        };
        if !is_value(value)
            || self
                .read()
                .entries
                .get(value)
                .is_some_and(|all| all.iter().any(is_same))
        {
            return false;
        }
        let mut index = self.write();
        index.filter.resize(1 << FILTER_BITS, false);
        for spelling in spellings_of(value).iter().filter(|one| !one.is_empty()) {
            let is_public = OWN_ERRORS.contains(spelling)
                || self.models.contains(spelling)
                || spelling.chars().all(char::is_alphabetic)
                    && self.vocabulary.contains(&spelling.to_lowercase());
            let entry = Entry {
                number: index.count,
                source,
                label: label.to_owned(),
                is_public,
            };
            let (spelling, (short, other)) =
                (Arc::<str>::from(spelling.as_str()), slots(spelling.as_bytes()));
            index.filter[if spelling.len() < SHORT { short } else { other }] = true;
            index.count += 1;
            index.entries.entry(spelling).or_default().push(entry);
        }
        true
    }

    /// From left to right, and the longest first.
    pub fn find(&self, text: &str) -> Vec<Found> {
        let (index, mut found) = (self.read(), Vec::new());
        if index.entries.is_empty() {
            return found;
        }
        for at in 0..text.len() {
            let (short, other) = slots(&text.as_bytes()[at..]);
            if !index.filter[short] && !index.filter[other] || !text.is_char_boundary(at) {
                continue;
            }
            let (before, rest) = text.split_at(at);
            for (length, entry) in index.prefixes_of(rest) {
                let begins_word = !before.ends_with(char::is_alphanumeric);
                let is_word = begins_word && !rest[length..].starts_with(char::is_alphanumeric);
                let is_certain = length >= LONG && !entry.is_public
                    || (is_word || begins_word && length >= SHORT)
                        && last_word(before).eq_ignore_ascii_case(&entry.label);
                // A counter in a cookie would soon hide every number.
                let is_counter = entry.source != Source::File && rest[..length].parse::<u32>().is_ok();
                if is_certain || is_word && length >= SHORT && !entry.is_public && !is_counter {
                    found.push(Found {
                        span: at..at + length,
                        number: entry.number,
                        source: entry.source,
                        is_certain,
                    });
                }
            }
        }
        found
    }

    /// Where a credential starts, if a string was truncated in the middle of it.
    pub fn find_cut(&self, text: &str) -> Option<Range<usize>> {
        let index = self.read();
        let is_cut = |start: &str| {
            let longer = index.entries.range::<str, _>((Excluded(start), Unbounded)).next();
            longer.is_some_and(|(value, entries)| value.starts_with(start) && !entries[0].is_public)
        };
        let mut starts = text.len().saturating_sub(MAX_QUOTED_BYTES)..=text.len().checked_sub(SHORT)?;
        Some(starts.find(|at| text.get(*at..).is_some_and(is_cut))?..text.len())
    }
}
