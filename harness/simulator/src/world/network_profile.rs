//! The network and disk profile: how the machines and their network behave apart from injected faults.

use perjury_nemesis::Node;
use serde::{Deserialize, Serialize};

/// The network and disk profile of a run. Its delays, losses, duplicates, reordering, clogs and stalls apply only while
/// faults are injected, so the first election and the final recovery are undisturbed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NetworkProfile {
    /// The factor for all durations that are not listed here: the waits of faults, of the operator and of the quorum trial.
    pub slowness: u32,
    /// The minimum latency of a packet, in microseconds.
    pub latency_us: u64,
    /// The mean additional delay, in microseconds. Approximately exponential.
    pub jitter_us: u64,
    /// The ratio of the slowest link's latency to the fastest link's.
    pub spread: u32,
    /// The percentage of links whose additional delay is heavy-tailed instead.
    pub heavy_percent: u32,
    /// Whether nodes use connections, which deliver in order or break, even if the system does not need them.
    pub connections: bool,
    /// Lost packets, per million.
    pub loss_ppm: u32,
    /// Duplicated packets, per million.
    pub duplicate_ppm: u32,
    /// Reordered packets, per million.
    pub reorder_ppm: u32,
    /// The maximum delay of a reordered packet, in milliseconds.
    pub reorder_ms: u32,
    /// Packets that are duplicated much later, per million.
    pub echo_ppm: u32,
    /// The maximum delay of such a duplicate, in milliseconds.
    pub echo_ms: u32,
    /// If set, only messages to this node are duplicated, all with the maximum delay, as by a slow second path. This replays
    /// its past in order, also after it is cut off and the others have moved on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub echo_to: Option<Node>,
    /// The mean time between clogs, in milliseconds, or 0 for none. A clog holds back all packets on some links. Links
    /// are clogged and released one by one, in random order.
    pub clog_every_ms: u32,
    /// The maximum duration of a link's clog, in milliseconds.
    pub clog_ms: u32,
    /// The minimum duration of an fsync, in microseconds.
    pub fsync_us: u64,
    /// The mean additional duration, in microseconds. Heavy-tailed.
    pub fsync_jitter_us: u64,
    /// Stalled fsyncs, per million.
    pub stall_ppm: u32,
    /// The longest stall, in milliseconds.
    pub stall_ms: u32,
    /// The maximum clock drift, in parts per million.
    pub drift_ppm: u32,
    /// The maximum offset of wall clocks in either direction, in milliseconds.
    pub offset_ms: u32,
    /// Whether a monotonic clock starts anywhere after a restart. Otherwise it starts higher than before.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub random_clock_start: bool,
    /// Client requests per million that arrive after their timeout, and so after the client's next ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub late_request_ppm: Option<u32>,
    /// The mean latency of a client request or response, in microseconds.
    pub client_us: u64,
    /// Lost client requests per million, and likewise lost responses.
    pub client_loss_ppm: u32,
    /// The mean time between an operator's leadership transfers, in milliseconds, or 0 for none.
    pub transfer_every_ms: u32,
    /// How long a process takes to start, in milliseconds.
    pub boot_ms: u32,
}

impl NetworkProfile {
    /// The mild profile of a local network: a third of a millisecond between nodes, fsyncs of half a millisecond,
    /// slight clock skew and no loss.
    pub const FAIR: NetworkProfile = NetworkProfile {
        slowness: 1,
        latency_us: 150,
        jitter_us: 150,
        spread: 2,
        heavy_percent: 0,
        connections: false,
        loss_ppm: 0,
        duplicate_ppm: 0,
        reorder_ppm: 0,
        reorder_ms: 5,
        echo_ppm: 0,
        echo_ms: 2_000,
        echo_to: None,
        clog_every_ms: 0,
        clog_ms: 200,
        fsync_us: 200,
        fsync_jitter_us: 300,
        stall_ppm: 0,
        stall_ms: 100,
        drift_ppm: 100,
        offset_ms: 50,
        random_clock_start: false,
        late_request_ppm: None,
        client_us: 100,
        client_loss_ppm: 0,
        transfer_every_ms: 0,
        boot_ms: 20,
    };

    /// This profile with network and fsync latencies capped at the scaled defaults.
    pub(crate) fn without_faults(&self) -> NetworkProfile {
        let fair = |time_us| self.scale_time(time_us);
        NetworkProfile {
            latency_us: self.latency_us.min(fair(NetworkProfile::FAIR.latency_us)),
            jitter_us: self.jitter_us.min(fair(NetworkProfile::FAIR.jitter_us)),
            fsync_us: self.fsync_us.min(fair(NetworkProfile::FAIR.fsync_us)),
            fsync_jitter_us: self
                .fsync_jitter_us
                .min(fair(NetworkProfile::FAIR.fsync_jitter_us)),
            ..*self
        }
    }

    /// The one-way latency between a client and a node, in nanoseconds. `exponential` samples with a given mean.
    pub(crate) fn client_latency(&self, exponential: impl FnOnce(u64) -> u64) -> u64 {
        let mean = self.client_us * 1_000;
        mean / 2 + exponential(mean / 2)
    }

    /// Scales a duration, in any unit, by `slowness`.
    pub(crate) fn scale_time(&self, usual: u64) -> u64 {
        usual * u64::from(self.slowness)
    }
}

impl Default for NetworkProfile {
    fn default() -> Self {
        NetworkProfile::FAIR
    }
}
