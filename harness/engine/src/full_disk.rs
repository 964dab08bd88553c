//! Treats a full disk on the control node as a harness error, not as a failure of the system under test.

use perjury_checker::{Finding, Verdict};
use perjury_nemesis::{DiskFault, Fault};
use perjury_results::{INVARIANTS, TestRecord};
use perjury_runner::{FinishedTest, HarnessError, HarnessErrorKind};

/// The OS errors for a full disk and an exceeded quota. A bundled node words an injected one differently.
const SAID: [&str; 2] = ["(os error 28)", "(os error 122)"];

/// If the disk was full, reports node failures as harness errors and drops invariant violations: nodes that cannot write crash or
/// stop responding, and their traces are truncated. The client history is unchanged.
pub fn blame_harness(record: &TestRecord, finished: &mut FinishedTest, more: &mut Vec<Finding>) {
    let is_full = |(_, fault): (u32, &Fault)| {
        matches!(
            fault,
            Fault::Disk {
                defect: DiskFault::Full,
                ..
            }
        )
    };
    if record.description.is_some() && record.plan.faults().any(is_full) {
        return;
    }
    let full = |text: &String| SAID.iter().any(|said| text.contains(said));
    let failures: Vec<String> = finished.failures.iter().map(ToString::to_string).collect();
    if !failures
        .iter()
        .chain(finished.trouble.iter().map(|error| &error.message))
        .any(full)
    {
        return;
    }
    let first = "the disk is full: free some space (`perjury prune` deletes old runs) and run the test again";
    let error = |message| HarnessError::new(HarnessErrorKind::DiskFull, message);
    finished.trouble.insert(0, error(first.to_owned()));
    finished.trouble.extend(failures.into_iter().map(error));
    finished.failures.clear();
    finished.recovery.clear();
    more.retain(|finding| finding.property != INVARIANTS || finding.verdict != Verdict::Invalid);
}
