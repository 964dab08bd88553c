//! `replica_state`: reads what the replicas hold after all faults are healed.

use std::time::Duration;

use perjury_runner::Phase;
use perjury_runtime::Instant;
use perjury_verdict::data::{ReplicaSet, Round};

use super::{POLL_INTERVAL, Steps, Subject, meaning};

/// Reads each replica, up to the first that fails.
fn read_round(steps: &Steps, replicas: &[Subject], limit: Duration) -> Round {
    let mut reads = Vec::new();
    for replica in replicas {
        let mut query = replica.new_query();
        let reply = replica.send(steps, &mut query, limit);
        let items = reply.and_then(|reply| meaning::state(replica.request.meaning.as_ref(), reply));
        let has_failed = items.is_err();
        reads.push((query, items));
        if has_failed {
            break;
        }
    }
    Round::new(reads, |text| replicas[0].secrets.redact(text))
}

pub(super) fn validate(steps: &Steps, sets: &[Vec<Subject>]) -> Result<(), String> {
    sets.iter()
        .try_for_each(|replicas| read_round(steps, replicas, steps.start_timeout()).validate())
}

/// Reads the replicas until they agree or have diverged, or until waiting is of no use.
pub(super) fn watch(steps: &Steps, replicas: &[Subject], limit: Duration) -> ReplicaSet {
    let names = replicas.iter().map(|replica| replica.name.clone());
    let mut set = ReplicaSet::new(names.collect(), limit.as_nanos() as u64);
    let (mut pause, mut ended) = (POLL_INTERVAL, None);
    loop {
        let has_changed = set.push(read_round(steps, replicas, limit));
        if set.is_settled() {
            return set;
        }
        if has_changed {
            pause = POLL_INTERVAL;
        }
        let indexes: Vec<usize> = replicas.iter().map(|replica| replica.index).collect();
        if steps.call(|cluster| cluster.data_checks.phase) == Ok(Phase::Done) {
            ended.get_or_insert_with(Instant::now);
        }
        let is_hopeless = steps.wait_until(steps.recovery_pause(pause), move |cluster| {
            cluster.data_checks.is_cancelled
                || !indexes.iter().all(|index| cluster.programs.is_running(*index))
        });
        if is_hopeless.unwrap_or(true) || ended.is_some_and(|ended| ended.elapsed() > limit * 2) {
            return set;
        }
        pause = (pause * 4).min(limit / 12).max(POLL_INTERVAL);
    }
}
