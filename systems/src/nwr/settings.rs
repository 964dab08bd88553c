//! The store's options, as `name=value`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::replica::ConfigError;
use crate::ring::RingParameters;
use crate::skeleton::settings::{Setting, TypedSetting, parse_number, setting, settings};

/// How versions are ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Versioning {
    /// By a counter greater than any that a read quorum knows, then by node.
    Counter,
    /// By the coordinator's wall clock, then by node: the last writer wins, as far as clocks agree.
    Clock,
    /// Partially, by version vectors. Concurrent versions are kept as siblings.
    Vector,
}

/// What a read does with its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// Returns it: a regular register.
    Regular,
    /// Stores it at a write quorum first: an atomic register (Attiya, Bar-Noy and Dolev, 1995).
    Abd,
}

settings! { "nwr":
    n: usize = setting!("n", 3, parse_number(1, 64, "at most the number of nodes"), "The number of replicas of each key.");
    w: usize = quorum("w", "The number of replicas that must store a write.");
    r: usize = quorum("r", "The number of replicas that must respond to a read.");
    versions: Versioning = setting!("versions", "counter",
        words("counter" = Versioning::Counter, "clock" = Versioning::Clock, "vector" = Versioning::Vector),
        "How versions are ordered: by a counter above those of a read quorum, by the coordinator's wall clock, or by \
         version vectors, which keep concurrent versions as siblings (for the set workload).");
    reads: ReadMode = setting!("reads", "regular", words("regular" = ReadMode::Regular, "abd" = ReadMode::Abd),
        "Whether a read returns its result directly, or first writes it back to a write quorum, which makes registers atomic.");
    sloppy: bool = setting!("sloppy", "off", words("on" = true, "off" = false),
        "Count fallback nodes outside the key's replicas. This improves availability, but quorums may not intersect.");
    read_repair: bool = setting!("read-repair", "on", words("on" = true, "off" = false),
        "Update the stale replicas that a read finds.");
    handoff: bool = setting!("handoff", "on", words("on" = true, "off" = false),
        "Keep the writes that an unresponsive replica missed as durable hints until it has them.");
    hint_after: Duration = setting!("hint-after-ms", 100, parse_milliseconds(1, 60_000),
        "How long a replica may be unresponsive before a hint is stored for it.");
    anti_entropy: Duration = setting!("anti-entropy-ms", 1000, parse_milliseconds(0, 3_600_000),
        "The interval between Merkle-tree comparisons with another node; 0 for none.");
    retry: Duration = setting!("retry-ms", 40, parse_milliseconds(1, 60_000),
        "The interval between retries to an unresponsive replica.");
    request_timeout: Duration = setting!("request-timeout-ms", 900, parse_milliseconds(1, 3_600_000),
        "How long a request waits for its quorum.");
    gc_grace: Duration = setting!("gc-grace-ms", 864_000_000, parse_milliseconds(1, 2_592_000_000),
        "How long a tombstone is kept after all replicas have it. Tombstones are kept forever with sloppy quorums, or if \
         versions are not counters.");
    virtual_nodes: u16 = setting!("virtual-nodes", 32, parse_number(1, 1024), "The number of tokens per node on the ring.");
    token_bits: u32 = setting!("token-bits", 64, parse_number(4, 64),
        "The number of bits in a token; small values cause collisions.");
    page_keys: usize = setting!("page-keys", 64, parse_number(1, 1_000_000),
        "The number of keys in each page of the data transfer after a change of the ring.");
    snapshot_every: u64 = setting!("snapshot-every", 20_000, parse_number(0, 1_000_000_000),
        "The number of log records between snapshots; 0 for no snapshots.");
    register_disks: bool = setting!("identity", "register", words("register" = true, "trust" = false),
        "Whether an empty disk must be registered with the other nodes before use, or is trusted.");
}

const fn quorum(name: &'static str, help: &'static str) -> TypedSetting<usize> {
    TypedSetting {
        setting: Setting {
            name,
            values: "1 to n",
            default: "2",
            help,
        },
        read: |text| parse_number(text, 1, 64),
    }
}

impl Settings {
    /// Whether every read of a set has every element that was acknowledged or read before.
    pub fn keeps_sets(&self) -> bool {
        self.versions == Versioning::Vector && self.reads == ReadMode::Abd && self.is_strict()
    }

    /// Parses the given settings, with defaults for the others.
    ///
    /// # Errors
    /// If a setting is unknown, a value is out of range, or settings conflict.
    pub fn parse(given: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let settings = Settings::read(given)?;
        for (name, quorum) in [("w", settings.w), ("r", settings.r)] {
            if quorum > settings.n {
                return Err(ConfigError(format!(
                    "nwr: {name}={quorum} is out of range; expected 1 to n"
                )));
            }
        }
        Ok(settings)
    }

    /// The parameters of the ring.
    pub fn shape(&self) -> RingParameters {
        RingParameters {
            virtual_nodes: self.virtual_nodes,
            bits: self.token_bits,
        }
    }

    /// Whether tombstones are ever purged.
    pub fn forgets_removals(&self) -> bool {
        self.versions == Versioning::Counter && !self.sloppy
    }

    /// Whether every read quorum intersects every write quorum.
    pub fn is_strict(&self) -> bool {
        self.w + self.r > self.n && !self.sloppy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_setting_is_rejected_with_the_valid_values() {
        let cases = [
            ("w=0", "1 to n"),
            ("w=4", "1 to n"),
            ("n=5,r=6", "1 to n"),
            ("token-bits=65", "4 to 64"),
        ];
        crate::skeleton::settings::assert_refused(Settings::parse, &cases);
    }
}
