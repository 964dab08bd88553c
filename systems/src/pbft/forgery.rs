//! Forged messages of a Byzantine node that knows PBFT.
//!
//! A random change rarely passes the first digest check. These forgeries all claim that every batch was empty and that
//! the store still is, so they are consistent with each other, even across Byzantine nodes.

use std::sync::Arc;

use super::checkpoints::CheckpointImage;
use super::crypto::Digested;
use super::types::{Message, NULL_BATCH, ViewChange, Vote};
use crate::api::Reply;

/// The forged counterpart of a message; none if it says nothing about batches or states.
pub(super) fn forge(message: &Message) -> Option<Message> {
    let empty_state = |seq| CheckpointImage::encode(seq, &Default::default(), &Default::default());
    let mut forged = message.clone();
    match &mut forged {
        Message::Reply { outcome, .. } => *outcome = Ok(Reply::default()),
        Message::PrePrepare { batch, .. } | Message::Batch { batch, .. } => *batch = NULL_BATCH.clone(),
        Message::Prepare(vote) | Message::Commit(vote) => vote.digest = NULL_BATCH.digest(),
        Message::Decided(decided) => decided
            .iter_mut()
            .for_each(|(_, digest)| *digest = NULL_BATCH.digest()),
        Message::Checkpoint(checkpoint) => *checkpoint = empty_state(checkpoint.seq).checkpoint,
        Message::State {
            seq,
            offset,
            data,
            done,
        } => (*offset, *data, *done) = (0, empty_state(*seq).state.to_vec(), true),
        Message::ViewChange(change) => forge_view_change(change),
        Message::NewView(new_view) => Arc::make_mut(new_view)
            .changes
            .iter_mut()
            .for_each(|(_, change)| forge_view_change(change)),
        Message::Request(_)
        | Message::ViewChangeAck(_)
        | Message::Status(_)
        | Message::FetchBatch { .. }
        | Message::FetchState { .. } => {}
    }
    (forged != *message).then_some(forged)
}

/// Denies all votes, or, for every third view, claims that the null batch was prepared in the view just before.
fn forge_view_change(change: &mut Digested<ViewChange>) {
    let (view, digest) = (change.view.saturating_sub(1), NULL_BATCH.digest());
    let claimed = change
        .pre_prepared
        .iter()
        .filter(|_| change.view.is_multiple_of(3));
    let votes: Vec<Vote> = claimed
        .map(|&Vote { seq, .. }| Vote { view, seq, digest })
        .collect();
    *change = Digested::new(ViewChange {
        prepared: votes.clone(),
        pre_prepared: votes,
        ..ViewChange::clone(change)
    });
}
