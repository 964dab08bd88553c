//! A fingerprint of a node's state, for model checking.
//!
//! Two nodes with the same fingerprint behave identically from then on, under three conditions. Time does not advance
//! (no `prevote` and no leases, so arrival times do not matter). Disks are not replaced. Positions in the write-ahead
//! log are taken relative to its durable end, since only their order matters.

use std::collections::BTreeMap;
use std::fmt;

use super::rules::Swap;
use super::types::{Entry, Index, Record};
use super::{Raft, State};
use crate::replica::{Durable, Lsn};

impl Raft {
    /// Writes a fingerprint of this node, whose log is durable up to `durable`.
    ///
    /// # Errors
    /// Only if writing to `out` fails.
    pub fn write_state(&self, durable: Lsn, out: &mut dyn fmt::Write) -> fmt::Result {
        let ahead = |lsn: Lsn| lsn.0.saturating_sub(durable.0);
        write!(
            out,
            "{} {} {:?} {} {:?} {} {}|",
            self.me,
            self.term,
            self.vote,
            ahead(self.hard_state_at),
            self.leader,
            self.commit,
            self.applying,
        )?;
        self.log.write_state(durable, out)?;
        if self.configs.iter().count() > 1 || self.image.is_some() || self.incoming.is_some() {
            write!(out, "|{:?} {:?} {:?}", self.configs, self.image, self.incoming)?;
        }
        let machine = &self.machine;
        write!(out, "|{:?} {:x}|", machine.applied_at(), machine.hash())?;
        // Only this mutant depends on `last_at_tick`.
        if matches!(self.rules.swap(), Some(Swap::VotersLastEntry(_))) {
            write!(out, "{:?}|", self.last_at_tick)?;
        }
        if self.settings.register_disks {
            write!(out, "{:?} {:?}|", self.identity, self.registration)?;
        }
        self.write_role(durable, out)?;
        let requests = &self.requests;
        write!(
            out,
            "|{:?} {:?} {} {}",
            requests.proposals,
            requests.reads,
            requests.reads_ready,
            requests.tickets()
        )
    }

    fn write_role(&self, durable: Lsn, out: &mut dyn fmt::Write) -> fmt::Result {
        let leader = match &self.state {
            State::Follower => return out.write_str("follower"),
            State::PreCandidate(tally) => return write!(out, "asks {}", tally.fingerprint(durable)),
            State::Candidate(tally) => return write!(out, "campaigns {}", tally.fingerprint(durable)),
            State::Leader(leader) => leader,
        };
        write!(
            out,
            "leads {} {} {} {:?} {:?} {:?} {}",
            leader.first_own,
            leader.round,
            leader.confirmed_round,
            leader.reads,
            leader.change,
            leader.transfer,
            leader.handed_over,
        )?;
        for (node, progress) in leader.progress.iter() {
            let active = self.settings.check_quorum && progress.active;
            write!(
                out,
                ",{node} {} {} {:?} {} {active}",
                progress.matched, progress.next, progress.mode, progress.confirmed
            )?;
        }
        Ok(())
    }
}

/// Removes the records that later ones supersede during recovery. If there is a snapshot, all records are kept.
pub fn compact(durable: &mut Durable<Record>) {
    if durable.snapshot.is_some() {
        return;
    }
    let (mut hard_state, mut identity) = (None, None);
    let mut entries: BTreeMap<Index, (Lsn, Entry)> = BTreeMap::new();
    for (lsn, record) in durable.records.drain(..) {
        match record {
            Record::HardState(_) => hard_state = Some((lsn, record)),
            Record::Identity(_) => identity = Some((lsn, record)),
            Record::Entry(entry) => {
                entries.insert(entry.at.index, (lsn, entry));
            }
            Record::Remove { first, last } => entries.retain(|index, _| *index < first || *index > last),
        }
    }
    let entries = entries
        .into_values()
        .map(|(lsn, entry)| (lsn, Record::Entry(entry)));
    durable
        .records
        .extend(hard_state.into_iter().chain(identity).chain(entries));
    durable.records.sort_by_key(|(lsn, _)| *lsn);
}
