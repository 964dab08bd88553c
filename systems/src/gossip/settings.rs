//! The store's options, as `name=value`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::detect::DOUBTED_PER_PERIOD;
use crate::replica::ConfigError;
use crate::skeleton::settings::{setting, settings};

/// Slack added to the computed convergence time.
const CONVERGENCE_MARGIN: Duration = Duration::from_secs(1);

/// The minimum safe tombstone retention. It must exceed any outage, so it is longer than any test.
const LONGEST_ABSENCE: Duration = Duration::from_secs(3600);

/// The anti-entropy mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exchange {
    /// A node sends its entries.
    Push,
    /// A node sends a digest and receives the newer entries.
    Pull,
    /// Both, so that the two nodes end up with the same entries.
    PushPull,
    /// No anti-entropy.
    Off,
}

/// The failure detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detector {
    /// By the reports of a majority, as in Redis Cluster.
    Majority,
    /// By SWIM.
    Swim,
}

settings! { "gossip":
    rumours: bool = setting!("rumours", "on", words("on" = true, "off" = false),
        "Spread updates immediately by rumour mongering.");
    round: Duration = setting!("round-ms", 50, parse_milliseconds(1, 3_600_000),
        "The interval between rumour rounds.");
    fanout: usize = setting!("fanout", 3, parse_number(1, 64), "The number of peers that a node sends its rumours to in \
        each round.");
    prefers_untold: bool = setting!("peers", "untold", words("untold" = true, "uniform" = false),
        "How a node selects peers for rumours: at random among members that have not had their turn, or among all members.");
    enough: u32 = setting!("enough", 2, parse_number(1, 64),
        "A node stops spreading a rumour after this many peers already knew it.");
    exchange: Exchange = setting!("exchange", "push-pull",
        words("push" = Exchange::Push, "pull" = Exchange::Pull, "push-pull" = Exchange::PushPull, "off" = Exchange::Off),
        "The anti-entropy mode: send entries (push), request newer ones (pull), or both.");
    anti_entropy: Duration = setting!("anti-entropy-ms", 500, parse_milliseconds(1, 3_600_000),
        "The interval between a node's anti-entropy rounds.");
    partners: usize = setting!("partners", 1, parse_number(1, 64), "The number of peers in each anti-entropy round.");
    batch: usize = setting!("batch", 1000, parse_number(1, 1_000_000), "The maximum number of keys per message; more are \
        split over several messages.");
    retention: Duration = setting!("retention-ms", 864_000_000, parse_milliseconds(1, 864_000_000_000),
        "How long a tombstone is kept. A node that is partitioned for longer can bring the deleted value back.");
    bit_flips_ppm: u32 = setting!("bit-flips-ppm", 0, parse_number(0, 20_000),
        "Entries per million that arrive with a flipped bit, as from a faulty network card. Checksums must detect them.");
    detector: Detector = setting!("detector", "majority", words("majority" = Detector::Majority, "swim" = Detector::Swim),
        "The failure detector: majority reports, as in Redis Cluster, or SWIM.");
    ping_all: bool = setting!("ping-all", "off", words("on" = true, "off" = false),
        "With detector=majority, ping every member twice per timeout and report on a tenth of them, as Redis does.");
    section: usize = setting!("section", 3, parse_number(2, 64), "The number of random members that each ping and pong \
        reports on.");
    indirect_probes: usize = setting!("indirect-probes", 3, parse_number(0, 64),
        "With detector=swim, the number of members asked to probe an unresponsive one.");
    ping: Duration = setting!("ping-ms", 100, parse_milliseconds(1, 3_600_000),
        "The interval between rounds of pings or probes.");
    node_timeout: Duration = setting!("node-timeout-ms", 1000, parse_milliseconds(1, 3_600_000),
        "How long a node may be silent before it is suspected; with detector=swim, how long it has to refute a suspicion.");
    snapshot_every: u64 = setting!("snapshot-every", 20_000, parse_number(0, 1_000_000_000),
        "The number of log records between snapshots; 0 for no snapshots.");
}

impl Settings {
    /// Parses the given settings, with defaults for the others.
    ///
    /// # Errors
    /// If a setting is unknown, a value is out of range, or the settings disable all propagation.
    pub fn parse(given: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let settings = Settings::read(given)?;
        if !settings.rumours && settings.exchange == Exchange::Off {
            let why = "gossip: with rumours=off nothing spreads unless exchange is push, pull or push-pull";
            return Err(ConfigError(why.to_owned()));
        }
        Ok(settings)
    }

    /// How long the nodes may take to converge on all keys and on member health. `None` without anti-entropy, or if a
    /// node may bring back a key whose tombstone has expired. The number of rounds is doubled, because clocks may run
    /// slow.
    pub fn agrees_within(&self, nodes: usize) -> Option<Duration> {
        let rounds = match self.exchange {
            Exchange::Off => return None,
            Exchange::PushPull => spread_rounds(nodes, self.partners).div_ceil(2),
            Exchange::Push | Exchange::Pull => spread_rounds(nodes, self.partners),
        };
        let members = spread_rounds(nodes, 1) * self.ping;
        let keys = members + 2 * rounds * self.anti_entropy;
        (self.retention >= LONGEST_ABSENCE)
            .then(|| CONVERGENCE_MARGIN + keys.max(self.detects_within(nodes, nodes)))
    }

    /// How long all nodes may take to list a stopped member as failed, or a recovered one as alive: a timeout at the
    /// first node to notice, the time to spread its suspicion, and a timeout at the others. The `affected` members are
    /// handled in turn.
    pub fn detects_within(&self, nodes: usize, affected: usize) -> Duration {
        let turns = 2 * affected.max(1).div_ceil(DOUBTED_PER_PERIOD) as u32;
        (2 * self.timeout_periods() + spread_rounds(nodes, 1) + turns) * self.ping
    }

    pub(super) fn timeout_periods(&self) -> u32 {
        self.node_timeout.as_millis().div_ceil(self.ping.as_millis()) as u32
    }
}

/// Rounds within which a push to `fanout` random peers reaches all nodes in all but one run of 100,000: three times the
/// mean, and four more for small clusters.
pub fn spread_rounds(nodes: usize, fanout: usize) -> u32 {
    let (nodes, fanout) = (nodes.max(2) as f64, fanout as f64);
    let mean = nodes.ln() / (fanout + 1.0).ln() + nodes.ln() / fanout;
    (3.0 * mean + 4.0).ceil() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_or_conflicting_settings_are_rejected() {
        let cases = [
            ("rumours=off,exchange=off", "nothing spreads"),
            ("fanout=0", "1 to 64"),
            ("exchange=both", "push-pull"),
        ];
        crate::skeleton::settings::assert_refused(Settings::parse, &cases);
    }
}
