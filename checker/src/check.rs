//! The entry point: linearizability, and the weaker properties of the keys that lack it.

use crate::history::History;
use crate::levels;
use crate::linearizability::{Options, check_keys, map_in_parallel, partition_by_key};
use crate::models::Model;
use crate::verdict::Finding;

/// Decides whether a history is linearizable for a model, key by key.
///
/// Operations of which nothing can be concluded (reads that failed or never completed, writes that failed) are
/// left out. A history with an operation that the model does not know is at best `unknown`.
pub fn check<M: Model>(history: &History, model: &M, options: &Options) -> Finding {
    let checked = check_keys(history, model, options);
    if !options.levels || checked.invalid.is_empty() {
        return checked.finding;
    }
    let mut keys = partition_by_key(history, model.partitioned());
    keys.retain(|(key, _)| checked.invalid.binary_search(key).is_ok());
    let budget = levels::side_budget(&options.budget);
    let judged = map_in_parallel(options.threads.get(), keys.len(), |place| {
        let (key, operations) = &keys[place];
        let name = key.map(|key| format!("{key}: ")).unwrap_or_default();
        (name, levels::judge_key(operations, model, &budget))
    });
    Finding {
        levels: levels::merge(&judged, checked.undecided),
        ..checked.finding
    }
}
