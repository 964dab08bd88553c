//! Generates small random histories from several kinds of simulated stores, sometimes with corrupted reads.

use super::*;

#[derive(Clone, Copy, PartialEq)]
enum Store {
    /// Reads see everything that committed earlier.
    Serial,
    /// All reads of a transaction see one earlier state.
    Snapshot,
    /// Reads see some of the earlier transactions, the same for all keys.
    Replica,
    /// Each read sees an earlier state.
    Committed,
    /// Each key has its own order, with interleaved and aborted writes.
    Uncommitted,
}

/// With `repeats`, values are written more than once, and [`DELETED`] among them.
pub fn generate(rng: &mut Rng, repeats: bool) -> Vec<Txn> {
    let mut txns = invoke(rng, repeats);
    let stores = [
        Store::Serial,
        Store::Snapshot,
        Store::Replica,
        Store::Committed,
        Store::Uncommitted,
    ];
    let store = stores[rng.below(5) as usize];
    let (skew, noise) = (
        [1, 1, 4, 20][rng.below(4) as usize],
        [0, 0, 0, 10][rng.below(4) as usize],
    );
    let mut order: Vec<usize> = (0..txns.len()).collect();
    order.sort_by_cached_key(|&one| {
        let txn = &txns[one];
        let length = txn.ended.unwrap_or(20) - txn.began;
        txn.began as u64 + rng.below(length as u64 + skew)
    });
    let takes_effect = |txn: &Txn| match txn.outcome {
        Outcome::Ok => true,
        Outcome::Info => rng.chance(60),
        Outcome::Fail => rng.chance(if store == Store::Uncommitted { 50 } else { noise }),
    };
    let effects: Vec<bool> = txns.iter().map(takes_effect).collect();
    let mut dirty = state_after(&txns, order.iter().copied().filter(|&one| effects[one]));
    for list in dirty.iter_mut().filter(|list| list.len() > 1) {
        let (one, other) = (rng.below(list.len() as u64), rng.below(list.len() as u64));
        list.swap(one as usize, other as usize);
    }
    for (position, &reader) in order.iter().enumerate() {
        let earlier: Vec<usize> = order[..position]
            .iter()
            .copied()
            .filter(|&one| effects[one])
            .collect();
        let recent = |rng: &mut Rng| earlier[..earlier.len().saturating_sub(rng.below(3) as usize)].to_vec();
        let mut visible = match store {
            Store::Snapshot => recent(rng),
            Store::Replica => earlier.iter().copied().filter(|_| rng.chance(60)).collect(),
            _ => earlier.clone(),
        };
        let mut own = Lists::default();
        for at in 0..txns[reader].steps.len() {
            let key = match txns[reader].steps[at] {
                Step::Read(key, _) => key,
                Step::Append(key, value) => {
                    own[key].push(value);
                    continue;
                }
            };
            if store == Store::Committed {
                visible = recent(rng);
            }
            let mut list = std::mem::take(&mut state_after(&txns, visible.iter().copied())[key]);
            if !rng.chance(2 * noise) {
                list.extend(&own[key]);
            }
            if store == Store::Uncommitted || rng.chance(noise) {
                list = dirty[key][..rng.below(dirty[key].len() as u64 + 1) as usize].to_vec();
            }
            if rng.chance(noise / 2) && !list.is_empty() {
                let at = rng.below(list.len() as u64) as usize;
                match rng.below(4) {
                    0 => list[at] = 99,
                    1 => list.push(list[at]),
                    _ => drop(list.remove(at)),
                }
            }
            txns[reader].steps[at] = Step::Read(key, list);
        }
    }
    txns
}

fn state_after(txns: &[Txn], committed: impl Iterator<Item = usize>) -> Lists {
    let mut lists = Lists::default();
    for step in committed.flat_map(|one| &txns[one].steps) {
        if let Step::Append(key, value) = step {
            lists[*key].push(*value);
        }
    }
    lists
}

/// Processes, times, outcomes and steps; the reads have no results yet.
fn invoke(rng: &mut Rng, repeats: bool) -> Vec<Txn> {
    let size = 2 + rng.below(6) as usize;
    let (keys, processes) = (1 + rng.below(KEYS as u64), 1 + rng.below(size as u64));
    let mut txns: Vec<Txn> = Vec::new();
    let mut open: BTreeMap<u64, usize> = BTreeMap::new();
    let mut retries: BTreeMap<u64, Vec<Step>> = BTreeMap::new();
    let mut next_value = 1..;
    for clock in 0.. {
        let process = rng.below(processes);
        if let Some(number) = open.remove(&process) {
            let txn = &mut txns[number];
            txn.ended = Some(clock);
            txn.outcome = match rng.below(10) {
                0 => Outcome::Fail,
                1 => Outcome::Info,
                _ => Outcome::Ok,
            };
            if (txn.outcome == Outcome::Fail || txn.outcome == Outcome::Info && repeats) && rng.chance(70) {
                retries.insert(
                    process,
                    txn.steps.iter().filter(|_| rng.chance(70)).cloned().collect(),
                );
            }
        } else if txns.len() < size {
            let mut steps = retries.remove(&process).unwrap_or_default();
            for _ in steps.len() as u64..1 + rng.below(4) {
                let key = rng.below(keys) as usize;
                steps.push(match rng.chance(50) {
                    true => Step::Read(key, Vec::new()),
                    false if repeats => Step::Append(key, rng.below(4) as i64),
                    false => Step::Append(key, next_value.next().unwrap()),
                });
            }
            open.insert(process, txns.len());
            txns.push(Txn {
                process,
                began: clock,
                ended: None,
                outcome: Outcome::Info,
                steps,
            });
        } else if open.is_empty() || rng.chance(3) {
            break;
        }
    }
    // Times are renumbered without gaps.
    let mut times: Vec<usize> = txns
        .iter()
        .flat_map(|txn| txn.ended.into_iter().chain([txn.began]))
        .collect();
    times.sort_unstable();
    for txn in &mut txns {
        let rank = |time: usize| times.binary_search(&time).unwrap();
        (txn.began, txn.ended) = (rank(txn.began), txn.ended.map(rank));
    }
    txns
}
