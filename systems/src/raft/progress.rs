//! A follower's progress, as its leader knows it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::types::{Index, Position};
use crate::skeleton::identity::Disk;

/// How the leader replicates to a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicationMode {
    /// Searching for the index at which the logs match, one append at a time.
    Probe {
        /// Whether an append is unacknowledged.
        waiting: bool,
    },
    /// Pipelining appends.
    Stream {
        /// The last index of each unacknowledged append, oldest first.
        in_flight: VecDeque<Index>,
    },
    /// Sending a snapshot, one chunk at a time.
    Snapshot {
        /// The snapshot.
        image: SnapshotImage,
        /// The first byte that is not acknowledged.
        offset: u64,
        /// Whether a chunk is unacknowledged.
        waiting: bool,
        /// The last round in which the follower requested bytes that it had already acknowledged.
        rewound: u64,
    },
}

/// A snapshot in a node's memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotImage {
    /// The last entry that it covers.
    pub last: Position,
    /// Its encoding.
    pub bytes: Arc<[u8]>,
}

/// A follower's progress, as its leader knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The highest index known to be replicated there (figure 2, matchIndex).
    pub matched: Index,
    /// The next index to send (figure 2, nextIndex).
    pub next: Index,
    /// The replication mode.
    pub mode: ReplicationMode,
    /// The latest heartbeat round that it acknowledged.
    pub confirmed: u64,
    /// When it last responded.
    pub answered_at: Duration,
    /// Whether it responded since the last quorum check.
    pub active: bool,
    /// Its disk, once it has responded.
    pub disk: Option<Disk>,
    /// Whether its log counts towards a majority. A follower whose disk may not vote has lost its term (paper §5.1), so
    /// it could confirm a deposed leader.
    pub counts: bool,
}

impl Progress {
    /// A follower with unknown progress, to be probed at `next`.
    pub fn new(next: Index) -> Self {
        Progress {
            matched: 0,
            next,
            mode: ReplicationMode::Probe { waiting: false },
            confirmed: 0,
            answered_at: Duration::ZERO,
            active: false,
            disk: None,
            counts: false,
        }
    }

    /// The last index of the oldest unacknowledged append.
    pub fn oldest_in_flight(&self) -> Option<Index> {
        match &self.mode {
            ReplicationMode::Stream { in_flight } => in_flight.front().copied(),
            _ => None,
        }
    }

    /// Handles the follower's acknowledgement up to `acked`, and starts pipelining if it answers the probe. A late
    /// response to another append must not do so: each would resend a full window of appends, which would cause more
    /// late responses.
    pub fn on_match(&mut self, acked: Index) {
        let answered = acked + 1 >= self.next;
        self.next = self.next.max(self.matched + 1);
        match &mut self.mode {
            ReplicationMode::Stream { in_flight } => {
                while in_flight.front().is_some_and(|last| *last <= self.matched) {
                    in_flight.pop_front();
                }
            }
            ReplicationMode::Probe { .. } if answered => self.begin_streaming(),
            ReplicationMode::Probe { .. } | ReplicationMode::Snapshot { .. } => {}
        }
    }

    /// Starts pipelining from the match index.
    pub fn begin_streaming(&mut self) {
        self.next = self.matched + 1;
        self.mode = ReplicationMode::Stream {
            in_flight: VecDeque::new(),
        };
    }

    /// Records the disk that the follower responded with. A different disk means that it has lost its log, so its
    /// progress is reset.
    pub fn answers_with(&mut self, disk: Disk, votes: bool) {
        if self.disk.is_some_and(|known| known != disk) {
            self.matched = 0;
            self.begin_probing(1);
        }
        self.disk = Some(disk);
        self.counts = votes;
    }

    /// Handles a rejection: searches backwards from `next` for the index at which the logs match.
    pub fn begin_probing(&mut self, next: Index) {
        self.next = next.max(self.matched + 1);
        self.mode = ReplicationMode::Probe { waiting: false };
    }
}
