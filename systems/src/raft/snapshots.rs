//! Snapshots: taking, sending and installing them, and compacting the log (paper §7; thesis §5).

use serde::{Deserialize, Serialize};

use super::config::{Config, ConfigHistory};
use super::marks::Place;
use super::progress::{ReplicationMode, SnapshotImage};
use super::types::{Message, Position, Record, Term, Trace};
use super::{Cx, Raft, State};
use crate::machine::{MachineSnapshot, StateMachine};
use crate::replica::NodeId;
use crate::skeleton::identity::Disk;
use crate::snapshot_transfer::{Chunk, ChunkResult, IncomingSnapshot};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotContents {
    last: Position,
    config: Config,
    state: MachineSnapshot,
}

impl SnapshotContents {
    /// Reads a snapshot's bytes.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    fn encode(&self, size_hint: usize) -> Option<Vec<u8>> {
        postcard::to_extend(self, Vec::with_capacity(size_hint)).ok()
    }

    pub(crate) fn last(&self) -> Position {
        self.last
    }

    /// The state and the configuration.
    pub(crate) fn restore(self) -> (StateMachine<Position>, Config) {
        (self.state.restore(self.last), self.config)
    }
}

impl Raft {
    /// Takes a snapshot if enough was applied since the last one.
    pub(super) fn snapshot_when_due(&mut self, cx: &mut Cx) {
        let every = self.settings.snapshot_every;
        let applied = self.machine.applied();
        let covered = self.image.as_ref().map_or(0, |image| image.last.index);
        if every == 0 || applied < covered + every {
            return;
        }
        let index = self.rules.snapshot_label(applied, self.commit);
        let Some(entry_term) = self.log.term_at(index) else {
            return;
        };
        let last = Position {
            term: self.rules.snapshot_label_term(entry_term),
            index,
        };
        let as_of = self.configs.as_of(index);
        let holds_config = self.rules.snapshot_holds_config(*as_of != *self.initial);
        let config = if holds_config {
            as_of.clone()
        } else {
            Config::clone(&self.initial)
        };
        let holds_sessions = self.rules.keeps_sessions(self.machine.has_sessions());
        let contents = SnapshotContents {
            last,
            config,
            state: self.machine.to_snapshot(holds_sessions),
        };
        let before = self.image.as_ref().map_or(0, |image| image.bytes.len());
        let Some(bytes) = contents.encode(before + before / 4 + 256) else {
            return;
        };
        cx.snapshot(bytes.clone());
        self.image = Some(SnapshotImage {
            last,
            bytes: bytes.into(),
        });
        cx.trace(Trace::SnapshotTaken {
            last,
            hash: self.machine.hash(),
        });
        let base = index.saturating_sub(self.settings.snapshot_keep);
        let base = if base == index {
            Some(last)
        } else {
            self.log.term_at(base).map(|term| Position { term, index: base })
        };
        if let Some(base) = base {
            self.log.compact(base);
            self.configs.compact(base.index);
        }
        self.release(cx);
    }

    /// Releases the obsolete prefix of the write-ahead log, after rewriting the identity and the hard state.
    fn release(&mut self, cx: &mut Cx) {
        let rewritten = cx.append(Record::Identity(self.identity.clone()));
        let after = self.write_hard_state(cx);
        let before = self
            .log
            .first_lsn()
            .map_or(rewritten, |first| first.min(rewritten));
        cx.release(before, self.rules.release_after(after));
    }

    /// Starts sending the newest snapshot to a follower. Returns false if it cannot.
    pub(super) fn begin_snapshot(&mut self, to: NodeId) -> bool {
        let (State::Leader(leader), Some(image)) = (&mut self.state, &self.image) else {
            return false;
        };
        let Some(progress) = leader.progress.get_mut(to) else {
            return false;
        };
        progress.mode = ReplicationMode::Snapshot {
            image: image.clone(),
            offset: 0,
            waiting: false,
            rewound: 0,
        };
        true
    }

    /// Sends the next chunk, unless one is unanswered.
    pub(super) fn send_chunk(&mut self, to: NodeId, cx: &mut Cx) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let round = leader.round;
        let Some(ReplicationMode::Snapshot {
            image,
            offset,
            waiting,
            ..
        }) = leader.progress.get_mut(to).map(|progress| &mut progress.mode)
        else {
            return;
        };
        if std::mem::replace(waiting, true) {
            return;
        }
        let Chunk { offset, data, done } = Chunk::of(&image.bytes, *offset, self.settings.chunk_bytes);
        let message = Message::Snapshot {
            term: self.term,
            last: image.last,
            offset,
            data,
            done,
            round,
        };
        cx.send_now(to, message);
    }

    pub(super) fn on_snapshot(
        &mut self,
        from: NodeId,
        (term, round): (Term, u64),
        last: Position,
        (offset, data, complete): (u64, Vec<u8>, bool),
        cx: &mut Cx,
    ) {
        if term < self.term {
            let outcome = super::types::AppendOutcome::Stale;
            let (term, disk) = (self.term, self.identity.disk);
            let votes = self.has_a_vote();
            cx.send(
                from,
                Message::AppendReply {
                    term,
                    round,
                    outcome,
                    disk,
                    votes,
                },
            );
            return;
        }
        if matches!(self.state, State::Leader(_)) {
            self.rules.ensure(false, "two leaders of one term");
            return;
        }
        self.follow_leader(from, cx);
        let (offset, done) = if self.rules.installs_snapshot(last.index, self.commit) {
            self.take_chunk((from, term, last), offset, data, complete, cx)
        } else {
            self.incoming = None;
            self.rules.reach(Place::OldSnapshotRefused as u8);
            (0, true)
        };
        let reply = Message::SnapshotReply {
            term: self.term,
            last,
            offset,
            done,
            round,
            disk: self.identity.disk,
            votes: self.has_a_vote(),
        };
        cx.send(from, reply);
    }

    /// Adds a chunk to the incoming snapshot. Returns the next offset needed and whether the snapshot was installed.
    fn take_chunk(
        &mut self,
        (from, term, last): (NodeId, Term, Position),
        offset: u64,
        data: Vec<u8>,
        complete: bool,
        cx: &mut Cx,
    ) -> (u64, bool) {
        let chunk = Chunk {
            offset,
            data,
            done: complete,
        };
        match IncomingSnapshot::add_chunk(&mut self.incoming, from, (term, last), &chunk) {
            ChunkResult::Wanted(wanted) => (wanted, false),
            ChunkResult::Whole(bytes) => match SnapshotContents::decode(&bytes) {
                Some(contents) if contents.last == last => {
                    self.install_snapshot(contents, bytes, cx);
                    (0, true)
                }
                _ => (0, false),
            },
        }
    }

    /// Replaces the state by a leader's snapshot (figure 13, rules 6 to 8).
    fn install_snapshot(&mut self, contents: SnapshotContents, bytes: Vec<u8>, cx: &mut Cx) {
        let last = contents.last();
        let has_last = self.log.term_at(last.index) == Some(last.term);
        let kept_suffix = self.rules.keeps_suffix(has_last);
        // Write the snapshot first. After a crash before the truncation, recovery discards the conflicting entries.
        let lsn = cx.snapshot(bytes.clone());
        let end = self.log.last().index;
        if !kept_suffix && end > last.index {
            cx.append(Record::Remove {
                first: last.index + 1,
                last: end,
            });
        }
        self.image = Some(SnapshotImage {
            last,
            bytes: bytes.into(),
        });
        let (machine, config) = contents.restore();
        self.machine = machine;
        self.commit = last.index;
        self.log.replace_by_snapshot(last, kept_suffix, lsn);
        let later = self
            .configs
            .iter()
            .filter(|(index, _)| kept_suffix && *index > last.index);
        let later: Vec<_> = later.cloned().collect();
        self.configs = ConfigHistory::new(last.index, config);
        for (index, config) in later {
            self.configs.push(index, config);
        }
        let term = self.rules.term_after_install(self.term, last.term);
        if term != self.term {
            self.term = term;
            self.write_hard_state(cx);
            cx.trace(Trace::TermChanged { term });
        }
        self.requests.reads_ready = true;
        self.rules.reach(Place::SnapshotInstalled as u8);
        if kept_suffix {
            self.rules.reach(Place::SuffixKept as u8);
        }
        cx.trace(Trace::SnapshotInstalled {
            last,
            hash: self.machine.hash(),
            kept_suffix,
        });
        self.release(cx);
    }

    pub(super) fn on_snapshot_reply(
        &mut self,
        from: NodeId,
        (term, round): (Term, u64),
        last: Position,
        (wanted, done): (u64, bool),
        (disk, votes): (Disk, bool),
        cx: &mut Cx,
    ) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(progress) = leader.progress.get_mut(from) else {
            return;
        };
        if term != self.term {
            return;
        }
        progress.active = true;
        progress.answers_with(disk, votes);
        if round <= leader.round {
            progress.answered_at = cx.now;
            progress.confirmed = progress
                .confirmed
                .max(self.rules.confirmed_round(round, leader.round));
        }
        if done && last.index <= self.log.last().index {
            progress.matched = progress.matched.max(last.index);
            // It may be a late answer, while a newer snapshot is being sent.
            progress.next = progress.next.max(progress.matched + 1);
        }
        if let ReplicationMode::Snapshot {
            image,
            offset,
            waiting,
            rewound,
        } = &mut progress.mode
            && image.last == last
        {
            // Only a response that shows progress triggers a chunk; otherwise every duplicate would start another
            // stream of chunks. A follower that lost its chunks in a restart may rewind once per heartbeat round.
            let lost = wanted < *offset && round > *rewound;
            if done {
                progress.begin_streaming();
            } else if (wanted > *offset || lost) && wanted as usize <= image.bytes.len() {
                if lost {
                    *rewound = round;
                }
                *offset = wanted;
                *waiting = false;
            }
        }
        self.confirm_reads(cx);
        self.advance_commit(cx);
        self.replicate_to(from, cx);
        self.hand_over_when_ready(cx);
    }
}
