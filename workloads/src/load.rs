//! Options that make a workload reach more of an external system, without changing what its history has to satisfy.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// How long a watch listens by default.
pub const WATCH_MS: u64 = 2_000;

/// The load options of a test. Shares are in thousandths. Zero turns an option off, also in a hunt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Load {
    /// The size of the largest values, in bytes.
    pub value_size: Option<u32>,
    /// The number of rarely used keys, besides the contended ones.
    pub cold_keys: Option<u32>,
    /// The share of updates that are deletes.
    pub deletes: Option<u32>,
    /// The share of writing transactions that are rolled back.
    pub aborts: Option<u32>,
    /// The share of requests that use a new connection.
    pub reconnects: Option<u32>,
    /// How long some transactions stay open, in milliseconds.
    pub txn_pause_ms: Option<u32>,
    /// The number of clients that share a connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pipeline: Option<u32>,
    /// 1 if the rate and the mix of operations change in short phases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bursts: Option<u32>,
    /// How long a watch stays open during the faults, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watch_ms: Option<u32>,
    /// Whether some writes go to keys that are written only once. `None` is the default in a spec, and off in a record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fresh_keys: Option<bool>,
    /// Whether the user asked for fresh keys, so that the test never falls back to ordinary ones.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub requires_fresh_keys: bool,
}

/// A numeric field of [`Load`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are documented")]
pub enum LoadOption {
    ValueSize,
    ColdKeys,
    Deletes,
    Aborts,
    Reconnects,
    TxnPause,
    Pipeline,
    Bursts,
    WatchTime,
}

impl LoadOption {
    /// Every option.
    pub const ALL: [Self; 9] = [
        Self::ValueSize,
        Self::ColdKeys,
        Self::Deletes,
        Self::Aborts,
        Self::Reconnects,
        Self::TxnPause,
        Self::Pipeline,
        Self::Bursts,
        Self::WatchTime,
    ];

    /// Its flag in `perjury test`.
    pub fn flag(self) -> &'static str {
        match self {
            Self::ValueSize => "--value-size",
            Self::ColdKeys => "--cold-keys",
            Self::Deletes => "--deletes",
            Self::Aborts => "--aborts",
            Self::Reconnects => "--reconnects",
            Self::TxnPause => "--txn-pause",
            Self::Pipeline => "--pipeline",
            Self::Bursts => "--bursts",
            Self::WatchTime => "--watch-time",
        }
    }

    /// The values with which it is on.
    pub fn range(self) -> RangeInclusive<u32> {
        match self {
            Self::ValueSize => 32..=16 << 20,
            Self::ColdKeys | Self::Reconnects => 1..=1000,
            Self::Deletes | Self::Aborts => 1..=500,
            Self::TxnPause => 1..=u32::MAX,
            Self::Pipeline => 2..=1000,
            Self::Bursts => 1..=1,
            Self::WatchTime => 100..=600_000,
        }
    }

    /// The values that a hunt chooses from, as far as a run's rate and length allow.
    pub fn typical_values(self) -> &'static [u32] {
        match self {
            // Two values of the largest size, in Base64, fit into the common request limit of a megabyte.
            Self::ValueSize => &[1 << 10, 4 << 10, 32 << 10, 256 << 10],
            Self::ColdKeys | Self::TxnPause => &[20, 100],
            Self::Deletes | Self::Aborts => &[50, 200],
            Self::Reconnects => &[10, 50],
            Self::Pipeline => &[2, 5],
            Self::Bursts => &[1],
            Self::WatchTime => &[5_000, 8_000],
        }
    }

    fn format(self, value: u32) -> String {
        match self {
            Self::ValueSize if value.is_multiple_of(1024) => format!("{}KiB", value / 1024),
            Self::ValueSize | Self::ColdKeys | Self::Pipeline | Self::Bursts => value.to_string(),
            Self::TxnPause | Self::WatchTime => format!("{value}ms"),
            Self::Deletes | Self::Aborts | Self::Reconnects => format!("{}%", f64::from(value) / 10.0),
        }
    }

    /// The error for a value that is out of its range.
    pub fn range_error(self, value: u32) -> Option<String> {
        let range = self.range();
        let [given, least, most] = [value, *range.start(), *range.end()].map(|value| self.format(value));
        (!range.contains(&value)).then(|| format!("{} is {given}; expected {least} to {most}", self.flag()))
    }

    /// The workloads that support it.
    #[rustfmt::skip]
    pub fn workloads(self) -> &'static [&'static str] {
        match self {
            Self::ValueSize => &["register", "cas", "delete", "append", "set", "txn-append", "txn-register", "queue"],
            Self::ColdKeys => &["register", "cas", "delete", "append", "set", "counter", "txn-append", "txn-register"],
            Self::Deletes => &["cas", "watch", "txn-register"],
            Self::Aborts | Self::TxnPause => &["txn-append", "txn-register", "txn-scan", "bank", "long-fork"],
            // A lock or a message in delivery may belong to its connection.
            Self::Reconnects | Self::Pipeline => &[
                "register", "cas", "delete", "append", "set", "counter", "txn-append", "txn-register", "bank", "long-fork",
                "unique-ids", "scan", "txn-scan",
            ],
            Self::Bursts => &[
                "register", "cas", "delete", "append", "set", "counter", "txn-append", "txn-register", "bank", "long-fork",
                "unique-ids", "queue", "kafka", "kafka-txn",
            ],
            Self::WatchTime => &["watch"],
        }
    }
}

impl Load {
    /// Whether no option is set.
    pub fn is_default(&self) -> bool {
        *self == Load::default()
    }

    /// The field of an option.
    pub fn field(&mut self, option: LoadOption) -> &mut Option<u32> {
        match option {
            LoadOption::ValueSize => &mut self.value_size,
            LoadOption::ColdKeys => &mut self.cold_keys,
            LoadOption::Deletes => &mut self.deletes,
            LoadOption::Aborts => &mut self.aborts,
            LoadOption::Reconnects => &mut self.reconnects,
            LoadOption::TxnPause => &mut self.txn_pause_ms,
            LoadOption::Pipeline => &mut self.pipeline,
            LoadOption::Bursts => &mut self.bursts,
            LoadOption::WatchTime => &mut self.watch_ms,
        }
    }

    /// Whether an option is on.
    pub fn has(self, option: LoadOption) -> bool {
        self.enabled().any(|(enabled, _)| enabled == option)
    }

    /// The options that are on, with their values.
    pub fn enabled(mut self) -> impl Iterator<Item = (LoadOption, u32)> {
        let options = LoadOption::ALL.into_iter();
        options.filter_map(move |option| Some((option, self.field(option).filter(|value| *value > 0)?)))
    }

    /// The arguments that set these options, each after a space.
    pub fn arguments(self) -> String {
        let argument = |(option, value): (LoadOption, u32)| match option {
            LoadOption::Bursts => format!(" {}", option.flag()),
            _ => format!(" {} {}", option.flag(), option.format(value)),
        };
        let fresh_keys = self
            .fresh_keys
            .map(|is_on| match (is_on, self.requires_fresh_keys) {
                (true, true) => " --fresh-keys on".to_owned(),
                (true, false) => " --fresh-keys auto".to_owned(),
                (false, _) => " --fresh-keys off".to_owned(),
            });
        self.enabled().map(argument).chain(fresh_keys).collect()
    }

    /// How long a watch listens while faults are injected, in milliseconds.
    pub fn listen_ms(self) -> u64 {
        self.watch_ms.filter(|ms| *ms > 0).map_or(WATCH_MS, u64::from)
    }

    /// The number of operations on one list or set. A read returns all elements, so large ones have to be few.
    pub(crate) fn ops_per_collection(self, default: u64) -> u64 {
        const MAX_BYTES: u64 = 4 << 20;
        const MIN_OPERATIONS: u64 = 10;
        let fitting = MAX_BYTES.checked_div(self.value_size.unwrap_or(0).into());
        fitting.map_or(default, |fitting| fitting.clamp(MIN_OPERATIONS, default))
    }
}
