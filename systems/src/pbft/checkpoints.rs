//! Checkpoints, garbage collection and state transfer (Castro and Liskov 2002, §4.4).
//!
//! f + 1 matching claims prove that a checkpoint is correct, so it may be fetched. It becomes stable only with a
//! quorum, even if it was fetched. Then f + 1 correct replicas hold it, which the next view change needs if all
//! Byzantine nodes stay silent.

use std::sync::Arc;

use rand::RngExt;

use super::crypto::Digest;
use super::execution::ReplyCache;
use super::marks::Place as Mark;
use super::settings::WINDOW_CHECKPOINTS;
use super::types::{Checkpoint, Message, Record, Seq, Trace};
use super::{Cx, Pbft};
use crate::machine::{MachineSnapshot, StateMachine};
use crate::replica::NodeId;
use crate::snapshot_transfer::{Chunk, ChunkResult, IncomingSnapshot};

/// A checkpoint with its encoded state.
#[derive(Clone, Debug)]
pub(super) struct CheckpointImage {
    pub(super) checkpoint: Checkpoint,
    pub(super) state: Arc<[u8]>,
}

impl CheckpointImage {
    pub(super) fn new(seq: Seq, state: Arc<[u8]>) -> Self {
        let (digest, bytes) = (Digest::of_bytes(&state), state.len() as u64);
        CheckpointImage {
            checkpoint: Checkpoint { seq, digest, bytes },
            state,
        }
    }

    pub(super) fn encode(seq: Seq, machine: &StateMachine, replies: &ReplyCache) -> Self {
        let contents = (seq, machine.applied(), machine.to_snapshot(true), replies);
        CheckpointImage::new(
            seq,
            postcard::to_allocvec(&contents)
                .expect("states can be encoded")
                .into(),
        )
    }

    pub(super) fn decode(state: &[u8]) -> Option<(Seq, StateMachine, ReplyCache)> {
        let (seq, applied, stored, replies): (Seq, u64, MachineSnapshot, ReplyCache) =
            postcard::from_bytes(state).ok()?;
        Some((seq, stored.restore(applied), replies))
    }
}

/// A state transfer in progress.
#[derive(Clone, Debug)]
pub(super) struct StateTransfer {
    checkpoint: Checkpoint,
    source: NodeId,
    incoming: Option<IncomingSnapshot<Seq>>,
    /// The tick at which it began, or at which the last chunk came.
    advanced_at: u64,
}

impl StateTransfer {
    fn offset(&self) -> u64 {
        self.incoming.as_ref().map_or(0, IncomingSnapshot::next_offset)
    }

    fn request_chunk(&self, cx: &mut Cx) {
        let (seq, offset) = (self.checkpoint.seq, self.offset());
        cx.send_now(self.source, Message::FetchState { seq, offset });
    }
}

impl Pbft {
    pub(super) fn take_checkpoint(&mut self, cx: &mut Cx) {
        self.store_checkpoint(
            CheckpointImage::encode(self.executed, &self.machine, &self.replies),
            cx,
        );
    }

    /// Makes a checkpoint durable, then announces it.
    fn store_checkpoint(&mut self, image: CheckpointImage, cx: &mut Cx) {
        let (checkpoint, seq) = (image.checkpoint, image.checkpoint.seq);
        cx.append(Record::Checkpoint(seq, image.state.clone()));
        cx.trace(Trace::Checkpointed { seq });
        self.images.insert(seq, image);
        let (stable, oldest) = (self.stable, self.oldest_useful_checkpoint());
        self.images.retain(|seq, _| *seq == stable || *seq >= oldest);
        self.broadcast(&Message::Checkpoint(checkpoint), cx);
        self.stabilize_checkpoint(checkpoint, cx);
    }

    /// Every executed sequence number was in some correct replica's window, so that replica has a stable checkpoint
    /// here or later.
    fn oldest_useful_checkpoint(&self) -> Seq {
        self.executed
            .saturating_sub(self.settings.window())
            .max(self.stable + 1)
    }

    pub(super) fn on_checkpoint(&mut self, from: NodeId, checkpoint: Checkpoint, cx: &mut Cx) {
        let claims = &mut self.peer(from).checkpoints;
        if let Err(index) = claims.binary_search(&checkpoint) {
            claims.insert(index, checkpoint);
        }
        if claims.len() as u64 > WINDOW_CHECKPOINTS + 1 {
            claims.remove(0);
        }
        self.stabilize_checkpoint(checkpoint, cx);
    }

    /// The other nodes that claim to hold a checkpoint.
    fn checkpoint_holders(&self, checkpoint: Checkpoint) -> impl Iterator<Item = NodeId> {
        self.peers
            .iter()
            .filter(move |(_, peer)| peer.checkpoints.contains(&checkpoint))
            .map(|(node, _)| node)
    }

    /// Moves the water marks to a checkpoint, if a quorum with this replica in it holds it.
    fn stabilize_checkpoint(&mut self, checkpoint: Checkpoint, cx: &mut Cx) {
        let seq = checkpoint.seq;
        let Some(image) = self
            .images
            .get(&seq)
            .filter(|image| image.checkpoint == checkpoint)
        else {
            return;
        };
        if seq <= self.stable
            || self.checkpoint_holders(checkpoint).count() + 1
                < self.rules.stable_quorum(self.quorum, self.faulty)
        {
            return;
        }
        cx.snapshot(image.state.to_vec());
        cx.trace(Trace::Stable { seq });
        self.stable = seq;
        self.discard_below_stable();
        self.compact_log(cx);
        self.accept_decision(cx);
        self.propose(cx);
    }

    pub(super) fn discard_below_stable(&mut self) {
        self.images = self.images.split_off(&self.stable);
        self.slots = self.slots.split_off(&(self.stable + 1));
    }

    /// The latest checkpoint that is proven right and missing here. It may lie below `executed`, if a transfer skipped it:
    /// the others may need this replica to make it stable.
    fn missing_checkpoint(&self) -> Option<Checkpoint> {
        let oldest = self.oldest_useful_checkpoint();
        let claims = self.peers.values().flat_map(|peer| &peer.checkpoints);
        claims
            .filter(|claim| claim.seq >= oldest && !self.images.contains_key(&claim.seq))
            .filter(|claim| {
                **claim == self.decision.checkpoint
                    || self.checkpoint_holders(**claim).count() >= self.rules.weak_quorum(self.faulty)
            })
            .max()
            .copied()
    }

    /// Begins a state transfer if one is needed, or revives one that has stalled.
    pub(super) fn fetch_state(&mut self, cx: &mut Cx) {
        let Some(checkpoint) = self.missing_checkpoint() else {
            self.transfer = None;
            return;
        };
        if let Some(transfer) = &self.transfer {
            let idle_ticks = self.ticks - transfer.advanced_at;
            if idle_ticks <= 1 {
                return;
            }
            if transfer.checkpoint == checkpoint && idle_ticks <= self.timeout_ticks() {
                return transfer.request_chunk(cx);
            }
        }
        let failed = self.transfer.take().map(|transfer| transfer.source);
        let mut sources: Vec<NodeId> = self.checkpoint_holders(checkpoint).collect();
        if sources.len() > 1 {
            sources.retain(|source| Some(*source) != failed);
        }
        let transfer = StateTransfer {
            checkpoint,
            source: sources[cx.rng.random_range(0..sources.len())],
            incoming: None,
            advanced_at: self.ticks,
        };
        self.transfer.insert(transfer).request_chunk(cx);
    }

    pub(super) fn on_fetch_state(&self, from: NodeId, seq: Seq, offset: u64, cx: &mut Cx) {
        if let Some(image) = self.images.get(&seq) {
            let Chunk { offset, data, done } = Chunk::of(&image.state, offset, self.settings.chunk_bytes);
            cx.send_now(
                from,
                Message::State {
                    seq,
                    offset,
                    data,
                    done,
                },
            );
        }
    }

    pub(super) fn on_state(&mut self, from: NodeId, seq: Seq, chunk: &Chunk, cx: &mut Cx) {
        let Some(transfer) = &mut self.transfer else {
            return;
        };
        let wanted = transfer.checkpoint;
        let is_next = (from, seq, chunk.offset) == (transfer.source, wanted.seq, transfer.offset());
        let is_full = chunk.done || chunk.data.len() == self.settings.chunk_bytes;
        if !is_next || !is_full || chunk.offset >= wanted.bytes {
            return;
        }
        transfer.advanced_at = self.ticks;
        let ChunkResult::Whole(state) = IncomingSnapshot::add_chunk(&mut transfer.incoming, from, seq, chunk)
        else {
            return transfer.request_chunk(cx);
        };
        self.transfer = None;
        let image = CheckpointImage::new(seq, state.into());
        if !self.rules.accepts_state(image.checkpoint == wanted) {
            self.rules.reach(Mark::StateRefused as u8);
        } else if seq > self.stable && !self.images.contains_key(&seq) {
            self.install(image, cx);
        }
    }

    fn install(&mut self, image: CheckpointImage, cx: &mut Cx) {
        let seq = image.checkpoint.seq;
        if seq > self.executed {
            let Some((_, machine, replies)) = CheckpointImage::decode(&image.state) else {
                return;
            };
            (self.executed, self.machine, self.replies) = (seq, machine, replies);
            self.rules.reach(Mark::StateInstalled as u8);
            cx.trace(Trace::StateInstalled {
                seq,
                hash: self.machine.hash(),
            });
            // These requests were delayed by this replica's lag, so they must not count against the primary.
            for pending in self.pending.clone() {
                if self.replies.covers(&pending.request.operation) {
                    self.remove_pending(&pending.request);
                }
            }
        }
        self.store_checkpoint(image, cx);
        self.execute(cx);
        // By the next tick the others may have discarded the log that follows.
        self.send_status(cx);
    }
}
