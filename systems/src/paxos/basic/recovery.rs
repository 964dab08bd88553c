//! Recovery from durable state, and log compaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::settings::Settings;
use super::types::{Key, Message, Record, Timer, Trace, Vote};
use super::{BasicPaxos, Cx, mutants};
use crate::paxos::Ballot;
use crate::replica::{Cluster, Durable, NodeId};
use crate::skeleton::Loopback;
use crate::skeleton::identity::{Disk, Identity, Registers, RegistrationContext};

/// The whole state, as a snapshot holds it.
#[derive(Serialize, Deserialize)]
struct SnapshotContents {
    identity: Identity,
    registers: Vec<StoredRegister>,
}

/// A register in a snapshot. The promise and vote are omitted once a value is chosen.
#[derive(Serialize, Deserialize)]
struct StoredRegister {
    key: Key,
    round: u64,
    promised: Ballot,
    accepted: Option<Vote>,
    chosen: Option<Vote>,
}

impl BasicPaxos {
    pub(super) fn start(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        let settings = Settings::parse(&cluster.settings).expect("the settings were validated");
        let mut paxos = BasicPaxos {
            me,
            nodes: cluster.nodes.iter().copied().collect(),
            acceptors: Arc::new(cluster.members.iter().copied().collect()),
            rules: mutants::rules(cluster.mutant.as_deref()),
            settings: settings.into(),
            identity: Identity::default(),
            registration: Default::default(),
            instances: BTreeMap::new(),
            busy: Default::default(),
            waiting: 0,
            decided: 0,
            records: 0,
            loopback: Loopback::new(me),
        };
        let found = paxos.replay(durable);
        let keys = paxos.instances.len() as u64;
        cx.trace(Trace::Recovered { keys });
        match found {
            Ok(identity) => paxos.start_identity(identity, cx),
            Err(reason) => {
                cx.halt(reason);
                cx.trace(Trace::Halted {
                    reason: reason.to_owned(),
                });
            }
        }
        paxos
    }

    fn replay(&mut self, durable: Durable<Record>) -> Result<Option<Identity>, &'static str> {
        let mut identity = None;
        if let Some((_, bytes)) = durable.snapshot {
            let contents: SnapshotContents =
                postcard::from_bytes(&bytes).map_err(|_| "the snapshot cannot be read")?;
            identity = Some(contents.identity);
            for register in contents.registers {
                let instance = self.instances.entry(register.key).or_default();
                instance.round = register.round;
                instance.acceptor.promised = register.promised;
                instance.acceptor.accepted = register.accepted;
                instance.chosen = register.chosen;
            }
        }
        for (_, record) in durable.records {
            let instances = &mut self.instances;
            match record {
                Record::Began { key, round } => {
                    let instance = instances.entry(key).or_default();
                    instance.round = instance.round.max(round);
                }
                Record::Promised { key, ballot } => {
                    let acceptor = &mut instances.entry(key).or_default().acceptor;
                    acceptor.promised = acceptor.promised.max(ballot);
                }
                Record::Accepted { key, ballot, offer } => {
                    let acceptor = &mut instances.entry(key).or_default().acceptor;
                    acceptor.promised = acceptor.promised.max(ballot);
                    acceptor.accepted = Some((ballot, offer));
                }
                Record::Chosen { key, ballot, offer } => {
                    instances.entry(key).or_default().chosen = Some((ballot, offer));
                }
                Record::Identity(found) => identity = Some(found),
            }
        }
        for instance in self.instances.values_mut() {
            instance.round = self.rules.round_after_restart(instance.round);
            self.decided += u64::from(instance.chosen.is_some());
        }
        Ok(identity)
    }

    /// Appends a record and counts it towards the next snapshot.
    pub(super) fn write(&mut self, record: Record, cx: &mut Cx) {
        cx.append(record);
        self.records += 1;
    }

    /// Takes a snapshot once enough records were written since the last one.
    pub(super) fn snapshot_when_due(&mut self, cx: &mut Cx) {
        let every = self.settings.snapshot_every;
        if every == 0 || self.records < every {
            return;
        }
        let registers = self.instances.iter().map(|(key, instance)| {
            let open = instance.chosen.is_none();
            StoredRegister {
                key: key.clone(),
                round: instance.round,
                promised: if open {
                    instance.acceptor.promised
                } else {
                    Ballot::NONE
                },
                accepted: instance.acceptor.accepted.clone().filter(|_| open),
                chosen: instance.chosen.clone(),
            }
        });
        let contents = SnapshotContents {
            identity: self.identity.clone(),
            registers: registers.collect(),
        };
        let Ok(bytes) = postcard::to_allocvec(&contents) else {
            return;
        };
        self.records = 0;
        let at = cx.snapshot(bytes);
        cx.release(at, at);
        let keys = self.instances.len() as u64;
        cx.trace(Trace::SnapshotTaken { keys });
    }
}

impl Registers for BasicPaxos {
    const RETRY: Timer = Timer::Register;
    const AMNESIAC: Trace = Trace::Amnesiac;

    fn registration_context(&mut self) -> RegistrationContext<'_> {
        RegistrationContext {
            identity: &mut self.identity,
            registration: &mut self.registration,
            me: self.me,
            members: &self.acceptors,
            required: self.settings.register_disks,
            retry: self.settings.ballot_timeout,
        }
    }

    fn register(disk: Disk) -> Message {
        Message::Register { disk }
    }

    fn register_reply(disk: Disk, first: bool) -> Message {
        Message::RegisterReply { disk, first }
    }

    fn write_identity(&mut self, cx: &mut Cx) {
        self.write(Record::Identity(self.identity.clone()), cx);
    }
}
