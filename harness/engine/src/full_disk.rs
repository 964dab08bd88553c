//! Treats a full disk on the control node as a harness error, not as a failure of the system under test.

use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;
use perjury_checker::Verdict;
use perjury_results::INVARIANTS;
use perjury_runner::{HarnessError, HarnessErrorKind};
use perjury_workloads::AnomalyKind;

use crate::executed::ExecutedTest;

/// A file system is full with less free space than this, which is what a node may preallocate at once, ...
const RESERVE_BYTES: u64 = 64 << 20;

/// ... or, if that is less, than its size divided by this.
const RESERVE_DIVISOR: u64 = 20;

/// The folder of the run or of the nodes' data, if its file system is full. Call this before the cluster stops and
/// frees its space.
pub fn find(run: &Path) -> Option<PathBuf> {
    [run.to_owned(), std::env::temp_dir()]
        .into_iter()
        .find(|folder| is_full(folder))
}

fn is_full(folder: &Path) -> bool {
    #[allow(
        clippy::useless_conversion,
        reason = "the types are narrower on some platforms"
    )]
    let is_low = statvfs(folder).is_ok_and(|status| {
        let bytes = |blocks| u64::from(blocks).saturating_mul(status.fragment_size().into());
        bytes(status.blocks_available()) < RESERVE_BYTES.min(bytes(status.blocks()) / RESERVE_DIVISOR)
    });
    // Only a write shows a quota, or that inodes have run out.
    let written = tempfile::tempfile_in(folder).and_then(|mut file| file.write_all(&[1; 8192]));
    is_low
        || written
            .is_err_and(|error| matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}

/// Reports node failures as harness errors, and drops the violations in the nodes' own output: nodes that cannot write crash,
/// log errors or stop responding, and their traces are truncated. What the client history proves stays.
pub fn blame_harness(folder: &Path, ran: &mut ExecutedTest) {
    let in_output = ran.anomalies.extract_if(.., |anomaly| {
        matches!(anomaly.kind, AnomalyKind::LogMatch | AnomalyKind::FailedAssertion)
            || anomaly.property == crate::overload::REPLICA_STATE
    });
    let properties: Vec<String> = in_output
        .map(|anomaly| anomaly.property)
        .chain([INVARIANTS.to_owned()])
        .collect();
    let findings = ran.environment_findings.extract_if(.., |finding| {
        finding.verdict == Verdict::Invalid && properties.contains(&finding.property)
    });
    let failures = ran.finished.failures.drain(..).map(|failure| failure.to_string());
    let symptoms: Vec<String> = failures.chain(findings.map(|finding| finding.sentence)).collect();
    if symptoms.is_empty() && ran.finished.harness_errors.is_empty() {
        return;
    }
    let error = |message| HarnessError::new(HarnessErrorKind::DiskFull, message);
    let cause = format!(
        "the disk is full: free some space for {} (`perjury prune` deletes old runs) and run the test again",
        folder.display()
    );
    ran.finished.harness_errors.insert(0, error(cause));
    ran.finished
        .harness_errors
        .extend(symptoms.into_iter().map(error));
    ran.finished.recovery.clear();
}
