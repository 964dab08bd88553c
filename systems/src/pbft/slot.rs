//! A replica's knowledge of one sequence number.

use super::crypto::Digest;
use super::types::{Batch, NULL_BATCH, View, Vote};
use crate::node_map::NodeMap;
use crate::replica::NodeId;

/// The latest vote of each node.
#[derive(Clone, Debug, Default)]
pub(super) struct Votes(NodeMap<Vote>);

impl Votes {
    pub(super) fn add(&mut self, node: NodeId, vote: Vote) {
        let known = self.0.get_or_insert_with(node, || vote);
        if vote.view >= known.view {
            *known = vote;
        }
    }

    pub(super) fn count(&self, vote: Vote) -> usize {
        self.0.values().filter(|known| **known == vote).count()
    }
}

/// One entry of the log.
#[derive(Clone, Debug, Default)]
pub(super) struct Slot {
    /// Every batch that was accepted, with the last view in which it was; the latest comes last.
    pub(super) pre_prepared: Vec<Vote>,
    /// The tick at which the latest was accepted.
    pub(super) accepted_at: u64,
    pub(super) prepares: Votes,
    pub(super) prepared: Option<Vote>,
    pub(super) commits: Votes,
    /// The batch that each node claims to be committed.
    pub(super) claims: NodeMap<Digest>,
    pub(super) committed: Option<Digest>,
    batches: Vec<Batch>,
}

impl Slot {
    pub(super) fn accept(&mut self, vote: Vote, batch: Option<Batch>) {
        if let Some(batch) = batch {
            self.store(batch);
        }
        // A compacted log repeats earlier records after later ones.
        let votes = &mut self.pre_prepared;
        votes.retain(|known| known.digest != vote.digest || known.view > vote.view);
        if votes.iter().all(|known| known.digest != vote.digest) {
            votes.insert(votes.partition_point(|known| known.view <= vote.view), vote);
        }
    }

    /// The proposal that was accepted in this view.
    pub(super) fn proposal(&self, view: View) -> Option<Vote> {
        self.pre_prepared.last().copied().filter(|vote| vote.view == view)
    }

    pub(super) fn store(&mut self, batch: Batch) {
        if self.batch(batch.digest()).is_none() {
            self.batches.push(batch);
        }
    }

    pub(super) fn batch(&self, digest: Digest) -> Option<&Batch> {
        self.batches
            .iter()
            .chain([&*NULL_BATCH])
            .find(|batch| batch.digest() == digest)
    }

    /// The digest of the committed batch, if the batch itself is missing.
    pub(super) fn missing_digest(&self) -> Option<Digest> {
        self.committed.filter(|digest| self.batch(*digest).is_none())
    }

    /// The number of commits for a vote. A claim counts as a commit in any view: a correct node's claim is true, and a
    /// Byzantine node could as well have sent the commit.
    pub(super) fn count_commits(&self, vote: Vote) -> usize {
        let claims = self
            .claims
            .iter()
            .filter(|(node, digest)| **digest == vote.digest && self.commits.0.get(*node) != Some(&vote));
        self.commits.count(vote) + claims.count()
    }
}
