//! The load options of `test`.

use std::sync::LazyLock;

use clap::{Args, Command};
use perjury_workloads::{Load, LoadOption};

use super::parse::{duration, permille};

/// Options that make a workload reach more of an external system.
#[derive(Clone, Debug, Args)]
pub struct LoadArgs {
    /// Pad values to varying sizes up to this one. For example 4KiB or 1MB; at most 16MiB. The system file must use the
    /// filter `pad`.
    #[arg(long, env = "PERJURY_VALUE_SIZE", value_name = "SIZE", value_parser = size)]
    value_size: Option<u32>,
    /// Skew the choice of keys by adding N rarely used ones. They get a quarter of the operations, in a Zipf-like
    /// distribution.
    #[arg(long, env = "PERJURY_COLD_KEYS", value_name = "N", value_parser = clap::value_parser!(u32).range(..=1000))]
    cold_keys: Option<u32>,
    /// Send some writes to keys that are written only once. They reveal lost writes. `auto` omits them if the store has
    /// fixed keys. Default: auto for a system file with the workload `register` or `cas`, unless --keys is given.
    #[arg(long, env = "PERJURY_FRESH_KEYS", value_name = "on|off|auto", value_parser = switch)]
    fresh_keys: Option<Switch>,
    /// Fraction of updates that are deletes. For `cas`, `watch` and `txn-register`; at most 50%.
    #[arg(long, env = "PERJURY_DELETES", value_name = "SHARE", value_parser = at_most_half)]
    deletes: Option<u32>,
    /// Fraction of writing transactions to roll back. At most 50%. The system file's `txn` must use `abort`.
    #[arg(long, env = "PERJURY_ABORTS", value_name = "SHARE", value_parser = at_most_half)]
    aborts: Option<u32>,
    /// Fraction of requests that use a new connection.
    #[arg(long, env = "PERJURY_RECONNECTS", value_name = "SHARE", value_parser = share)]
    reconnects: Option<u32>,
    /// Keep one transaction in 20 open for this long. At most half of --request-timeout.
    #[arg(long, env = "PERJURY_TXN_PAUSE", value_name = "TIME", value_parser = milliseconds)]
    txn_pause: Option<u32>,
    /// Let N clients share each connection without waiting. Operations then begin in batches. For redis:// and for drivers that
    /// support it.
    #[arg(long, env = "PERJURY_PIPELINE", value_name = "N")]
    pipeline: Option<u32>,
    /// Alternate short bursts, trickles and idle gaps. The mean rate stays, and the shares of reads and deletes vary.
    #[arg(long, env = "PERJURY_BURSTS")]
    bursts: bool,
    /// Keep each watch open for this long, so that it outlasts whole faults. For the workload `watch`. Default: 2s.
    #[arg(long, env = "PERJURY_WATCH_TIME", value_name = "TIME", value_parser = milliseconds)]
    watch_time: Option<u32>,
}

impl LoadArgs {
    /// Whether one of them has this long name.
    pub fn has(name: &str) -> bool {
        static ALL: LazyLock<Command> = LazyLock::new(|| LoadArgs::augment_args(Command::new("test")));
        ALL.get_arguments().any(|option| option.get_long() == Some(name))
    }

    pub fn load(&self) -> Load {
        Load {
            value_size: self.value_size,
            cold_keys: self.cold_keys,
            fresh_keys: self.fresh_keys.map(|switch| switch != Switch::Off),
            requires_fresh_keys: self.fresh_keys == Some(Switch::On),
            deletes: self.deletes,
            aborts: self.aborts,
            reconnects: self.reconnects,
            txn_pause_ms: self.txn_pause,
            pipeline: self.pipeline,
            bursts: self.bursts.then_some(1),
            watch_ms: self.watch_time,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Switch {
    On,
    Off,
    Auto,
}

fn switch(text: &str) -> Result<Switch, &'static str> {
    match &*text.to_lowercase() {
        "on" | "true" => Ok(Switch::On),
        "off" | "false" | "0" => Ok(Switch::Off),
        "auto" => Ok(Switch::Auto),
        _ => Err("expected on, off or auto"),
    }
}

fn size(text: &str) -> Result<u32, &'static str> {
    const EXPECTED: &str = "expected a size from 32 bytes to 16MiB, such as 500, 4KiB or 1.5MB";
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = match &*unit.to_lowercase() {
        "" | "b" => 1,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "k" | "kib" => 1 << 10,
        "m" | "mib" => 1 << 20,
        _ => return Err(EXPECTED),
    };
    let bytes = number.trim().parse::<f64>().map_err(|_| EXPECTED)? * f64::from(unit);
    let is_valid = bytes == 0.0 || LoadOption::ValueSize.range().contains(&(bytes as u32));
    is_valid.then_some(bytes as u32).ok_or(EXPECTED)
}

fn share(text: &str) -> Result<u32, String> {
    match permille(text)? {
        0 if text.contains(|digit| ('1'..='9').contains(&digit)) => {
            Err("expected 0, or at least 0.1%".to_owned())
        }
        share => Ok(share as u32),
    }
}

fn at_most_half(text: &str) -> Result<u32, String> {
    match share(text)? {
        share @ ..=500 => Ok(share),
        _ => Err("expected at most 50%, so that enough writes remain to be checked".to_owned()),
    }
}

fn milliseconds(text: &str) -> Result<u32, String> {
    u32::try_from(duration(text)?.as_nanos().div_ceil(1_000_000))
        .map_err(|_| "the time is too long".to_owned())
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;

    fn parse(line: &str) -> Option<Load> {
        let command = LoadArgs::augment_args(Command::new("test").no_binary_name(true));
        let matches = command.try_get_matches_from(line.split_whitespace()).ok()?;
        Some(LoadArgs::from_arg_matches(&matches).ok()?.load())
    }

    #[test]
    fn the_rerun_command_has_the_same_options() {
        for (size, bytes) in [("1.5MB", 1_500_000), ("2m", 2 << 20), ("100", 100)] {
            let others = "--cold-keys 9 --deletes 0.5 --aborts 0.7% --reconnects 1 --txn-pause 2s --pipeline 4 --bursts --watch-time 5s";
            let load = parse(&format!("--value-size {size} {others} --fresh-keys off")).expect("valid");
            assert_eq!((load.value_size, load.enabled().count()), (Some(bytes), 9));
            assert_eq!(parse(&load.arguments()), Some(load));
        }
    }

    #[test]
    fn values_out_of_range_are_rejected() {
        for line in [
            "--value-size 17MiB",
            "--value-size 1,5MB",
            "--value-size 4",
            "--aborts 51%",
            "--fresh-keys 20%",
            "--deletes 0.01%",
        ] {
            assert_eq!(parse(line), None, "{line}");
        }
    }
}
