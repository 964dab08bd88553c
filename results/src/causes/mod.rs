//! Hints at the cause of a violation. They are derived when a report is written, and never affect the verdict.
//!
//! Bad and good operations are compared by responding node, by the faults within three seconds and by the log lines within one.
//! Lost writes and stale reads of registers, sets and lists are counted over the whole history. For other anomalies, only the saved
//! counterexamples count, which is rarely enough.

mod contrast;
mod crash;
mod faults;
mod log_patterns;
mod nearby;
mod origin;
mod victims;

use perjury_checker::Witness;
use perjury_verdict::FaultRecord;

use crate::evidence::Evidence;
use contrast::Contrast;
pub(crate) use nearby::{describe, preceding_fault};

/// What sets the bad operations apart from the good ones, a sentence each. Empty if nothing stands out.
pub(crate) fn clues(evidence: &Evidence) -> Vec<String> {
    let Some(witness) = first_witness(evidence) else {
        return Vec::new();
    };
    let (groups, mut clues) = (
        victims::of(evidence),
        Vec::from_iter(origin::describe(evidence, witness)),
    );
    // A restart repeats the history of its recording, but not the logs.
    if let Some(crashes) = &evidence.crashes {
        clues.extend(crash::describe(crashes, groups.first()));
        return clues;
    }
    let explanations = groups.iter().map(|victims| {
        let contrast = Contrast::new(victims.clone());
        contrast.explain([
            faults::clue(evidence, &contrast),
            log_patterns::clue(evidence, victims),
        ])
    });
    clues.extend(
        explanations
            .max_by(|a, b| a.0.total_cmp(&b.0))
            .into_iter()
            .flat_map(|(_, sentences)| sentences),
    );
    clues
}

impl Evidence {
    /// The fault that most of the operations with the first anomaly are related to, if that is beyond chance.
    pub fn suspected_fault(&self) -> Option<&FaultRecord> {
        let id = victims::of(self)
            .into_iter()
            .find_map(|victims| faults::clue(self, &Contrast::new(victims))?.fault)?;
        self.faults.iter().find(|fault| fault.id == id)
    }
}

fn first_witness(evidence: &Evidence) -> Option<&Witness> {
    evidence.verdict.as_ref()?.violation()?.witnesses.first()
}
