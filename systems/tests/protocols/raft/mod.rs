//! Raft. The schedules of the literature are in `simulator/src/directed/schedules`.

mod disks;
mod leases;
mod liveness;
mod members;
mod requests;
mod smoke;

use perjury_systems::api::{Command, Reconfigure};
use perjury_systems::invariants::Invariants;
use perjury_systems::raft::{Raft, Timer, invariants};
use perjury_systems::{Cluster, RequestId};

use crate::bed::{self, Tested};

type Bed = bed::Bed<Raft>;

impl Tested for Raft {
    fn invariants(cluster: &Cluster) -> Option<Box<dyn Invariants<Self>>> {
        Some(Box::new(invariants::Invariants::new(&cluster.members)))
    }
}

impl Bed {
    /// Runs an election that reaches only `voters`. Drops all other messages, including the new leader's first appends.
    fn elect(&mut self, id: u16, voters: &[u16]) {
        self.packets.clear();
        self.fire(id, Timer::Election);
        for voter in voters {
            self.deliver(id, *voter);
            self.deliver(*voter, id);
        }
        self.packets.clear();
    }

    /// As [`Self::elect`], with a round of PreVote first.
    fn elect_with_prevote(&mut self, id: u16, voters: &[u16]) {
        self.elect(id, &voters.repeat(2));
    }

    /// Fires the leader's heartbeat, and delivers messages among it and `nodes` until none is left.
    fn beat(&mut self, id: u16, nodes: &[u16]) {
        self.fire(id, Timer::Heartbeat);
        self.settle(&[nodes, &[id]].concat());
    }

    fn reconfigure(&mut self, id: u16, change: Reconfigure) -> RequestId {
        self.ask(id, Command::Reconfigure(change))
    }

    fn leads(&self, id: u16) -> bool {
        self.replica(id).is_leader()
    }
}
