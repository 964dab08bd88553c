//! The simulator, its public API, and the bundled protocols in it.

mod api;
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
mod stories;
mod toy;
mod traces;
mod transactions;
mod world;
mod zab;

tests! {
    ..api::tests();
    ..blind_spots::tests();
    ..causes::tests();
    ..commit::tests();
    ..draws::tests();
    ..explore::tests();
    ..failures::tests();
    ..gossip::tests();
    ..kinds::tests();
    ..nwr::tests();
    ..paxos::tests();
    ..pbft::tests();
    ..raft::tests();
    ..shrinking::tests();
    ..stories::tests();
    ..traces::tests();
    ..transactions::tests();
    ..world::tests();
    ..zab::tests();
}
