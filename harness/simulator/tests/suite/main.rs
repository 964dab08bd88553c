//! Tests of the simulator, and of the bundled protocols in it. They are one program, so that it is linked once.

mod blind_spots;
mod campaigns;
mod causes;
mod commit;
mod costs;
mod draws;
mod explore;
mod failures;
mod gossip;
mod kinds;
mod nwr;
mod paxos;
mod pbft;
mod raft;
mod shrinking;
#[path = "../../../../checker/tests/suite/size.rs"]
mod size;
mod stories;
mod toy;
mod traces;
mod transactions;
mod world;
mod zab;
