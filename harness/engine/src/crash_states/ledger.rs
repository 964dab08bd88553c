//! The failures of all runs of a search. Only one run is stored, so it has to carry those of the others.

use std::collections::BTreeSet;

use perjury_results::VerdictRecord;
use perjury_verdict::{Circumstance, ExcuseKind, Excused, Incident, Observations};

#[derive(Default)]
pub(super) struct Ledger {
    /// Every failure that the rules allow.
    allowed: Vec<Incident>,
    /// The first of each other kind.
    others: Vec<Incident>,
}

/// Whether the machine caused the failure, so that another try may have a verdict.
pub(super) fn is_disturbance(excused: &Excused) -> bool {
    matches!(excused.excuse, ExcuseKind::Overload | ExcuseKind::HarnessFailed)
}

impl Ledger {
    pub fn add(&mut self, incidents: impl IntoIterator<Item = Incident>) {
        for incident in incidents {
            if incident.is_allowed() {
                self.allowed.push(incident);
            } else if incident.kinds().any(|kind| !self.has_other(&kind)) {
                self.others.push(incident);
            }
        }
    }

    fn has_other(&self, kind: &str) -> bool {
        self.others
            .iter()
            .flat_map(Incident::kinds)
            .any(|other| other == kind)
    }

    pub fn add_run(&mut self, run: &Observations, verdict: &VerdictRecord) {
        let unresolved = verdict.open_excuses().filter(|one| one.is_unresolved);
        self.add(run.incidents.iter().cloned());
        self.add(Incident::all_of(Circumstance::OtherRestart, verdict));
        self.add(unresolved.map(|one| Incident::of_excused(Circumstance::OtherRestart, one)));
    }

    /// The incidents of the run that is stored, which has this verdict so far.
    pub fn into_incidents(mut self, verdict: &VerdictRecord, has_new_failure: bool) -> Vec<Incident> {
        let excused = verdict.excused_failures();
        let is_image_wrong = excused
            .iter()
            .any(|(_, why)| why.excuse == ExcuseKind::IncompleteImage);
        let own = verdict
            .failures()
            .into_iter()
            .chain(excused.into_iter().map(|(failure, _)| failure));
        let own = BTreeSet::from_iter(own.map(|failure| failure.kind));
        // The restarts that confirm a failure show its other symptoms.
        self.others.retain(|one| {
            !has_new_failure && !is_image_wrong && one.kinds().any(|kind| !own.contains(&kind))
        });
        [self.others, self.allowed].concat()
    }
}
