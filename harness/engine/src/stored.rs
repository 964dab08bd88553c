//! Checks a run that has ended, and stores the result.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use perjury_results::crash_states::CRASHES_FILE;
use perjury_results::{Evidence, NODE_DATA, RunFolder, RunStore, RunWriter, TestRecord, VerdictRecord};
use perjury_runner::{FinishedTest, Summary, exit};
use perjury_verdict::{Checked, Observations, decide};

use crate::checks;
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::events::Events;
use crate::executed::ExecutedTest;

/// How a run is checked, stored and reported. None of it changes what is tested.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// The folder that runs are kept in.
    pub store: PathBuf,
    /// How long the checker may take.
    pub check_limit: Duration,
    /// Where progress is reported.
    pub events: Events,
    /// Whether a run gets its report and JUnit file. Perjury's own tests leave them out of most simulated runs.
    pub writes_reports: bool,
}

/// A run that was checked and stored.
pub struct StoredRun {
    /// Its folder.
    pub folder: RunFolder,
    /// Everything that its reports show.
    pub evidence: Evidence,
    /// Its verdict and exit code.
    pub summary: Summary,
}

/// The verdict of a run, with the findings about its history.
pub(crate) struct Decision {
    checked: Checked,
    took: Duration,
    pub summary: Summary,
    pub verdict: VerdictRecord,
}

impl Decision {
    pub fn new(
        environment: &dyn Environment,
        record: &TestRecord,
        run: &FinishedTest,
        options: &RunOptions,
    ) -> Result<Self> {
        let began = Instant::now();
        let check = checks::interruptible_options(options.check_limit, &options.events);
        // A simulated run may have a workload that its record does not describe in full.
        let checked =
            if record.environment != "sim" || record.expected.is_some() || record.isolation.is_some() {
                checks::check_run(environment, record, &run.history, &run.responses, &check)?
            } else {
                run.check(&check).into()
            };
        Ok(Self::of(record, run, checked, began.elapsed()))
    }

    /// The verdict after the run's observations have changed, but not its history.
    pub fn update(self, record: &TestRecord, run: &Observations) -> Self {
        Self::of(record, run, self.checked, self.took)
    }

    fn of(record: &TestRecord, run: &Observations, checked: Checked, took: Duration) -> Self {
        let summary = decide(run, checked.clone());
        let verdict = summary.to_record(run, &record.id, took);
        Decision {
            checked,
            took,
            summary,
            verdict,
        }
    }
}

/// Completes the folder of a run whose history and observations were written, or could not be.
pub(crate) fn store(
    writer: Result<RunWriter>,
    ran: ExecutedTest,
    decision: Decision,
    options: &RunOptions,
) -> Result<StoredRun> {
    let Decision { summary, verdict, .. } = decision;
    let keep = || -> Result<(RunFolder, Evidence)> {
        let writer = writer?;
        if let Some(messages) = &ran.messages {
            writer.write_messages(messages, &verdict)?;
        }
        if let Some(gossip) = &ran.gossip {
            writer.folder().write_gossip(gossip)?;
        }
        for (name, content) in &ran.files {
            let path = writer.folder().path().join(name);
            std::fs::write(&path, content)
                .map_err(|error| Error::Harness(format!("{}: {error}", path.display())))?;
        }
        let folder = writer.finish(&verdict)?;
        let evidence = folder.evidence_with(ran.finished.history)?;
        if options.writes_reports {
            folder.write_reports(&evidence)?;
        }
        Ok((folder, evidence))
    };
    let (folder, evidence) = keep().map_err(|error| storage_failure(&summary, &error))?;
    if let Some(data) = ran.node_data.filter(|_| summary.exit_code == exit::VIOLATION) {
        let path = folder.path().join(NODE_DATA);
        if let Err(error) = data.copy_to(&path) {
            options
                .events
                .note(format_args!("warning: the nodes' data was not kept: {error}"));
            let _ = std::fs::remove_dir_all(path);
        }
    }
    Ok(StoredRun {
        folder,
        evidence,
        summary,
    })
}

/// Stores a history that was checked without running a test, with its reports. `source` is the run that it comes from.
///
/// # Errors
/// If it cannot be written.
pub fn store_history(
    store: &Path,
    test: &TestRecord,
    verdict: &VerdictRecord,
    source: Option<&RunFolder>,
    header: Option<String>,
    events: &[perjury_core::Event],
) -> Result<(RunFolder, Evidence)> {
    let observations = source.map(RunFolder::observations).transpose()?.flatten();
    // The source may be `latest`, which the new run takes over.
    let source = source.map(|run| run.path().canonicalize()).transpose()?;
    let mut writer = RunStore::at(store).create(test)?;
    writer.set_header(header);
    for event in events {
        writer.write_event(event)?;
    }
    if let Some(observations) = &observations {
        writer.write_observations(observations)?;
    }
    // With these, `replay` restarts on the image and does not search anew.
    if let Some(source) = source.filter(|source| source.join(CRASHES_FILE).exists()) {
        let copy = writer.folder().path();
        std::fs::copy(source.join(CRASHES_FILE), copy.join(CRASHES_FILE))?;
        if let Ok(data) = source.join(NODE_DATA).canonicalize() {
            std::os::unix::fs::symlink(data, copy.join(NODE_DATA))?;
        }
    }
    let folder = writer.finish(verdict)?;
    let evidence = folder.read_evidence()?;
    folder.write_reports(&evidence)?;
    Ok((folder, evidence))
}

/// The error for a run that could not be stored. It keeps the verdict, and the exit code of a violation.
fn storage_failure(summary: &Summary, error: &Error) -> Error {
    let findings = summary.findings.iter().map(|finding| {
        format!(
            "\n{}: {}. {}",
            finding.property, finding.verdict, finding.sentence
        )
    });
    let failures = summary.failures.iter().map(|failure| format!("\n{failure}"));
    let proved: String = findings.chain(failures).collect();
    Error::Unkept {
        code: exit::worst([summary.exit_code, exit::HARNESS]),
        problem: format!("cannot store the run: {error}{proved}"),
    }
}
