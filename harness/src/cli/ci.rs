//! Output for continuous integration, besides the exit code.

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::Write;

use perjury_results::{Evidence, github};

/// The file that the job's summary goes into, if there is one.
fn summary_file() -> Option<OsString> {
    std::env::var_os("GITHUB_STEP_SUMMARY").filter(|path| !path.is_empty())
}

fn takes_commands() -> bool {
    std::env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true")
}

/// Whether anybody wants to be told.
pub fn is_enabled() -> bool {
    summary_file().is_some() || takes_commands()
}

/// Adds Markdown to the job's summary, if there is one.
pub fn add(markdown: &str) {
    let Some(path) = summary_file() else { return };
    let opened = OpenOptions::new().create(true).append(true).open(&path);
    if let Err(error) = opened.and_then(|mut file| file.write_all(markdown.as_bytes())) {
        // The verdict is worth more than its summary.
        say!(
            "cannot write the job summary to {} (GITHUB_STEP_SUMMARY): {error}",
            path.display()
        );
    }
}

/// Adds a run to the job's summary and annotates what it found.
pub fn publish_run(evidence: &Evidence) {
    add(&github::render_summary(evidence));
    if takes_commands() {
        // On standard error, where commands of a workflow are understood as well: standard output is for data.
        let _ = std::io::stderr().write_all(github::render_annotations(evidence).as_bytes());
    }
}
