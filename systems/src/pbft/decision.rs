//! The decision procedure of a view change, a pure function that selects the checkpoint and the batches with which the
//! new view begins (Castro and Liskov 2002, §4.5). Up to f of its input messages may be false.

use super::crypto::Digest;
use super::types::{Checkpoint, NULL_BATCH, Seq, ViewChange, Vote};

/// The beginning of a view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Decision {
    pub(super) checkpoint: Checkpoint,
    /// The batches for the sequence numbers after the checkpoint.
    pub(super) digests: Vec<Digest>,
}

impl Decision {
    /// The last sequence number that may have been committed before. The primary is free to propose only after it.
    pub(super) fn end(&self) -> Seq {
        self.checkpoint.seq + self.digests.len() as Seq
    }
}

/// The votes for `seq` in a list sorted by sequence number. Only a Byzantine node sends an unsorted list, and its votes
/// are arbitrary anyway.
fn votes_at(votes: &[Vote], seq: Seq) -> impl Iterator<Item = &Vote> {
    votes[votes.partition_point(|vote| vote.seq < seq)..]
        .iter()
        .take_while(move |vote| vote.seq == seq)
}

/// Decides from the view-change messages of distinct replicas. Returns `None` if more are needed.
pub(super) fn decide(changes: &[&ViewChange], quorum: usize, faulty: usize, window: Seq) -> Option<Decision> {
    let count = |holds: &dyn Fn(&ViewChange) -> bool| changes.iter().filter(|change| holds(change)).count();
    let checkpoint = *changes
        .iter()
        .flat_map(|change| &change.checkpoints)
        .filter(|checkpoint| {
            count(&|change| change.stable <= checkpoint.seq) >= quorum
                && count(&|change| change.checkpoints.contains(checkpoint)) > faulty
        })
        .max()?;
    let prepared = changes.iter().flat_map(|change| &change.prepared);
    let last = prepared.map(|vote| vote.seq).max().unwrap_or(0);
    let mut digests = Vec::new();
    for seq in checkpoint.seq + 1..=last.min(checkpoint.seq + window) {
        let prepared = |change: &ViewChange| votes_at(&change.prepared, seq).next().copied();
        // A1: no other batch can have been committed in its view or later.
        let is_unopposed = |vote: &Vote| {
            let yields = |other: Vote| other.view < vote.view || other == *vote;
            count(&|change| change.stable < seq && prepared(change).is_none_or(yields)) >= quorum
        };
        // A2: a correct replica accepted it, so it is not fabricated.
        let is_vouched = |vote: &Vote| {
            let vouches = |other: &Vote| other.view >= vote.view && other.digest == vote.digest;
            count(&|change| votes_at(&change.pre_prepared, seq).any(vouches)) > faulty
        };
        let mut candidates = changes.iter().filter_map(|change| prepared(change));
        match candidates.find(|vote| is_unopposed(vote) && is_vouched(vote)) {
            Some(vote) => {
                digests.resize((seq - checkpoint.seq - 1) as usize, NULL_BATCH.digest());
                digests.push(vote.digest);
            }
            // B: nothing was committed here.
            None if count(&|change| change.stable < seq && prepared(change).is_none()) >= quorum => {}
            None => return None,
        }
    }
    Some(Decision { checkpoint, digests })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vote(view: u64, seq: Seq, batch: &str) -> Vote {
        let digest = Digest::of(&batch);
        Vote { view, seq, digest }
    }

    fn change(prepared: &[Vote], pre_prepared: &[Vote]) -> ViewChange {
        ViewChange {
            view: 9,
            stable: 0,
            checkpoints: vec![Checkpoint::default()],
            prepared: prepared.to_vec(),
            pre_prepared: pre_prepared.to_vec(),
        }
    }

    fn digests(changes: &[&ViewChange]) -> Option<Vec<Digest>> {
        decide(changes, 3, 1, 10).map(|decision| decision.digests)
    }

    #[test]
    fn a_prepared_batch_is_carried_over_and_the_gap_before_it_filled() {
        let a = vote(1, 2, "a");
        let (prepared, accepted, empty) = (&change(&[a], &[a]), &change(&[], &[a]), &change(&[], &[]));
        assert_eq!(
            digests(&[prepared, accepted, empty]),
            Some(vec![NULL_BATCH.digest(), a.digest])
        );
        assert_eq!(digests(&[accepted, accepted, empty]), Some(vec![]));
        assert_eq!(
            digests(&[prepared, empty, empty]),
            None,
            "either side may be lying"
        );
        assert_eq!(digests(&[prepared, empty, empty, empty]), Some(vec![]));
    }

    #[test]
    fn a_committed_null_batch_at_the_end_keeps_its_sequence_number() {
        let null = Vote {
            view: 1,
            seq: 1,
            digest: NULL_BATCH.digest(),
        };
        let prepared = &change(&[null], &[null]);
        assert_eq!(digests(&[prepared; 3]), Some(vec![null.digest]));
    }

    #[test]
    fn forged_view_change_cannot_replace_a_committed_batch_or_block_the_decision() {
        let (old, committed) = (vote(1, 1, "a"), vote(2, 1, "b"));
        let (knows, behind) = (&change(&[committed], &[old, committed]), &change(&[old], &[old]));
        let votes = (0..4).flat_map(|view| ["a", "b", "c"].map(|batch| vec![vote(view, 1, batch)]));
        let lists: Vec<Vec<Vote>> = votes.chain([vec![]]).collect();
        for prepared in &lists {
            for pre_prepared in &lists {
                for stable in [0, 5] {
                    let lie = &ViewChange {
                        stable,
                        ..change(prepared, pre_prepared)
                    };
                    let early = digests(&[lie, behind, knows]);
                    assert!(
                        early.is_none_or(|digests| digests == [committed.digest]),
                        "{lie:?}"
                    );
                    assert_eq!(
                        digests(&[lie, behind, knows, knows]),
                        Some(vec![committed.digest]),
                        "{lie:?}"
                    );
                }
            }
        }
    }
}
