//! Finds the lines that match `fail_on_log` in a program's standard output and standard error.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use perjury_core::words::sanitize;
use perjury_verdict::output::{LogMatch, Logs, MAX_LINE_CHARS, ScannedLog, Unreadable};
use perjury_workloads::signature_of_report;

use super::{Line, Output, Signatures, lines_of};
use perjury_clients::protocol::secrets::Secrets;
use perjury_system_file::LogPattern;

const LINES_BEFORE: usize = 3;
const LINES_AFTER: usize = 5;

/// The lines after a match in which its message and stack trace are looked for.
const MAX_REPORT_LINES: usize = 60;

/// Output buffers are multiples of this size.
const BUFFER_BLOCK: u64 = 1024;

/// Collects the matches in the logs of all roles.
pub(super) struct LogReader<'a> {
    secrets: &'a Secrets,
    signatures: Signatures,
    logs: Logs,
}

impl<'a> LogReader<'a> {
    pub fn new(secrets: &'a Secrets) -> Self {
        LogReader {
            secrets,
            signatures: Signatures::default(),
            logs: Logs::default(),
        }
    }

    pub fn read_role(&mut self, patterns: &[LogPattern], outputs: &[Output]) {
        let mut role = Vec::new();
        for output in outputs {
            match self.read(patterns, output) {
                Ok(log) => role.push(log),
                Err(error) => self.logs.unreadable.push(Unreadable {
                    program: output.name.to_owned(),
                    error: error.to_string(),
                }),
            }
        }
        self.logs.roles.push(role);
    }

    pub fn finish(self) -> Logs {
        Logs {
            has_more: self.signatures.has_more,
            ..self.logs
        }
    }

    fn read(&mut self, patterns: &[LogPattern], output: &Output) -> io::Result<ScannedLog> {
        // The other lines may still prove a violation.
        let mut result = Ok(());
        let mut lines =
            lines_of(output.log)?.filter_map(|line| line.map_err(|error| result = Err(error)).ok());
        // The lines around the current one, which is at the index `current`.
        let (mut window, mut current, mut count) = (VecDeque::<Line>::new(), 0, 0);
        loop {
            let missing = current + MAX_REPORT_LINES - window.len();
            window.extend(lines.by_ref().take(missing));
            let Some(line) = window.get(current) else { break };
            count += 1;
            if let Some(pattern) = patterns
                .iter()
                .find(|pattern| self.secrets.matched_unredacted(pattern, &line.text))
            {
                self.add(output, pattern, &window, current);
            }
            if current == LINES_BEFORE {
                window.pop_front();
            } else {
                current += 1;
            }
        }
        drop(lines);
        result?;
        Ok(ScannedLog {
            program: output.name.to_owned(),
            lines: count,
            has_buffers: output.evidence.has_buffers == Some(true),
            is_cut: is_cut_by_buffer(output)?,
        })
    }

    fn add(&mut self, output: &Output, pattern: &LogPattern, window: &VecDeque<Line>, current: usize) {
        let line = &window[current];
        let rest: Vec<&str> = window.range(current..).map(|line| &*line.text).collect();
        // The next error's stack must not give this one its location. After a colon, the next match is still the message.
        let is_next_error = |text: &&str| {
            let is_frame = text.starts_with([' ', '\t']) || text.starts_with("panic(");
            let repeats_match = |found: regex::Match| line.text.contains(found.as_str());
            !is_frame && !line.text.ends_with(':') && pattern.regex.find(text).is_some_and(repeats_match)
        };
        let length = rest[1..]
            .iter()
            .take(LINES_AFTER)
            .position(is_next_error)
            .map_or(rest.len(), |index| index + 1);
        let signature = signature_of_report(&rest[..length]);
        let origin = output.evidence.log_origin(output.name, line.offset);
        if !self.signatures.insert(origin.allowed, &signature) {
            return;
        }
        let context = window.iter().take(current + 1 + LINES_AFTER);
        self.logs.matches.push(LogMatch {
            origin,
            pattern: self.secrets.redact_sparingly(&pattern.source),
            former_signature: Some(signature_of_report(&rest)).filter(|former| *former != signature),
            signature,
            number: line.number,
            text: line.text.clone(),
            context: context
                .map(|line| (line.number, sanitize(&line.text, MAX_LINE_CHARS)))
                .collect(),
        });
    }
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
    use perjury_core::Verdict;
    use perjury_verdict::Checked;
    use perjury_verdict::output::MAX_SIGNATURES;
    use perjury_workloads::AnomalyKind;
    use rand::SeedableRng;
    use rand::seq::SliceRandom;

    use super::super::evidence::{Evidence, Excuse};
    use super::*;

    /// Checks roles whose programs wrote these logs. The first `excused` bytes of each are excused.
    fn inspect(roles: &[&[&str]], excused: u64) -> Checked {
        let folder = tempfile::tempdir().unwrap();
        let mut evidence = Evidence::default();
        evidence.log_starts.push(0);
        evidence.excuses.push(Excuse {
            log: 0..excused,
            assertions: (0, 0)..(0, 0),
            survivor: None,
        });
        let secrets = Secrets::default();
        let mut reader = LogReader::new(&secrets);
        for logs in roles {
            let names: Vec<String> = (1..=logs.len()).map(|node| format!("n{node}")).collect();
            let paths: Vec<_> = names.iter().map(|name| folder.path().join(name)).collect();
            let mut outputs = Vec::new();
            for ((name, log), text) in names.iter().zip(&paths).zip(*logs) {
                std::fs::write(log, text).unwrap();
                outputs.push(Output {
                    name,
                    log,
                    evidence: &evidence,
                });
            }
            reader.read_role(&["panicked".parse().unwrap()], &outputs);
        }
        let stored = serde_json::to_string(&reader.finish()).unwrap();
        serde_json::from_str::<Logs>(&stored).unwrap().check()
    }

    /// Errors with different signatures and one location.
    fn known_errors(count: usize) -> Vec<String> {
        let name = |index: usize| {
            String::from_iter(
                index
                    .to_string()
                    .bytes()
                    .map(|digit| char::from(digit - b'0' + b'g')),
            )
        };
        (0..count)
            .map(|index| format!("panicked over tmp{}\n\tat pager.rs:269\n", name(index)))
            .collect()
    }

    fn verdict(roles: &[&[&str]]) -> Verdict {
        inspect(roles, 0).findings[0].verdict
    }

    #[test]
    fn role_with_empty_logs_and_unread_buffers_is_unknown() {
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

    #[test]
    fn signature_is_independent_of_banners_node_names_and_other_errors() {
        for seed in 0..30 {
            let (known, node) = (seed, seed % 3);
            let mut parts = known_errors(known);
            parts.extend(["Don't panic!\n", "assertions: on\n", "\n"].map(str::to_owned));
            parts.push(format!("n{node} panicked over a checksum\n"));
            parts.shuffle(&mut rand_chacha::ChaCha8Rng::seed_from_u64(seed as u64));
            let (log, mut logs) = (parts.concat(), [""; 3]);
            logs[node] = &log;
            let checked = inspect(&[&logs], 0);
            assert_eq!((checked.findings.len(), checked.anomalies.len()), (1, known + 1));
            let new = checked
                .details
                .iter()
                .find(|detail| detail.description.ends_with("checksum"));
            assert_eq!(
                new.unwrap().anomaly.signature.as_deref(),
                Some("panicked over a checksum"),
                "{log}"
            );
        }
    }

    #[test]
    fn errors_beyond_the_signature_limit_add_an_unknown_finding() {
        let known = known_errors(MAX_SIGNATURES).concat();
        let log = format!("{known}panicked anew\n");
        let verdicts = |excused| {
            Vec::from_iter(
                inspect(&[&[&log]], excused)
                    .findings
                    .iter()
                    .map(|finding| finding.verdict),
            )
        };
        assert_eq!(verdicts(0), [Verdict::Invalid, Verdict::Unknown]);
        assert_eq!(verdicts(known.len() as u64), [Verdict::Invalid]);
    }
}
