//! The rules of producers, brokers and consumers of events.

/// Whether an event is published before its transaction commits. It is not, because the transaction may abort
/// (Richardson, Microservices Patterns, 2018, §3.3).
pub fn publishes_early() -> bool {
    false
}

/// Whether the event is written in the same transaction as the change that it describes. It is, or a crash in between
/// would lose it (Pritchett 2008).
pub fn event_is_written() -> bool {
    true
}

/// Whether an event is kept until the broker acknowledges it. It is (Pritchett 2008).
pub fn awaits_broker() -> bool {
    true
}

/// Whether the relay publishes an event whose row precedes one that it has already published. It does, because that
/// transaction committed later.
pub fn polls(stands_before: bool) -> bool {
    let _ = stands_before;
    true
}

/// Whether the broker delivers a producer's events one at a time. It does, to keep their order.
pub fn delivers_one_by_one() -> bool {
    true
}

/// Whether a consumer remembers the events that it has applied. It does, because delivery is at least once (Helland
/// 2007, idempotence).
pub fn remembers() -> bool {
    true
}

/// Whether an event's effect and its applied marker are one record. They are, or a crash in between would lose one of them.
pub fn inbox_is_atomic() -> bool {
    true
}

/// Whether an undecided event is hidden from consumers. It is (RocketMQ, half messages).
pub fn half_is_hidden() -> bool {
    true
}

/// Whether an event is delivered while its producer is undecided. It is not: the broker checks back again (RocketMQ,
/// check-back).
pub fn undecided_happens() -> bool {
    false
}
