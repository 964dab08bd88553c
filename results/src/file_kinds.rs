//! The kinds of file that commands write. Each is recognized by its content, never by its name.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use serde::de::IgnoredAny;

use crate::logs::read_at;
use crate::{archive, bug_report, trace};

/// More than any bug report or mapping has.
const HEAD_BYTES: u64 = 4 << 20;

/// What an [`OutputFile`](crate::OutputFile) contains, and so may replace.
#[derive(Clone, Copy, Debug)]
pub struct FileKind {
    /// Completes "already exists and is not".
    pub name: &'static str,
    /// Whether a regular file is of this kind.
    pub recognizes: fn(&Path) -> bool,
}

/// The HTML report of a run or a history.
pub const REPORT: FileKind = FileKind {
    name: "a report from Perjury",
    recognizes: |path| page_title(path).is_some_and(|title| title != MATRIX_TITLE),
};

/// The HTML table of `matrix`.
pub const MATRIX: FileKind = FileKind {
    name: "a detection matrix",
    recognizes: |path| page_title(path).is_some_and(|title| title == MATRIX_TITLE),
};

const MATRIX_TITLE: &str = "Detection matrix · perjury";

/// The verdicts for a CI service.
pub const JUNIT: FileKind = FileKind {
    name: "a JUnit file from Perjury",
    recognizes: |path| {
        let text = head(path);
        let mut lines = text.lines().take(2);
        lines.any(|line| line.starts_with("<testsuites name=\"perjury\""))
    },
};

/// An exported run.
pub const ARCHIVE: FileKind = FileKind {
    name: "the archive of a run",
    recognizes: archive::is_export,
};

/// A run for Perfetto.
pub const TRACE: FileKind = FileKind {
    name: "the trace of a run",
    recognizes: |path| trace::is_trace(&head(path)),
};

/// What `--plan` reads: a simulated run, or the faults of a run on real processes.
pub const PLAN: FileKind = FileKind {
    name: "a plan or a run file",
    recognizes: |path| {
        let keys = json_keys(path);
        let is_plan_key = |key: &String| ["steps", "program", "crash_focus"].contains(&&**key);
        ["version", "invariants", "setup"]
            .iter()
            .all(|key| keys.contains_key(*key))
            || !keys.is_empty() && keys.keys().all(is_plan_key) && head(path).starts_with("{\"steps\": [\n")
    },
};

/// What `regress` reads.
pub const REGRESSION: FileKind = FileKind {
    name: "a regression file",
    recognizes: |path| json_keys(path).contains_key("perjury_regression"),
};

/// A bug report. Users add their own findings to one, so an edited one does not count.
pub const BUG_REPORT: FileKind = FileKind {
    name: "an unedited bug report from `perjury shrink`",
    recognizes: |path| bug_report::is_unedited(&head(path)),
};

/// The beginning of a file as text; empty if it cannot be read.
pub fn head(path: &Path) -> String {
    String::from_utf8_lossy(&read_at(path, 0, HEAD_BYTES).unwrap_or_default()).into_owned()
}

/// The title of a page that begins as our templates do.
fn page_title(path: &Path) -> Option<String> {
    const START: &str = "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
                         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src ";
    let text = head(path);
    let (_, rest) = text.strip_prefix(START)?.split_once("content=\"no-referrer\">")?;
    let (title, _) = rest
        .trim_start()
        .strip_prefix("<title>")?
        .split_once("</title>")?;
    Some(title.to_owned())
}

/// Empty unless the file is one JSON object.
fn json_keys(path: &Path) -> BTreeMap<String, IgnoredAny> {
    let read = |file| serde_json::from_reader(BufReader::new(file)).ok();
    File::open(path).ok().and_then(read).unwrap_or_default()
}
