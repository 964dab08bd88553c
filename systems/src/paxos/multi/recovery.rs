//! Recovery from durable state, and disk registration.

use std::collections::BTreeMap;

use rand::Rng;

use super::acceptor::Vote;
use super::config::{Config, Configs};
use super::settings::Settings;
use super::snapshots::{SnapshotContents, SnapshotImage};
use super::types::{Message, Record, Timer, Trace};
use super::{Cx, Paxos, State, mutants};
use crate::paxos::Ballot;
use crate::replica::{Cluster, Durable, NodeId};
use crate::skeleton::Loopback;
use crate::skeleton::identity::{Disk, Identity, Registers, RegistrationContext};

impl Paxos {
    pub(super) fn start(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        let settings = Settings::parse(&cluster.settings).expect("the settings were validated");
        let initial = Config::initial(&cluster.members);
        let mut paxos = Paxos {
            me,
            nodes: cluster.nodes.iter().copied().collect(),
            settings: settings.into(),
            rules: mutants::rules(cluster.mutant.as_deref()),
            configs: Configs::new(initial.clone()),
            initial: initial.into(),
            identity: Identity::default(),
            registration: Default::default(),
            promised: Ballot::NONE,
            covered: 0,
            accepted: BTreeMap::new(),
            trimmed: 0,
            chosen: BTreeMap::new(),
            known_chosen: 0,
            machine: Default::default(),
            image: None,
            incoming: None,
            fetching: None,
            round: 0,
            state: State::Follower,
            leader: None,
            heard_at: None,
            incarnation: cx.rng.next_u64(),
            read_lease: None,
            reads_ready: false,
            requests: Default::default(),
            loopback: Loopback::new(me),
        };
        let found = paxos.replay(durable);
        cx.trace(Trace::Recovered {
            executed: paxos.executed(),
            hash: paxos.machine.hash(),
        });
        match found {
            Ok(identity) => paxos.start_identity(identity, cx),
            Err(reason) => {
                cx.halt(reason);
                cx.trace(Trace::Halted {
                    reason: reason.to_owned(),
                });
                return paxos;
            }
        }
        // A lease that this node confirmed before it stopped may still be valid, so it acts as if it had just heard
        // from the leader.
        let backs_lease = paxos
            .rules
            .backs_lease_after_restart(paxos.promised > Ballot::NONE);
        paxos.heard_at = backs_lease.then_some(cx.now);
        paxos.arm_election(cx);
        paxos
    }

    fn replay(&mut self, durable: Durable<Record>) -> Result<Option<Identity>, &'static str> {
        if let Some((_, bytes)) = durable.snapshot {
            let contents = SnapshotContents::decode(&bytes).ok_or("the snapshot cannot be read")?;
            (self.machine, self.configs) = contents.restore();
            self.trimmed = self.executed();
            self.image = Some(SnapshotImage {
                last: self.trimmed,
                bytes: bytes.into(),
            });
        }
        let mut identity = None;
        for (at, record) in durable.records {
            match record {
                Record::Promised(ballot) => self.promised = self.promised.max(ballot),
                Record::Accepted { ballot, slot, value } => {
                    self.promised = self.promised.max(ballot);
                    if slot > self.trimmed {
                        self.accepted.insert(slot, Vote { ballot, value, at });
                    }
                }
                Record::Identity(found) => identity = Some(found),
            }
        }
        self.covered = self.highest_accepted();
        self.round = self.promised.round;
        Ok(identity)
    }
}

impl Registers for Paxos {
    const RETRY: Timer = Timer::Register;
    const AMNESIAC: Trace = Trace::Amnesiac;

    fn registration_context(&mut self) -> RegistrationContext<'_> {
        RegistrationContext {
            identity: &mut self.identity,
            registration: &mut self.registration,
            me: self.me,
            members: &self.initial.voters,
            required: self.settings.register_disks,
            retry: self.settings.heartbeat,
        }
    }

    fn register(disk: Disk) -> Message {
        Message::Register { disk }
    }

    fn register_reply(disk: Disk, first: bool) -> Message {
        Message::RegisterReply { disk, first }
    }

    fn write_identity(&mut self, cx: &mut Cx) {
        cx.append(Record::Identity(self.identity.clone()));
    }
}
