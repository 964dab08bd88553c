//! Mutants of client sessions and state-machine determinism.

use std::time::Duration;

crate::skeleton::rules::declare_mutants! { "raft":
    R73 core Easy "no-dedup": "applies a retried request again",
        source: "RedisRaft #52 and #13",
        test: "counter" under "partition-leader,kill",
        finding: "a request takes effect twice (R-I13); increments are applied twice",
        mutation: WasApplied(|_, _| false);
    R105 more Medium "dedup-only-last-request": "recognizes only a client's last request as a duplicate",
        source: "thesis §6.3",
        test: "counter" under "none",
        finding: "a request takes effect twice (R-I13)",
        mutation: WasApplied(|last, sequence| last == Some(sequence));
    R75 more Medium "session-expiry-by-local-clock": "expires sessions by each node's local clock",
        source: "thesis §6.3",
        test: "counter" under "clock,pause",
        finding: "different states (R-I12); increments are applied twice",
        mutation: ExpiresSessions(|idle| idle > Duration::from_millis(700));
    R102 more Medium "idle-leader-drops-sessions": "as leader, drops its sessions after 100 heartbeats without a request",
        source: "thesis §6.3",
        test: "counter" under "none",
        finding: "different states (R-I12)",
        mutation: ExpiresIdleSessions(|idle_heartbeats| idle_heartbeats > 100);
    R76 core Easy "nondeterministic-apply": "sometimes inserts an element before the last one, by a node-local random choice",
        source: "common knowledge; paper §2",
        test: "append" under "none",
        finding: "different states (R-I12); lists that disagree",
        mutation: ListPlace(|length, chance| {
            if chance.is_multiple_of(4) {
                length.saturating_sub(1)
            } else {
                length
            }
        });
}
