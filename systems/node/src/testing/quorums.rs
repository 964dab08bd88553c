//! What Quorum NWR guarantees under its settings, and what is checked accordingly.

use std::collections::BTreeMap;

use perjury_checker::quorum::Promise;
use perjury_engine::{Error, Result};
use perjury_results::TestRecord;
use perjury_systems::nwr::{Nwr, Settings};
use perjury_systems::replica::{Cluster, Replica};

/// Refuses settings with which a store loses elements of sets without breaking a promise.
pub fn refuse_unsound_sets(system: &str, workload: &str, settings: &BTreeMap<String, String>) -> Result<()> {
    if system != Nwr::NAME || workload != "set" {
        return Ok(());
    }
    // What cannot be parsed is refused elsewhere, with the reason.
    let Ok(parsed) = Settings::parse(settings) else {
        return Ok(());
    };
    if parsed.keeps_sets() {
        return Ok(());
    }
    Err(Error::Usage(
        "nwr keeps every element of a set only with --set versions=vector (concurrent additions stand side by side), --set \
         reads=abd (what was read stays) and a strict quorum, W + R > N: with less, a test would accuse a store that keeps its promise"
            .to_owned(),
    ))
}

/// What a run is judged by, and why, if that is not always linearizability; a warning if it is less than registers usually
/// promise.
pub fn describe_promise(record: &TestRecord, cluster: &Cluster) -> Option<String> {
    let promise = perjury_simulator::promise_for(&record.system, cluster);
    if promise == Promise::Sequential {
        let what =
            "checked for sequential consistency: reads may be stale, but no client sees the store go back";
        return Some(what.to_owned());
    }
    if record.system != Nwr::NAME || record.workload != "register" {
        return None;
    }
    let settings = Settings::parse(&cluster.settings).ok()?;
    let (n, w, r) = (settings.n, settings.w, settings.r);
    let sign = if w + r > n { ">" } else { "≤" };
    let sizes = format!("W={w} + R={r} {sign} N={n}");
    Some(match promise {
        Promise::Sequential => return None,
        Promise::Linearizable => {
            format!("checked for linearizability: {sizes}, and reads store what they return")
        }
        Promise::Regular => {
            format!("checked for regularity: {sizes} (for linearizability, add --set reads=abd)")
        }
        Promise::Eventual => {
            let why = if w + r <= n {
                "a read quorum may miss a write quorum"
            } else if settings.sloppy {
                "stand-ins count as replicas, and a read quorum may miss them"
            } else {
                "clocks that disagree can order versions wrongly"
            };
            format!(
                "warning: {sizes}: {why}, so reads may be stale; only reads of values that nobody wrote count as violations, \
                 and staleness is measured"
            )
        }
    })
}
