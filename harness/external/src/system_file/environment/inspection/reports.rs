//! Finds the panics and sanitizer reports in a log. Every run does this, so only lines with certain words are decoded.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};

use memchr::{memchr_iter, memmem, memrchr};
use perjury_verdict::output::{LogReport, REPORT_WORDS, summarize_report};
use perjury_workloads::signature_of_report;

use super::{Output, Signatures, text_of};
use crate::system_file::protocol::secrets::Secrets;

const BLOCK_BYTES: usize = 1 << 20;

/// How much is read beyond a block, for the rest of a report that begins in it.
const LOOKAHEAD_BYTES: usize = 64 << 10;

/// The first report of each signature.
pub(super) fn read(output: &Output, secrets: &Secrets) -> Vec<LogReport> {
    let (mut reports, mut signatures) = (Vec::new(), Signatures::default());
    let mut add = |offset, number, summary: String| {
        let (origin, summary) = (
            output.evidence.log_origin(output.name, offset),
            secrets.redact(&summary),
        );
        let signature = signature_of_report(&[&summary]);
        if signatures.insert(origin.allowed, &signature) {
            reports.push(LogReport {
                origin,
                number,
                summary,
                signature,
            });
        }
    };
    // No verdict depends on the reports, and a program that never started has no log.
    let _ = File::open(output.log).and_then(|file| scan(file, &mut add));
    reports
}

/// Calls `add` with the offset, line number and summary of each report.
fn scan(mut log: impl Read, add: &mut dyn FnMut(u64, usize, String)) -> io::Result<()> {
    let (mut bytes, mut offset, mut number) = (Vec::new(), 0, 1);
    loop {
        let missing = BLOCK_BYTES + LOOKAHEAD_BYTES - bytes.len();
        log.by_ref().take(missing as u64).read_to_end(&mut bytes)?;
        if bytes.is_empty() {
            return Ok(());
        }
        let line_start = |at: usize| memrchr(b'\n', &bytes[..at]).map(|line_break| line_break + 1);
        let length = bytes.len().min(BLOCK_BYTES);
        let block = &bytes[..line_start(length).unwrap_or(length)];
        let words = REPORT_WORDS
            .iter()
            .flat_map(|word| memmem::find_iter(block, word));
        let starts: BTreeSet<usize> = words.map(|at| line_start(at).unwrap_or(0)).collect();
        let mut counted = 0;
        for start in starts {
            number += memchr_iter(b'\n', &block[counted..start]).count();
            counted = start;
            if let Some(summary) = summarize_report(bytes[start..].split(|byte| *byte == b'\n').map(text_of))
            {
                add(offset + start as u64, number, summary);
            }
        }
        number += memchr_iter(b'\n', &block[counted..]).count();
        let length = block.len();
        offset += length as u64;
        bytes.drain(..length);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_found_once_wherever_a_block_ends() {
        let report = "thread 'main' panicked at log.rs:7:1:\r\n\x1b[31mno key";
        for distance in [0, 1, 16, 39, 42, 100] {
            let before = format!("don't panic\n{}\n", "x".repeat(BLOCK_BYTES - distance - 13));
            let mut found = Vec::new();
            let mut add = |offset, number, summary| found.push((offset, number, summary));
            scan(format!("{before}{report}").as_bytes(), &mut add).unwrap();
            let summary = "thread 'main' panicked at log.rs:7:1: no key".to_owned();
            assert_eq!(found, [(before.len() as u64, 3, summary)]);
        }
    }
}
