//! Mutants of version ordering.

use super::super::rules::versions::CausalOrder;
use super::super::types::Clock;

crate::skeleton::rules::declare_mutants! { "nwr":
    Q03 core Easy "first-reply-wins": "returns the first response instead of the newest",
        source: "Gifford §2",
        test: "register" under "packets",
        finding: "a read returns an older version than a response had (E4), a stale read",
        mutation: Selects(|_, _| 0);
    Q04 more Easy "newest-by-arrival": "treats the last response to arrive as the newest",
        source: "Gifford §2",
        test: "register" under "packets",
        finding: "a read returns an older version than a response had (E4), a stale read",
        mutation: Selects(|_, answers| answers - 1);
    Q09 core Easy "replica-overwrites-newer": "a replica overwrites a newer version with an older one",
        source: "Gifford §2",
        test: "register" under "packets",
        finding: "a replica's version decreases (Q-I1)",
        mutation: Applies(|_, _| true);
    Q11 core Easy "tag-without-node-id": "orders versions by their counter alone, and equal ones by arrival",
        source: "Cassandra (Jepsen): equal timestamps",
        test: "register" under "none",
        finding: "replicas have different values for one version (Q-I1)",
        mutation: Applies(|new, held| new.counter >= held.counter);
    Q10 core Easy "local-clock-tags": "takes the counter of a version from its own wall clock",
        source: "Cassandra (Jepsen), The trouble with timestamps",
        test: "register" under "clock",
        finding: "a later write with an older version, a lost write",
        mutation: Counter(|_, wall_us| wall_us);
    Q12 more Easy "tag-counter-volatile": "numbers versions from a local counter instead of querying a quorum first",
        source: "ABD with several writers",
        test: "register" under "kill",
        finding: "a later write with an older version",
        mutation: AsksBeforeWriting(|| false);
    Q21 core Easy "vv-actor-reused": "reuses its version-vector actor after losing that actor's counter",
        source: "riak_kv #679, #1094",
        test: "set" under "kill" with "versions=vector", "reads=abd",
        finding: "an acknowledged element is lost (Q-I6)",
        mutation: ActorLife(|_| 0);
    Q22 core Easy "sibling-dropped": "keeps only the newer of two concurrent versions",
        source: "Riak (Jepsen): last write wins",
        test: "set" under "packets" with "versions=vector", "reads=abd",
        finding: "an acknowledged element is lost (Q-I6)",
        mutation: KeepsSibling(|_| false);
    Q23 more Easy "vv-compare-sum": "compares version vectors by the sum of their counts",
        source: "Parker et al., 1983",
        test: "set" under "packets" with "versions=vector", "reads=abd",
        finding: "an acknowledged element is lost (Q-I6)",
        mutation: OrderOf(by_sum);
}

fn by_sum(one: &Clock, other: &Clock) -> CausalOrder {
    let sum = |clock: &Clock| clock.values().sum::<u64>();
    match (one == other, sum(one).cmp(&sum(other))) {
        (true, _) => CausalOrder::Same,
        (_, std::cmp::Ordering::Less) => CausalOrder::Before,
        (_, _) => CausalOrder::After,
    }
}
