//! Basic Paxos and Multi-Paxos.

mod basic;
mod multi;

use std::time::Duration;

use perjury_systems::paxos::{BasicPaxos, Paxos};

use crate::bed::Tested;

impl Tested for BasicPaxos {
    const START: Duration = Duration::from_secs(1);
}

impl Tested for Paxos {
    const START: Duration = Duration::from_secs(1);
}
