//! Tests of the protocols with scripted event orders. Randomized runs are in the simulator's tests.

mod bed;
mod gossip;
mod nwr;
mod paxos;
mod raft;
#[path = "../../../checker/tests/suite/size.rs"]
mod size;
mod zab;
