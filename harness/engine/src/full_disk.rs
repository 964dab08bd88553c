//! A disk of this machine that is full: the fault of nobody who is under test.

use perjury_checker::{Finding, Verdict};
use perjury_results::INVARIANTS;
use perjury_runner::FinishedTest;

/// How the system says that there is no room, or none left for this user. A full disk that the nemesis made says it in other
/// words.
const SAID: [&str; 2] = ["(os error 28)", "(os error 122)"];

/// Where the disk was full, takes what followed from that for trouble and not for failures of the system: nodes that could
/// not write die or fall silent, and what they wrote of themselves is cut short. What clients saw stays as it is.
pub fn blame_harness(finished: &mut FinishedTest, more: &mut Vec<Finding>) {
    let full = |text: &String| SAID.iter().any(|said| text.contains(said));
    let failures: Vec<String> = finished.failures.iter().map(ToString::to_string).collect();
    if !failures.iter().chain(&finished.trouble).any(full) {
        return;
    }
    let first = "the disk is full: make room (`perjury prune` removes old runs) and run it again";
    finished.trouble.insert(0, first.to_owned());
    finished.trouble.extend(failures);
    finished.failures.clear();
    finished.recovery.clear();
    more.retain(|finding| finding.property != INVARIANTS || finding.verdict != Verdict::Invalid);
}
