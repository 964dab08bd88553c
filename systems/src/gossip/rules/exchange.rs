//! The rules of exchanges.

/// The peer to contact, given a random index: exactly that one, so all are equally likely (Demers §1.2).
pub fn peer(drawn: usize, peers: usize) -> usize {
    let _ = peers;
    drawn
}

/// Whether a response counts towards ending a rumour: only if the peer already knew it. The number of sends says
/// nothing about how many nodes know it (Demers §1.4, feedback against blind).
pub fn tires(knew: bool) -> bool {
    knew
}

/// Whether a key takes part in anti-entropy. It does even after its rumour has ended, to reach the nodes that the
/// rumour missed (Demers §1.5).
pub fn is_compared(cooled: bool) -> bool {
    let _ = cooled;
    true
}

/// Whether a node sends the entries that its peer requests in an exchange. It does, so that both end up with the same
/// entries (Demers §1.3).
pub fn answers_wants() -> bool {
    true
}

/// Whether the cached digest is rebuilt: after every change, or the peer would not ask for what is new here.
pub fn rebuilds_digest(stale: bool) -> bool {
    stale
}
