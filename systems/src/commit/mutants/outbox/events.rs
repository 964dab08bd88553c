//! Mutants of producers, relays and consumers.

use crate::skeleton::rules::Gate;

crate::skeleton::rules::declare_mutants! { "outbox":
    T40 core Easy "dual-write": "keeps the event only in memory and publishes it after the commit",
        source: "the dual-write problem; lecture notes on the local message table",
        test: "orders" under "kill" at "commit",
        finding: "an order is missing its effect (atomicity)",
        mutation: EventIsWritten(|| false);
    T41 core Easy "publish-before-commit": "publishes the event before its transaction commits",
        source: "phantom events; Richardson, Microservices Patterns, §3.3",
        test: "orders" under "none",
        finding: "a rejected order takes effect (validity)",
        mutation: PublishesEarly(|| true);
    T42 core Easy "delete-before-ack": "forgets an event as soon as it is sent",
        source: "lecture notes on the local message table: delete after successful forwarding",
        test: "orders" under "packets,partition" at "publish",
        finding: "an order is missing its effect (atomicity)",
        mutation: AwaitsBroker(|| false);
    T43 core Easy "consumer-without-dedup": "applies a redelivered event again",
        source: "at-least-once delivery",
        test: "orders" under "packets" at "publish",
        finding: "an effect is applied twice (exactly once)",
        mutation: Remembers(|| false);
    T44 core Medium "dedup-row-separate": "records an event as applied and applies it in separate log records",
        source: "Helland 2007, idempotence",
        test: "orders" under "kill,disk-crash" at "consume",
        finding: "an order is missing its effect (atomicity)",
        mutation: InboxIsAtomic(|| false);
    T45 core Medium "polls-by-max-id":
        "polls only after the last published row, missing earlier rows that commit later",
        source: "the gaps of polling publishers",
        test: "orders" under "none" with "work-ms=20",
        finding: "an order is missing its effect (atomicity)",
        mutation: Polls(|stands_before| !stands_before);
    T46 more Easy "parallel-relay-reorders": "delivers one producer's events concurrently",
        source: "several workers for one key",
        test: "orders" under "packets" with "work-ms=1",
        finding: "effects are applied out of order (order)",
        mutation: DeliversOneByOne(|| false);
    T47 more Easy "ack-before-effect": "acknowledges an event before its effect is durable",
        source: "at-most-once delivery by accident",
        test: "orders" under "kill,disk-crash" at "consume",
        finding: "an order is missing its effect (atomicity)",
        mutation: VoteGate(|| Gate::Open);
}
