//! The protocols, driven by hand through chosen orders of events. Random runs are the simulator's tests.

mod bed;
mod gossip;
mod nwr;
mod paxos;
mod raft;
#[path = "../../../checker/tests/suite/size.rs"]
mod size;
mod zab;
