//! The rules of producers, brokers and consumers of events.

/// Is an event published before its transaction commits? No: it may never happen (Richardson, Microservices Patterns, 2018,
/// §3.3).
pub fn publishes_early() -> bool {
    false
}

/// Is the event written down in the transaction that it tells of? Yes: a crash between two would lose it (Pritchett 2008).
pub fn event_is_written() -> bool {
    true
}

/// Is an event kept until the broker has it? Yes (Pritchett 2008).
pub fn awaits_broker() -> bool {
    true
}

/// Does the relay publish an event whose row stands before one that it has published? Yes: its transaction committed later.
pub fn polls(stands_before: bool) -> bool {
    let _ = stands_before;
    true
}

/// Does the broker deliver one event of a producer after the other? Yes: in the order in which they happened.
pub fn delivers_one_by_one() -> bool {
    true
}

/// Does a consumer remember what it has applied? Yes: events are delivered at least once (Helland 2007, idempotence).
pub fn remembers() -> bool {
    true
}

/// Is it one record what an event does, and that it is applied? Yes: a crash between two would lose one of them.
pub fn inbox_is_atomic() -> bool {
    true
}

/// Is an event that may not happen hidden from consumers? Yes (RocketMQ, half messages).
pub fn half_is_hidden() -> bool {
    true
}

/// Does an event happen of which the producer does not know yet? No: it is asked again (RocketMQ, check-back).
pub fn undecided_happens() -> bool {
    false
}
