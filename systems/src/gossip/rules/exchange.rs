//! The rules of exchanges.

/// Which of so many others does a node talk to, if this one was drawn? That one: each with the same chance (Demers §1.2).
pub fn peer(drawn: usize, peers: usize) -> usize {
    let _ = peers;
    drawn
}

/// Does an answer to a rumour count towards its end? Only that of one who had known it: that it was told says nothing of how
/// many know it (Demers §1.4, feedback against blind).
pub fn tires(knew: bool) -> bool {
    knew
}

/// Is a key compared with other nodes, whether its rumour is over or not? Always: that is for those whom the rumour missed
/// (Demers §1.5).
pub fn is_compared(cooled: bool) -> bool {
    let _ = cooled;
    true
}

/// Does a node send what the other one wants, once they have compared? Yes: only then do both hold the same (Demers §1.3).
pub fn answers_wants() -> bool {
    true
}

/// Whether the cached digest is rebuilt: after every change, or the peer would not ask for what is new here.
pub fn rebuilds_digest(stale: bool) -> bool {
    stale
}
