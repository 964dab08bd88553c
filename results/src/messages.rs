//! Storage of the messages between nodes. All messages are counted. If there are too many to store, only those around the
//! counterexamples are stored individually.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::ops::Range;
use std::path::Path;

use perjury_nemesis::Node;
use perjury_verdict::{Fate, Message, Messages, VerdictRecord};
use serde::{Deserialize, Serialize};

use crate::error::StoreError;
use crate::files::LineWriter;
use crate::record::SCHEMA;
use crate::witness::focus_time;

/// The most messages that are stored; about 2 MB at 30 bytes each.
const MAX_MESSAGES: usize = 60_000;

/// The most points in time that messages are kept around, if not all fit.
const MAX_CENTRES: usize = 5;

/// The stored messages of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredMessages {
    /// The names of the message kinds.
    pub kinds: Vec<String>,
    /// For each kind, the number of messages with each fate over the whole run, in the order of [`Fate::ALL`].
    pub counts: Vec<[u64; 4]>,
    /// The intervals in which every message was stored, in microseconds since the start; empty if nothing was omitted.
    pub windows: Vec<[u64; 2]>,
    /// The messages, in the order in which they were sent.
    pub messages: Vec<Message>,
}

/// The first line of the file.
#[derive(Serialize, Deserialize)]
struct Header {
    schema: u32,
    kinds: Vec<String>,
    counts: Vec<[u64; 4]>,
    windows: Vec<[u64; 2]>,
}

/// Every other line: send time in microseconds, transit time if it arrived, sender, receiver, kind, fate.
type Line = (u64, Option<u64>, u16, u16, u8, u8);

impl StoredMessages {
    /// The total number of messages, including those that were not stored.
    pub fn total(&self) -> u64 {
        self.counts.iter().flatten().sum()
    }
}

/// The times that matter for a verdict, in nanoseconds since the start, the most important first.
pub(crate) fn focus_times(verdict: Option<&VerdictRecord>) -> Vec<u64> {
    let findings = verdict.iter().flat_map(|verdict| &verdict.findings);
    findings
        .flat_map(|finding| &finding.witnesses)
        .take(MAX_CENTRES)
        .map(|witness| focus_time(witness, verdict))
        .collect()
}

/// Chooses at most `most` of the sorted `times`, as disjoint index ranges. Each centre gets equally many, half of them
/// before it. Without centres, the earliest are chosen.
pub(crate) fn choose_around(
    times: impl ExactSizeIterator<Item = u64> + Clone,
    centres: &[u64],
    most: usize,
) -> Vec<Range<usize>> {
    let all = times.len();
    if all <= most {
        return std::iter::once(0..all).collect();
    }
    let mut places: Vec<usize> = centres
        .iter()
        .map(|centre| times.clone().position(|at| at >= *centre).unwrap_or(all))
        .collect();
    if places.is_empty() {
        places.push(0);
    }
    places.sort_unstable();
    let chosen = |each: usize| {
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for place in &places {
            let start = place.saturating_sub(each / 2).min(all - each);
            match ranges.last_mut() {
                Some(last) if last.end >= start => last.end = start + each,
                _ => ranges.push(start..start + each),
            }
        }
        ranges
    };
    let count = |ranges: &[Range<usize>]| ranges.iter().map(ExactSizeIterator::len).sum::<usize>();
    // Windows of nearby centres overlap, which leaves room to widen them.
    let (mut least, mut limit) = (most / places.len(), most + 1);
    while limit - least > 1 {
        let each = usize::midpoint(least, limit);
        if count(&chosen(each)) <= most {
            least = each;
        } else {
            limit = each;
        }
    }
    chosen(least)
}

/// Writes the messages of a run.
pub(crate) fn write(path: &Path, messages: &Messages, verdict: &VerdictRecord) -> Result<(), StoreError> {
    let kept: Vec<&Message> = messages.kept().collect();
    let ranges = choose_around(
        kept.iter().map(|message| message.at),
        &focus_times(Some(verdict)),
        MAX_MESSAGES,
    );
    let complete = messages.count_forgotten() == 0 && kept.len() <= MAX_MESSAGES;
    let windows = ranges
        .iter()
        .filter(|range| !complete && !range.is_empty())
        .map(|range| [kept[range.start].at / 1_000, kept[range.end - 1].at / 1_000])
        .collect();
    let mut lines = LineWriter::create(path)?;
    lines.push_json(&Header {
        schema: SCHEMA,
        kinds: messages.kinds.clone(),
        counts: messages.counts.clone(),
        windows,
    })?;
    for message in ranges.into_iter().flat_map(|range| &kept[range]) {
        let line: Line = (
            message.at / 1_000,
            message.arrived.map(|at| at.saturating_sub(message.at) / 1_000),
            message.from.0,
            message.to.0,
            message.kind,
            message.fate as u8,
        );
        lines.push_json(&line)?;
    }
    lines.flush()
}

/// Reads the messages of a run; `None` if none were recorded. Reading stops at a truncated or corrupt line.
pub(crate) fn read(path: &Path) -> Result<Option<StoredMessages>, StoreError> {
    let file = match File::open(path).map_err(StoreError::io(path, "read it")) {
        Ok(file) => file,
        Err(error) if error.is_not_found() => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut lines = BufReader::new(file).split(b'\n');
    let Some(first) = lines.next() else {
        return Ok(None);
    };
    let first = first.map_err(StoreError::io(path, "read it"))?;
    let Some(header) = serde_json::from_slice::<Header>(&first)
        .ok()
        .filter(|header| header.schema <= SCHEMA)
    else {
        return Ok(None);
    };
    let mut messages = Vec::new();
    for line in lines {
        let line = line.map_err(StoreError::io(path, "read it"))?;
        let Ok((at, took, from, to, kind, fate)) = serde_json::from_slice::<Line>(&line) else {
            break;
        };
        let Some(&fate) = Fate::ALL.get(usize::from(fate)) else {
            break;
        };
        let at = at.saturating_mul(1_000);
        messages.push(Message {
            at,
            arrived: took.map(|took| at.saturating_add(took.saturating_mul(1_000))),
            from: Node(from),
            to: Node(to),
            kind,
            fate,
        });
    }
    Ok(Some(StoredMessages {
        kinds: header.kinds,
        counts: header.counts,
        windows: header.windows,
        messages,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chosen_ranges_surround_the_centres() {
        let times = || (0..1_000_u32).map(|at| u64::from(at) * 10);
        let chosen = |centres: &[u64]| {
            let ranges = choose_around(times(), centres, 100);
            ranges
                .iter()
                .map(|range| (range.start, range.end))
                .collect::<Vec<_>>()
        };
        assert_eq!(chosen(&[]), [(0, 100)]);
        assert_eq!(chosen(&[5_000]), [(450, 550)]);
        assert_eq!(chosen(&[5_000, 0]), [(0, 50), (475, 525)]);
        assert_eq!(chosen(&[5_000, 5_100]), [(455, 555)]);
        assert_eq!(chosen(&[99_999]), [(900, 1_000)]);
        assert_eq!(choose_around(times(), &[3], 5_000)[0], 0..1_000);
    }
}
