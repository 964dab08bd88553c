//! Relates the bad operations to the lines that the nodes logged around them.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::path::Path;

use super::contrast::{Clue, Contrast, ended};
use super::victims::Victims;
use crate::evidence::Evidence;
use crate::logs::{LogTimes, decode, read_at};
use crate::words;

/// Of larger logs, only the part from the first bad operation on is compared.
const MAX_BYTES: u64 = 8 << 20;
/// For each log.
const MAX_PATTERNS: usize = 1_000;
const MAX_PATTERN_CHARS: usize = 200;

const MS: i64 = 1_000_000;
const ANY_TIME: i64 = i64::MAX / 2;

/// How long before a typical operation's start and after its end a line may arrive. Lines are noticed with a small delay.
const WINDOWS: [(&str, i64, i64); 6] = [
    ("around", 10 * MS, 10 * MS),
    ("within 0.2 s before", 200 * MS, 10 * MS),
    ("within 1 s before", 1_000 * MS, 10 * MS),
    ("within 0.2 s after", 0, 200 * MS),
    ("within 1 s after", 0, 1_000 * MS),
    ("after", 0, ANY_TIME),
];

/// A line with `#` for each word that has a digit, and without a leading timestamp.
fn pattern_of(line: &str) -> String {
    let mut pattern = String::new();
    for piece in line.split_inclusive(|one: char| !one.is_alphanumeric()) {
        match piece.bytes().any(|byte| byte.is_ascii_digit()) {
            true => pattern.extend(["#", piece.trim_start_matches(char::is_alphanumeric)]),
            false => pattern += piece,
        }
    }
    let words = pattern
        .split_whitespace()
        .skip_while(|word| !word.contains(char::is_alphabetic));
    Vec::from_iter(words).join(" ")
}

struct Patterns<'e> {
    /// When each pattern arrived in each log.
    arrivals: BTreeMap<String, BTreeMap<&'e str, Vec<i64>>>,
    /// The time for which all logs were read.
    covered: Range<i64>,
}

impl<'e> Patterns<'e> {
    fn read(&mut self, node: &'e str, path: &Path, budget: u64, from: i64) -> Option<()> {
        let (mut times, length, mut offset) = (LogTimes::open(path), path.metadata().ok()?.len(), 0);
        let mut known = HashSet::new();
        if length > budget {
            (offset, self.covered.start) = (times.offset_at(from), from);
        }
        for line in read_at(path, offset, budget)
            .ok()?
            .split_inclusive(|byte| *byte == b'\n')
        {
            let (at, pattern) = (times.time_at(offset)?, pattern_of(&decode(line)));
            offset += line.len() as u64;
            if at >= 0
                && !pattern.is_empty()
                && (known.contains(&pattern) || known.len() < MAX_PATTERNS && known.insert(pattern.clone()))
            {
                self.arrivals
                    .entry(pattern)
                    .or_default()
                    .entry(node)
                    .or_default()
                    .push(at);
            }
        }
        self.covered.end = self
            .covered
            .end
            .min(times.time_at(offset).filter(|_| offset < length)?);
        Some(())
    }
}

pub(super) fn clue(evidence: &Evidence, victims: &Victims<'_>) -> Option<Clue> {
    let mut patterns = Patterns {
        arrivals: BTreeMap::new(),
        covered: 0..i64::MAX,
    };
    let from = victims.bad.first()?.invoked.time as i64 - 1_000 * MS;
    for log in &evidence.logs {
        patterns.read(
            &log.node,
            log.path.as_ref()?,
            MAX_BYTES / evidence.logs.len() as u64,
            from,
        );
    }
    let mut features = Vec::new();
    for window in &WINDOWS[..if victims.are_writes { 6 } else { 3 }] {
        for (pattern, logs) in &patterns.arrivals {
            let all = (logs.len() > 1).then(|| Vec::from_iter(logs));
            features.extend(
                logs.iter()
                    .map(|log| vec![log])
                    .chain(all)
                    .map(|logs| (pattern, logs, window)),
            );
        }
    }
    let mut victims = (!features.is_empty()).then(|| victims.clone())?;
    for group in [&mut victims.bad, &mut victims.good] {
        group.retain(|one| patterns.covered.contains(&ended(one)));
    }
    // With its own duration, a slow operation would meet more routine lines.
    let mut durations = Vec::from_iter(victims.bad.iter().map(|one| ended(one) - one.invoked.time as i64));
    durations.sort_unstable();
    let (duration, contrast) = (*durations.get(durations.len() / 2)?, Contrast::new(victims));
    let burst = contrast.burst();
    features.retain(|(_, logs, (_, _, after))| {
        let times = logs.iter().flat_map(|(_, times)| *times);
        let is_near = |at: &&i64| {
            burst.as_ref().is_none_or(|burst| {
                (burst.start() - duration - 1_000 * MS..=burst.end() + 1_000 * MS).contains(at)
            })
        };
        // Some routine line falls into any burst, and some line follows any write.
        2 * times.clone().filter(is_near).count() >= times.clone().count()
            && (*after < ANY_TIME || times.count() == 1)
    });
    let found = contrast.best(features, |(_, logs, (_, before, after)), one| {
        logs.iter().any(|(_, times)| {
            let first = times.partition_point(|at| *at < ended(one) - duration - before);
            times.get(first).is_some_and(|at| *at <= ended(one) + after)
        })
    })?;
    let (pattern, logs, (when, ..)) = found.feature;
    let nodes = Vec::from_iter(logs.iter().map(|(node, _)| words::sanitize(node, 40))).join(" or ");
    let part = if patterns.covered == (0..i64::MAX) {
        ""
    } else {
        ", in the part of the logs that was read"
    };
    // Structured logs have their message near either end.
    let mut shown = Vec::from_iter(pattern.chars());
    if shown.len() > MAX_PATTERN_CHARS {
        shown.splice(MAX_PATTERN_CHARS / 2..shown.len() - MAX_PATTERN_CHARS / 2, ['…']);
    }
    let pattern = words::sanitize(&String::from_iter(shown), usize::MAX);
    Some(Clue {
        strength: found.strength,
        names_responder: false,
        fault: None,
        sentence: format!(
            "{nodes} logged `{pattern}` {when} {}, against {}{part}.",
            found.bad, found.good
        ),
    })
}
