//! The rules of placement, each a pure function that cites its source.
//!
//! "Dynamo" is DeCandia et al., Dynamo: Amazon's highly available key-value store, SOSP 2007.

use crate::digest::digest;

/// The number of tokens per node: the configured number. With only one each, the load is uneven (Dynamo §4.2).
pub fn virtual_nodes(configured: u16) -> u16 {
    configured
}

/// The position of a node's token: a hash of the node ID and the token's index as two separate numbers. It depends
/// neither on a per-process hash key (`process`) nor on the node's index among the members (`place`).
pub fn token(node: u16, place: u16, index: u16, process: u64) -> u64 {
    let _ = (place, process);
    digest(&(0x6e6f_6465_u32, node, index))
}

/// Whether two colliding tokens are both kept. They are, and each is removed only with its own node.
pub fn keeps_both(same_token: bool) -> bool {
    let _ = same_token;
    true
}

/// The order of two colliding tokens: the lower node first, regardless of which was added first.
pub fn tie(one: (u16, u64), other: (u16, u64)) -> bool {
    one.0 < other.0
}

/// Whether a token owns this hash. A token owns its own position and the range before it (Dynamo §4.2: "the first node
/// with a position larger than the item's position"; here an equal position belongs to the token, on every node).
pub fn owns(token: u64, hash: u64) -> bool {
    token >= hash
}

/// The token at which the walk for a key begins: the first that owns it, or the first of all if none does.
pub fn start(hash: u64, successor: usize, tokens: usize) -> usize {
    let _ = hash;
    successor % tokens
}

/// A key's position on the ring: its hash.
pub fn place(hash: u64) -> u64 {
    hash
}

/// The next token clockwise, wrapping around at the end.
pub fn next(at: usize, tokens: usize) -> usize {
    (at + 1) % tokens
}

/// Whether the walk takes this token's node as a replica: only if it has not already. "The preference list … is
/// constructed by skipping positions in the ring to ensure that the list contains only distinct physical nodes" (Dynamo
/// §4.3).
pub fn takes(taken_before: bool, past_the_end: bool) -> bool {
    let _ = past_the_end;
    !taken_before
}
