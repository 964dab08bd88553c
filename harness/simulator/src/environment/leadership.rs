//! Tracks leadership with a global view of the cluster.

/// Observations of the nodes' claims to lead.
#[derive(Debug, Default)]
pub(crate) struct Leadership {
    /// Two nodes claimed to lead at once, in different terms or not.
    pub(crate) was_contested: bool,
    /// Time without a leader since the heal, up to the last election.
    pub(crate) vacant_ns: u64,
    vacant_since: Option<u64>,
    pub(super) healed_at: Option<u64>,
}

impl Leadership {
    /// Notes a change of the claims. A paused node may claim to lead, and is no leader.
    pub(super) fn observe(&mut self, now: u64, has_leader: bool, claimants: usize) {
        self.was_contested |= claimants > 1;
        if !has_leader {
            self.vacant_since.get_or_insert(now);
        } else if let (Some(since), Some(healed)) = (self.vacant_since.take(), self.healed_at) {
            self.vacant_ns += now - since.max(healed);
        }
    }
}
