//! Mutants of producers, relays and consumers.

use crate::skeleton::rules::Gate;

crate::skeleton::rules::planted_bugs! { "outbox":
    T40 core Easy "dual-write": "keeps the event in memory when its transaction commits, and publishes it then",
        source: "the dual-write problem; lecture notes on the local message table",
        test: "orders" under "kill" at "commit",
        finding: "an order without its effect (atomicity)",
        mistake: EventIsWritten(|| false);
    T41 core Easy "publish-before-commit": "publishes the event while its transaction is under way",
        source: "phantom events; Richardson, Microservices Patterns, §3.3",
        test: "orders" under "none",
        finding: "an effect of an order that was refused (validity)",
        mistake: PublishesEarly(|| true);
    T42 core Easy "delete-before-ack": "forgets an event as soon as it is sent",
        source: "lecture notes on the local message table: delete after successful forwarding",
        test: "orders" under "packets,partition" at "publish",
        finding: "an order without its effect (atomicity)",
        mistake: AwaitsBroker(|| false);
    T43 core Easy "consumer-without-dedup": "applies an event again that is delivered again",
        source: "at-least-once delivery",
        test: "orders" under "packets" at "publish",
        finding: "an effect that is there twice (exactly once)",
        mistake: Remembers(|| false);
    T44 core Medium "dedup-row-separate": "notes that an event is applied, and applies it in another record",
        source: "Helland 2007, idempotence",
        test: "orders" under "kill,disk-crash" at "consume",
        finding: "an order without its effect (atomicity)",
        mistake: InboxIsAtomic(|| false);
    T45 core Medium "polls-by-max-id":
        "looks for events behind the last row that it published, though some before it commit later",
        source: "the gaps of polling publishers",
        test: "orders" under "none" with "work-ms=20",
        finding: "an order without its effect (atomicity)",
        mistake: Polls(|stands_before| !stands_before);
    T46 more Easy "parallel-relay-reorders": "delivers events of one producer at the same time",
        source: "several workers for one key",
        test: "orders" under "packets" with "work-ms=1",
        finding: "effects in another order than their orders (order)",
        mistake: DeliversOneByOne(|| false);
    T47 more Easy "ack-before-effect": "acknowledges an event before its effect is durable",
        source: "at-most-once delivery by accident",
        test: "orders" under "kill,disk-crash" at "consume",
        finding: "an order without its effect (atomicity)",
        mistake: VoteGate(|| Gate::Open);
}
