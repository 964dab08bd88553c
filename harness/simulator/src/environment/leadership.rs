//! Tracks leadership with a global view of the cluster.

/// Observations of the nodes' claims to lead.
#[derive(Debug, Default)]
pub(crate) struct Leadership {
    /// Two nodes claimed to lead at once, in different terms or not.
    pub(crate) was_contested: bool,
    /// Time without a leader since the heal, up to the last election.
    pub(crate) vacant_ns: u64,
    /// The number of terms that had a leader.
    pub(crate) elections: u64,
    highest_term: Option<u64>,
    vacant_since: Option<u64>,
    pub(super) healed_at: Option<u64>,
}

impl Leadership {
    /// Notes a change of the claims. A paused node may claim to lead, and is no leader.
    pub(super) fn observe(&mut self, now: u64, led_term: Option<u64>, claimants: usize) {
        self.was_contested |= claimants > 1;
        self.elections += u64::from(led_term > self.highest_term);
        self.highest_term = self.highest_term.max(led_term);
        if led_term.is_none() {
            self.vacant_since.get_or_insert(now);
        } else if let (Some(since), Some(healed)) = (self.vacant_since.take(), self.healed_at) {
            self.vacant_ns += now - since.max(healed);
        }
    }
}
