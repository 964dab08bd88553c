//! A key-value store on OmniPaxos, for Perjury's simulator. Reads and writes both go through the log.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, NoSnapshot, StopSign, Storage, StorageOp, StorageResult};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use perjury_sim::{Context, NodeId, Operation, Protocol, RequestId, Response, Store};
use serde::{Deserialize, Serialize};

const TICK: Duration = Duration::from_millis(50);

/// An entry of the replicated log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    id: RequestId,
    operation: Operation,
}

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

/// One node.
pub struct Node {
    paxos: OmniPaxos<Command, Disk>,
    /// The writes of the current step, which [`Disk`] adds to.
    journal: Rc<RefCell<Vec<Write>>>,
    store: Store,
    applied: usize,
    unsynced: VecDeque<Outputs>,
}

/// The outputs of one step. OmniPaxos takes a write for durable when the storage returns, so all of them wait for the sync.
#[derive(Default)]
struct Outputs {
    messages: Vec<Message<Command>>,
    responses: Vec<(RequestId, Response)>,
}

/// What traces show besides messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Trace {
    Promised { round: u32, leader: NodeId },
}

impl Protocol for Node {
    type Message = Message<Command>;
    /// All writes of one step, so that a crash cannot split an atomic one.
    type Record = Vec<Write>;
    type Timer = ();
    type Trace = Trace;

    // OmniPaxos assumes session-based FIFO links.
    const FIFO: bool = true;
    const EXPLICIT_SYNC: bool = true;

    fn recover(records: Vec<Vec<Write>>, cx: &mut Context<Self>) -> Self {
        let mut disk = Disk::default();
        records.into_iter().flatten().for_each(|write| disk.apply(write));
        let journal = Rc::clone(&disk.journal);
        let cluster = ClusterConfig {
            configuration_id: 1,
            nodes: cx.nodes().iter().map(|node| node.0.into()).collect(),
            flexible_quorum: None,
        };
        let server = ServerConfig {
            pid: cx.me().0.into(),
            election_tick_timeout: 2,
            resend_message_tick_timeout: 4,
            buffer_size: 16,
            ..ServerConfig::default()
        };
        let paxos = cluster.build_for_server(server, disk).unwrap();
        let mut node = Node {
            paxos,
            journal,
            store: Store::default(),
            applied: 0,
            unsynced: VecDeque::new(),
        };
        cx.set_timer((), TICK);
        node.flush(cx);
        node
    }

    fn on_request(&mut self, id: RequestId, operation: Operation, cx: &mut Context<Self>) {
        let leader = self
            .paxos
            .get_current_leader()
            .map(|(leader, _)| NodeId(leader as u16));
        if self.leading_term().is_none() || self.paxos.append(Command { id, operation }).is_err() {
            cx.reply(id, Response::redirect(leader.filter(|leader| *leader != cx.me())));
        }
        self.flush(cx);
    }

    fn on_message(&mut self, _from: NodeId, message: Message<Command>, cx: &mut Context<Self>) {
        self.paxos.handle_incoming(message);
        self.flush(cx);
    }

    fn on_timer(&mut self, (): (), cx: &mut Context<Self>) {
        self.paxos.tick();
        cx.set_timer((), TICK);
        self.flush(cx);
    }

    fn on_sync(&mut self, _: u64, cx: &mut Context<Self>) {
        let outputs = self.unsynced.pop_front().unwrap();
        for message in outputs.messages {
            cx.send(NodeId(message.get_receiver() as u16), message);
        }
        for (id, response) in outputs.responses {
            cx.reply(id, response);
        }
    }

    fn on_reconnect(&mut self, peer: NodeId, cx: &mut Context<Self>) {
        self.paxos.reconnected(peer.0.into());
        self.flush(cx);
    }

    fn leading_term(&self) -> Option<u64> {
        let leads = self.paxos.get_current_leader() == Some((self.paxos.get_pid(), true));
        leads.then(|| self.paxos.get_promise().n.into())
    }
}

impl Node {
    fn flush(&mut self, cx: &mut Context<Self>) {
        let writes = self.journal.take();
        for write in &writes {
            if let Write::Promise(ballot) = write {
                cx.trace(Trace::Promised {
                    round: ballot.n,
                    leader: NodeId(ballot.pid as u16),
                });
            }
        }
        if !writes.is_empty() {
            cx.persist(writes);
        }
        let mut outputs = Outputs::default();
        self.paxos.take_outgoing_messages(&mut outputs.messages);
        for entry in self.paxos.read_decided_suffix(self.applied).unwrap_or_default() {
            let LogEntry::Decided(Command { id, operation }) = entry else {
                panic!("the decided suffix has {entry:?}");
            };
            self.applied += 1;
            outputs.responses.push((id, self.store.apply(&operation)));
        }
        self.unsynced.push_back(outputs);
        cx.sync(0);
    }
}

/// A change of the durable state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Write {
    /// Replaces the log from this index on.
    Entries(usize, Vec<Command>),
    Promise(Ballot),
    AcceptedRound(Ballot),
    Decided(usize),
}

/// The storage of OmniPaxos, without snapshots and reconfiguration.
#[derive(Default)]
struct Disk {
    log: Vec<Command>,
    promise: Option<Ballot>,
    accepted_round: Option<Ballot>,
    decided: usize,
    journal: Rc<RefCell<Vec<Write>>>,
}

impl Disk {
    fn apply(&mut self, write: Write) {
        match write {
            Write::Entries(from, entries) => {
                self.log.truncate(from);
                self.log.extend(entries);
            }
            Write::Promise(ballot) => self.promise = Some(ballot),
            Write::AcceptedRound(ballot) => self.accepted_round = Some(ballot),
            Write::Decided(index) => self.decided = index,
        }
    }

    fn write(&mut self, write: Write) -> StorageResult<()> {
        self.journal.borrow_mut().push(write.clone());
        self.apply(write);
        Ok(())
    }
}

fn unsupported(is_used: bool) -> StorageResult<()> {
    if is_used {
        Err("this store neither compacts nor reconfigures".into())
    } else {
        Ok(())
    }
}

impl Storage<Command> for Disk {
    fn write_atomically(&mut self, ops: Vec<StorageOp<Command>>) -> StorageResult<()> {
        ops.into_iter().try_for_each(|op| match op {
            StorageOp::AppendEntry(entry) => self.append_entry(entry),
            StorageOp::AppendEntries(entries) => self.append_entries(entries),
            StorageOp::AppendOnPrefix(from, entries) => self.append_on_prefix(from, entries),
            StorageOp::SetPromise(ballot) => self.set_promise(ballot),
            StorageOp::SetDecidedIndex(index) => self.set_decided_idx(index),
            StorageOp::SetAcceptedRound(ballot) => self.set_accepted_round(ballot),
            StorageOp::SetCompactedIdx(index) => self.set_compacted_idx(index),
            StorageOp::Trim(index) => self.trim(index),
            StorageOp::SetStopsign(sign) => self.set_stopsign(sign),
            StorageOp::SetSnapshot(snapshot) => self.set_snapshot(snapshot),
        })
    }
    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.append_entries(vec![entry])
    }
    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        self.append_on_prefix(self.log.len(), entries)
    }
    fn append_on_prefix(&mut self, from: usize, entries: Vec<Command>) -> StorageResult<()> {
        self.write(Write::Entries(from, entries))
    }
    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(Write::Promise(ballot))
    }
    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(Write::AcceptedRound(ballot))
    }
    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write(Write::Decided(index))
    }
    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.promise)
    }
    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.accepted_round)
    }
    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.decided)
    }
    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.log.len())
    }
    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        Ok(self.log.get(from..to).unwrap_or_default().to_vec())
    }
    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        self.get_entries(from, self.log.len())
    }
    fn set_stopsign(&mut self, sign: Option<StopSign>) -> StorageResult<()> {
        unsupported(sign.is_some())
    }
    fn set_snapshot(&mut self, snapshot: Option<NoSnapshot>) -> StorageResult<()> {
        unsupported(snapshot.is_some())
    }
    fn trim(&mut self, index: usize) -> StorageResult<()> {
        unsupported(index > 0)
    }
    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        unsupported(index > 0)
    }
    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }
    fn get_snapshot(&self) -> StorageResult<Option<NoSnapshot>> {
        Ok(None)
    }
    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(0)
    }
}
