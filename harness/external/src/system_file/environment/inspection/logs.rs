//! `fail_on_log`: patterns that must not occur in a program's standard output or standard error.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use perjury_checker::words::sanitize;
use perjury_workloads::{AnomalyKind, signature_of_report};

use super::{Inspection, Line, MAX_LINE_CHARS, Output, Scan, lines_of, names_of};
use crate::system_file::protocol::secrets::Secrets;
use crate::system_file::schema::LogPattern;

const LINES_BEFORE: usize = 3;
const LINES_AFTER: usize = 5;

/// The lines after a match in which its message and stack trace are looked for.
const MAX_REPORT_LINES: usize = 60;

/// Output buffers are multiples of this size.
const BUFFER_BLOCK: u64 = 1024;

/// Checks the programs of each role against the role's patterns.
pub(super) fn check(roles: &[(&[LogPattern], Vec<Output>)], secrets: &Secrets, inspection: &mut Inspection) {
    let (mut scan, mut lines) = (Scan::default(), 0);
    for (patterns, outputs) in roles {
        let lines_before = lines;
        for output in outputs {
            match scan_log(output, patterns, secrets, &mut scan) {
                Ok(count) => lines += count,
                Err(error) => {
                    scan.add_doubt(format!("The log of {} could not be read: {error}.", output.name))
                }
            }
        }
        // One line shows that the role's program logs where Perjury reads, so its other nodes may be quiet.
        if lines == lines_before {
            scan.add_doubt(format!(
                "`fail_on_log` had nothing to check: {} wrote nothing to standard output or standard error. Log there \
                 without buffering, and print at least one line, for example at startup.",
                names_of(outputs)
            ));
        }
    }
    let if_valid = match &scan.excused {
        Some(line) => {
            format!(
                "Lines match `fail_on_log` only while a fault allowed their node to fail, first at {line}"
            )
        }
        None => format!("No log line matches `fail_on_log` (lines checked: {lines})."),
    };
    inspection.add("logs", AnomalyKind::LogMatch, scan, if_valid);
}

/// Adds the matches in one log, and returns its number of lines.
fn scan_log(
    output: &Output,
    patterns: &[LogPattern],
    secrets: &Secrets,
    scan: &mut Scan,
) -> io::Result<usize> {
    let mut lines = lines_of(output.log)?;
    // The lines around the current one, which is at the index `current`.
    let (mut window, mut current, mut count) = (VecDeque::<Line>::new(), 0, 0);
    loop {
        for line in lines.by_ref().take(current + MAX_REPORT_LINES - window.len()) {
            window.push_back(line?);
        }
        let Some(line) = window.get(current) else { break };
        count += 1;
        let matches = |pattern: &&LogPattern| {
            secrets.matched_unredacted(&line.text, &pattern.source, |line| pattern.regex.is_match(line))
        };
        if let Some(pattern) = patterns.iter().find(matches) {
            add_match(output, pattern, &window, current, scan);
        }
        if current == LINES_BEFORE {
            window.pop_front();
        } else {
            current += 1;
        }
    }
    if is_cut_by_buffer(output)? {
        scan.add_doubt(format!(
            "{} buffers its output, so the end of its log was lost when it was killed. Flush each line, for example by \
             starting it with `stdbuf -oL`.",
            output.name
        ));
    }
    Ok(count)
}

fn add_match(
    output: &Output,
    pattern: &LogPattern,
    window: &VecDeque<Line>,
    current: usize,
    scan: &mut Scan,
) {
    let Output { name, evidence, .. } = output;
    let line = &window[current];
    let text = |line: &Line| sanitize(&line.text, MAX_LINE_CHARS);
    let quote = |line: &Line| format!("{name}.log:{}: {}", line.number, text(line));
    if evidence
        .excuses
        .iter()
        .any(|excuse| excuse.log.contains(&line.offset))
    {
        scan.excused.get_or_insert_with(|| quote(line));
        return;
    }
    let report: Vec<&str> = window.range(current..).map(|line| &*line.text).collect();
    scan.add_violation(signature_of_report(&report), || {
        let source = sanitize(&pattern.source, 60);
        let when = evidence.describe_time(|sample| sample.log > line.offset);
        let headline = format!("The log of {name} matches \"{source}\"{when}: {}", text(line));
        let context = window.iter().take(current + 1 + LINES_AFTER).map(|other| {
            let mark = if other.number == line.number { "→" } else { " " };
            format!("{mark} {}", quote(other))
        });
        [headline].into_iter().chain(context).collect()
    });
}

/// Whether the output of some start is a whole number of buffers and ends within a line.
fn is_cut_by_buffer(output: &Output) -> io::Result<bool> {
    let file = File::open(output.log)?;
    let starts = &output.evidence.log_starts;
    let ends = starts.iter().copied().skip(1).chain([file.metadata()?.len()]);
    for (&start, end) in starts.iter().zip(ends) {
        if end > start && (end - start).is_multiple_of(BUFFER_BLOCK) {
            let mut last = [0];
            file.read_exact_at(&mut last, end - 1)?;
            if last != *b"\n" {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use perjury_checker::Verdict;

    use super::super::evidence::{Evidence, Excuse};
    use super::*;

    /// Checks roles whose programs wrote these logs. The first `excused` bytes of each are excused.
    fn inspect(roles: &[&[&str]], excused: u64) -> Inspection {
        let folder = tempfile::tempdir().unwrap();
        let mut evidence = Evidence::default();
        evidence.log_starts.push(0);
        evidence.excuses.push(Excuse {
            log: 0..excused,
            assertions: (0, 0)..(0, 0),
            survivor: None,
        });
        let mut paths = vec![Vec::new(); roles.len()];
        for (role, logs) in roles.iter().enumerate() {
            for (index, log) in logs.iter().enumerate() {
                let path = folder.path().join(format!("{role}-{index}"));
                std::fs::write(&path, log).unwrap();
                paths[role].push(path);
            }
        }
        let patterns: [LogPattern; 1] = ["panicked".parse().unwrap()];
        let roles: Vec<_> = paths
            .iter()
            .map(|paths| {
                let outputs = paths.iter().map(|log| Output {
                    name: "n1",
                    log,
                    evidence: &evidence,
                });
                (&patterns[..], outputs.collect())
            })
            .collect();
        let mut inspection = Inspection::default();
        check(&roles, &Secrets::default(), &mut inspection);
        inspection
    }

    fn verdict(roles: &[&[&str]]) -> Verdict {
        inspect(roles, 0).findings[0].verdict
    }

    #[test]
    fn each_role_has_to_write_a_line() {
        assert_eq!(verdict(&[&["started\n", ""]]), Verdict::Valid);
        assert_eq!(verdict(&[&["", ""]]), Verdict::Unknown);
        assert_eq!(verdict(&[&["started\n"], &[""]]), Verdict::Unknown);
        assert_eq!(verdict(&[&["panicked"], &[""]]), Verdict::Invalid);
    }

    #[test]
    fn a_log_that_ends_at_a_buffer_boundary_is_incomplete() {
        let log = "a request\n".repeat(1000);
        assert_eq!(verdict(&[&[&log[..4096]]]), Verdict::Unknown);
        assert_eq!(verdict(&[&[&log[..4095]]]), Verdict::Valid);
        assert_eq!(verdict(&[&[&log[..5120]]]), Verdict::Valid);
    }

    #[test]
    fn an_excused_match_does_not_hide_a_later_one() {
        let log = "panicked\npanicked\n";
        let verdicts = [9, 18].map(|excused| inspect(&[&[log]], excused).findings[0].verdict);
        assert_eq!(verdicts, [Verdict::Invalid, Verdict::Valid]);
    }

    #[test]
    fn each_different_panic_is_one_anomaly() {
        let filler = "a request\n".repeat(100);
        let first = format!(
            "1.5 panicked at log.rs:7:1:\nno key k1\n{filler}2.5 panicked at log.rs:7:1:\nbad term\n"
        );
        let second = "9.0 panicked at log.rs:7:1:\nno key k2\n";
        let (both, one) = (inspect(&[&[&first, second]], 0), inspect(&[&[second]], 0));
        assert_eq!(both.anomalies.len(), 2);
        assert_eq!(both.anomalies[..1], one.anomalies);
        assert_eq!(one.anomalies[0].kind, AnomalyKind::LogMatch);
    }
}
