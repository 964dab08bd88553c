//! Chooses the log lines that help to explain a counterexample.
//!
//! A pass over each log collects candidates: the lines near an operation or a fault, and those that contain a key or value.
//! Both have a budget, so the rest of a large log is only counted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;
use std::path::Path;

use memchr::{memchr, memchr_iter, memmem, memrchr};

use super::terms::{Mention, Terms};
use super::{LINE_BYTES, LogTimes, decode, read_at};

const MAX_LINES: usize = 60;
const MAX_LINES_WITH_BOTH: usize = 20;
const MAX_LINES_WITH_EITHER: usize = 10;

/// A message that one log has more often than this is routine: only the copies nearest to each anchor are shown.
const ROUTINE_COUNT: usize = 10;

/// Above this count, it is shown once per log unless it names a key or value.
const HEARTBEAT_COUNT: usize = 100;

const BLOCK_BYTES: u64 = 1 << 20;

/// How many bytes are decoded around the anchors, over all logs.
const NEAR_BYTES: u64 = 1 << 20;

/// The budget for the search elsewhere, over all logs and terms. A match costs 1, and a line that is decoded costs more.
const SEARCH_BUDGET: usize = 1_000_000;
const LINE_COST: usize = 30;

/// What to look for. Times are nanoseconds on the history's clock.
pub(crate) struct Query {
    pub window: Range<i64>,
    /// The times of operations and faults, in ascending order and within the window.
    pub anchors: Vec<i64>,
    pub terms: Terms,
}

#[derive(Clone, Copy)]
pub(crate) struct Line {
    /// The index of its log.
    pub log: usize,
    /// Counted from 1.
    pub number: usize,
    pub at: Option<i64>,
    pub mention: Mention,
    /// How many candidates of its log have the same message.
    pub copies: usize,
    offset: u64,
    message: u64,
}

#[derive(Default)]
pub(crate) struct Excerpt {
    /// The chosen lines with their text, in time order. Those without a time are last.
    pub lines: Vec<(Line, String)>,
    /// The number of lines in the window. All of a log without times counts.
    pub total: usize,
    /// The terms that were too frequent to be searched for in the whole window.
    pub frequent: BTreeSet<String>,
    /// Whether a log lacks times, wholly or at its end.
    pub lacks_times: bool,
}

impl Excerpt {
    pub(crate) fn read(logs: &[&Path], query: &Query) -> io::Result<Self> {
        let (mut excerpt, mut candidates) = (Excerpt::default(), Vec::new());
        for log in 0..logs.len() {
            candidates.extend(excerpt.scan(logs, log, query)?);
        }
        if excerpt.total > MAX_LINES {
            candidates = choose(candidates, &query.anchors);
        }
        candidates.sort_by_cached_key(|line| (line.at.is_none(), line.at, line.log, line.number));
        for line in candidates {
            let bytes = read_at(logs[line.log], line.offset, LINE_BYTES as u64)?;
            excerpt.lines.push((line, decode(&bytes)));
        }
        Ok(excerpt)
    }

    /// The candidates of one log.
    fn scan(&mut self, logs: &[&Path], log: usize, query: &Query) -> io::Result<Vec<Line>> {
        let (window, near) = self.locate(logs[log], query, NEAR_BYTES / logs.len() as u64)?;
        let share = SEARCH_BUDGET / (logs.len() * query.terms.all().count()).max(1);
        let mut budgets: Vec<_> = query.terms.all().map(|term| (term, share)).collect();
        let (mut reader, mut times) = (BufReader::new(File::open(logs[log])?), LogTimes::open(logs[log]));
        let (mut lines, mut block, mut offset, mut number) = (Vec::new(), Vec::new(), 0, 1);
        while offset < window.end && !window.is_empty() {
            let length = read_block(&mut reader, &mut block)?;
            if length == 0 {
                break;
            }
            let inside = lines_within(&block, offset, &window);
            self.total += count_lines(&block[inside.clone()]);
            let mut starts = BTreeSet::new();
            for part in &near {
                starts.extend(line_starts(&block, lines_within(&block, offset, part)));
            }
            if self.total <= MAX_LINES {
                starts.extend(line_starts(&block, inside.clone()));
            }
            for (term, budget) in &mut budgets {
                search(&block, inside.clone(), term, budget, &mut starts);
            }
            let mut counted = 0;
            for start in starts {
                number += count_lines(&block[counted..start]);
                counted = start;
                let (text, offset) = (decode(&block[start..]), offset + start as u64);
                let (at, mention) = (times.time_at(offset), query.terms.mention_in(&text));
                if at.is_some() || mention != Mention::Nothing {
                    lines.push(Line {
                        log,
                        number,
                        at,
                        mention,
                        copies: 0,
                        offset,
                        message: message_of(&text),
                    });
                }
            }
            number += count_lines(&block[counted..]);
            offset += length;
        }
        let exhausted = budgets.into_iter().filter(|(_, budget)| *budget == 0);
        self.frequent.extend(exhausted.map(|(term, _)| term.clone()));
        let mut copies = BTreeMap::new();
        for line in &lines {
            increment(&mut copies, line.message);
        }
        for line in &mut lines {
            line.copies = copies[&line.message];
        }
        Ok(lines)
    }

    /// The offsets of the window in a log, and of its parts near the anchors, which have at most `budget` bytes.
    fn locate(
        &mut self,
        log: &Path,
        query: &Query,
        budget: u64,
    ) -> io::Result<(Range<u64>, Vec<Range<u64>>)> {
        let (mut times, length) = (LogTimes::open(log), log.metadata()?.len());
        let start = times.offset_at(query.window.start);
        let anchors: Vec<u64> = query.anchors.iter().map(|at| times.offset_at(*at)).collect();
        let timed = start..times.offset_at(query.window.end);
        let lacks_times = timed.end < length && times.time_at(timed.end).is_none();
        self.lacks_times |= lacks_times;
        let window = start..if lacks_times { length } else { timed.end };
        if timed.end - start <= budget {
            return Ok((window, vec![timed]));
        }
        let radius = budget / 2 / anchors.len().max(1) as u64;
        let around = |at: u64| at.saturating_sub(radius).max(start)..at.saturating_add(radius).min(timed.end);
        Ok((window, anchors.into_iter().map(around).collect()))
    }
}

/// Reads whole lines, except for the end of a very long one. Returns how far the reader has advanced.
fn read_block(reader: &mut impl BufRead, block: &mut Vec<u8>) -> io::Result<u64> {
    block.clear();
    reader.by_ref().take(BLOCK_BYTES).read_to_end(block)?;
    reader.by_ref().take(LINE_BYTES as u64).read_until(b'\n', block)?;
    let mut length = block.len();
    if !block.ends_with(b"\n") {
        length += reader.skip_until(b'\n')?;
        block.push(b'\n');
    }
    Ok(length as u64)
}

/// The lines of the block at `offset` that begin in a part of the log.
fn lines_within(block: &[u8], offset: u64, part: &Range<u64>) -> Range<usize> {
    let next_line = |at: u64| match at.saturating_sub(offset).min(block.len() as u64) as usize {
        0 => 0,
        at => at + memchr(b'\n', &block[at - 1..]).unwrap_or(0),
    };
    next_line(part.start)..next_line(part.end)
}

fn count_lines(bytes: &[u8]) -> usize {
    memchr_iter(b'\n', bytes).count()
}

fn line_starts(block: &[u8], lines: Range<usize>) -> impl Iterator<Item = usize> {
    let mut next = lines.start;
    memchr_iter(b'\n', &block[lines.clone()])
        .map(move |end| std::mem::replace(&mut next, lines.start + end + 1))
}

/// Adds the starts of the lines that may contain a term, until the budget is used up.
fn search(
    block: &[u8],
    mut lines: Range<usize>,
    term: &str,
    budget: &mut usize,
    starts: &mut BTreeSet<usize>,
) {
    let finder = memmem::Finder::new(term);
    while *budget > 0
        && let Some(found) = finder.find(&block[lines.clone()])
    {
        let at = lines.start + found;
        lines.start = at + term.len();
        *budget -= 1;
        // A letter before it may be the end of a colour code.
        if block[..at].last().is_some_and(u8::is_ascii_digit)
            || block.get(lines.start).is_some_and(u8::is_ascii_alphanumeric)
        {
            continue;
        }
        if starts.insert(memrchr(b'\n', &block[..at]).map_or(0, |end| end + 1)) {
            *budget = budget.saturating_sub(LINE_COST);
        }
        lines.start += memchr(b'\n', &block[lines.clone()]).unwrap_or(0);
    }
}

/// A hash of the words without digits, which the lines of one logging statement tend to share.
fn message_of(line: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    let words = line
        .as_bytes()
        .split(|byte| byte.is_ascii() && !byte.is_ascii_alphanumeric());
    for word in words.filter(|word| !word.is_empty() && !word.iter().any(u8::is_ascii_digit)) {
        hasher.write(word);
    }
    hasher.finish()
}

fn increment<K: Ord>(counts: &mut BTreeMap<K, usize>, key: K) -> usize {
    let count = counts.entry(key).or_default();
    *count += 1;
    *count
}

/// Chooses lines with a key and a value, then with either, then others. Anchors and logs take turns, each with its nearest line,
/// so that neither a busy node nor a routine message displaces the rest.
fn choose(mut candidates: Vec<Line>, anchors: &[i64]) -> Vec<Line> {
    let nearest = |line: &Line| {
        let distances = anchors
            .iter()
            .map(|anchor| line.at.map_or(u64::MAX, |at| at.abs_diff(*anchor)));
        distances.zip(0_usize..).min().unwrap_or_default()
    };
    candidates.sort_by_cached_key(nearest);
    let mut chosen = BTreeSet::new();
    for (mention, quota, routine_copies) in [
        (Mention::KeyAndValue, MAX_LINES_WITH_BOTH, MAX_LINES_WITH_BOTH),
        (Mention::KeyOrValue, MAX_LINES_WITH_EITHER, 2),
        (Mention::Nothing, MAX_LINES, 1),
    ] {
        let (mut copies, mut turns, mut ranked) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for (index, line) in candidates.iter().enumerate() {
            let is_routine = line.copies > ROUTINE_COUNT;
            // The last round also takes the rare lines that were over a quota.
            let is_eligible = line.mention == mention || mention == Mention::Nothing && !is_routine;
            if !is_eligible || chosen.contains(&index) {
                continue;
            }
            let anchor = nearest(line).1;
            let scope = (mention != Mention::Nothing || line.copies <= HEARTBEAT_COUNT).then_some(anchor);
            let copy = increment(&mut copies, (line.log, line.message, scope));
            if !is_routine || copy <= routine_copies {
                let turn = increment(&mut turns, (line.log, anchor, copy, is_routine));
                ranked.push((copy, turn, is_routine, index));
            }
        }
        ranked.sort_unstable();
        ranked.truncate(quota.min(MAX_LINES - chosen.len()));
        chosen.extend(ranked.into_iter().map(|(.., index)| index));
    }
    chosen.into_iter().map(|index| candidates[index]).collect()
}
