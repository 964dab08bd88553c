//! Distributed transactions over the rows of several participants, with six ways to reach one outcome:
//!
//! - **2PC** (Gray, Notes on Data Base Operating Systems, 1978), with presumed abort (Mohan, Lindsay and Obermarck, ACM
//!   TODS 11, 1986) and cooperative termination (Bernstein, Hadzilacos and Goodman, Concurrency Control and Recovery in
//!   Database Systems, 1987, §7.4: "BHG");
//! - **3PC** (Skeen, Nonblocking Commit Protocols, SIGMOD 1981), with the quorums of Skeen, A Quorum-Based Commit
//!   Protocol, 1982;
//! - **TCC**: try, confirm, cancel (Helland, Life Beyond Distributed Transactions, CIDR 2007; Seata);
//! - **Saga** (Garcia-Molina and Salem, SIGMOD 1987): steps, with compensations in reverse order;
//! - **Outbox** and **transactional messages**: one participant decides, and events notify the others (`orders.rs`).
//!
//! All six are one replica type, registered under several names ([`crate::registry::run_by`]).
//!
//! The first node is the coordinator (`coordinator.rs`, `saga.rs`). Each other node is a participant (`participant.rs`)
//! that owns some rows: the number at the end of a row's name determines its owner. A row that holds an integer is an
//! account and cannot be overdrawn, which gives participants a reason to vote no.
//!
//! Participants work the same way in all schemes. A branch is prepared, then committed or rolled back, each at most
//! once, and a finished branch is kept as a fence against late messages. Only the meaning of preparing differs
//! ([`types::BranchKind`]). A participant that receives no outcome asks for it (`doubts.rs`). A node's durable state is
//! a function of its log (`state.rs`).
//!
//! Invariant violations and narrated steps both name their transaction as their `subject`, so a counterexample consists
//! of the steps with the violation's subject. The checker's `commitment` module checks the client history.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::invariants::{CheckTrace, Narration};
use crate::replica::{
    Cluster, ConfigError, Context, Durable, Event, MutantCounts, NodeId, Promise, Replica, Role, Status,
};

mod admission;
mod announcement;
mod books;
mod broker;
mod coordinator;
mod doubts;
pub mod invariants;
pub mod mutants;
mod narration;
mod orders;
mod participant;
mod recovery;
mod requests;
pub mod rules;
mod saga;
pub mod settings;
mod state;
#[cfg(test)]
mod tests;
pub mod types;
mod work;

pub use settings::{SCHEME, Scheme, Settings};
pub use state::DurableState;
pub use types::{Message, Record, Timer, Trace, Tx};

use announcement::Announcement;
use books::{Books, ClosedBooks};
use coordinator::{OpenTransaction, TransactionRequest};
use doubts::Doubt;
use orders::LocalTransaction;
use requests::BlockedRead;
use rules::Rules;
use saga::RunningSaga;

type Cx = Context<Commit>;

/// The steps that counterexamples show.
pub(crate) const MILESTONES: &[&str] = &[
    "Recovered",
    "Ordered",
    "Began",
    "Prepared",
    "Tried",
    "Executed",
    "Refused",
    "Decided",
    "PreCommitted",
    "PreAborted",
    "Committed",
    "Aborted",
    "Confirmed",
    "Cancelled",
    "Compensated",
    "Barred",
    "InDoubt",
];

/// One node.
#[derive(Clone, Debug)]
pub struct Commit {
    me: NodeId,
    coordinator: NodeId,
    participants: Arc<[NodeId]>,
    settings: Arc<Settings>,
    rules: Rules,
    state: DurableState,
    /// Attempts at transactions that this coordinator has begun.
    number: u64,
    /// Undecided transactions.
    open: BTreeMap<Tx, OpenTransaction>,
    /// Sagas under way.
    runs: BTreeMap<Tx, RunningSaga>,
    /// Scheduled retries, each with its start time and the ID of the previous attempt.
    later: Vec<(Duration, Tx, TransactionRequest)>,
    /// Requests that wait for admission, each with its deadline.
    queue: VecDeque<(Duration, TransactionRequest)>,
    /// Decisions that some participant may not know.
    announcements: BTreeMap<Tx, Announcement>,
    /// When to scan `announcements` for resends.
    retell_at: Option<Duration>,
    /// In-doubt transactions.
    doubts: BTreeMap<Tx, Doubt>,
    /// Local transactions under way.
    orders: BTreeMap<Tx, LocalTransaction>,
    /// The highest outbox row that was published.
    last_published: u64,
    /// When to resend the event that the broker has not acknowledged.
    republish_at: Option<Duration>,
    /// On the broker: the current round of closing the books.
    books: Option<Books>,
    /// On a producer: set while its books are closed.
    closed: Option<ClosedBooks>,
    /// Reads that wait for a row lock.
    readers: Vec<BlockedRead>,
    /// The timer's current deadline.
    timer_at: Option<Duration>,
    /// Records since the last snapshot.
    records: u64,
}

impl Replica for Commit {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    type Trace = Trace;

    const NAME: &'static str = "2pc";
    const FIFO: bool = false;

    fn validate(cluster: &Cluster) -> Result<(), ConfigError> {
        let settings = Settings::parse(&cluster.settings)?;
        mutants::find(settings.scheme, cluster.mutant.as_deref())?;
        if (1..3).contains(&cluster.nodes.len()) {
            return Err(ConfigError(
                "at least three nodes are needed: a coordinator and two participants".to_owned(),
            ));
        }
        Ok(())
    }

    fn trace_checker(_: &Cluster) -> Option<Box<dyn CheckTrace<Trace>>> {
        Some(Box::new(invariants::TransactionHistories::default()))
    }

    fn narrate(trace: &Trace) -> Option<Narration> {
        narration::narrate(trace)
    }

    fn promise(cluster: &Cluster) -> Promise {
        match Settings::parse(&cluster.settings) {
            Ok(settings) if !settings.isolates() => Promise::Eventual,
            _ => Promise::Linearizable,
        }
    }

    fn recover(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        Commit::start(cluster, me, durable, cx)
    }

    fn step(&mut self, event: Event<Self>, cx: &mut Cx) {
        match event {
            Event::Message { from, message } => self.receive(from, message, cx),
            Event::Request { id, request } => self.request(id, request, cx),
            Event::Timer(Timer::Retry) => {
                self.timer_at = None;
                self.run_due_work(cx);
            }
            Event::Durable(_) => {}
        }
        self.keep_books(cx);
        self.admit_waiting(cx);
        self.snapshot_when_due(cx);
        self.plan(cx);
    }

    fn system(&self) -> &'static str {
        self.settings.scheme.name()
    }

    fn status(&self) -> Status {
        let coordinates = self.me == self.coordinator;
        Status {
            node: self.me,
            role: if coordinates { Role::Leader } else { Role::Follower },
            term: 1,
            leader: Some(self.coordinator),
            committed: self.number,
            applied: self.number,
            voters: [self.coordinator]
                .iter()
                .chain(self.participants.iter())
                .copied()
                .collect(),
            learners: Vec::new(),
        }
    }

    fn mutant_counts(&self) -> MutantCounts {
        self.rules.counts()
    }
}

impl Commit {
    fn receive(&mut self, from: NodeId, message: Message, cx: &mut Cx) {
        match message {
            Message::Prepare {
                tx,
                floor,
                parts,
                participants,
            } => self.on_prepare(tx, floor, parts, participants, cx),
            Message::Yes { tx, read } => self.on_yes(from, tx, read, cx),
            Message::No { tx, why } => self.on_no(from, tx, why, cx),
            Message::PreCommit { tx } => self.on_move(from, tx, types::BranchStage::PreCommitted, cx),
            Message::PreAbort { tx } => self.on_move(from, tx, types::BranchStage::PreAborted, cx),
            Message::Commit { tx } => self.on_outcome(tx, true, Vec::new(), cx),
            Message::Abort { tx, parts } => self.on_outcome(tx, false, parts, cx),
            Message::Done { tx } => self.on_done(from, tx, cx),
            Message::Publish { tx, steps } => self.on_publish(from, tx, steps, cx),
            Message::Published { tx } => self.on_published(tx, cx),
            Message::Half { tx, steps } => self.on_half(from, tx, steps, cx),
            Message::Kept { tx } => self.on_kept(tx, cx),
            Message::Close { round } => self.on_close(round, cx),
            Message::Closed { round } => self.on_closed(from, round),
            Message::Open { round } => self.on_open(round),
            Message::Ask { tx } => self.on_ask(from, tx, cx),
            Message::Uncertain { tx, stage } => self.on_uncertain(from, tx, stage, cx),
        }
    }

    fn run_due_work(&mut self, cx: &mut Cx) {
        self.handle_vote_timeouts(cx);
        self.retry_sagas(cx);
        self.start_due_retries(cx);
        self.resend_decisions(cx);
        self.ask_when_in_doubt(cx);
        self.expire_readers(cx);
        self.expire_queue(cx);
        self.advance_orders(cx);
        self.ask_to_close(cx);
        if self.republish_at.is_some_and(|at| at <= cx.now) {
            self.relay_next_event(true, cx);
        }
    }

    /// Arms the timer for what is due next.
    fn plan(&mut self, cx: &mut Cx) {
        let dues = [
            self.open.values().filter_map(|open| open.due).min(),
            self.runs.values().map(|run| run.due).min(),
            self.later.iter().map(|(at, ..)| *at).min(),
            self.queue.iter().map(|(at, _)| *at).min(),
            self.retell_at,
            self.doubts.values().map(|doubt| doubt.at).min(),
            self.readers.iter().map(|reader| reader.deadline).min(),
            self.orders.values().map(|order| order.due).min(),
            self.republish_at,
            self.books.as_ref().map(|books| books.at),
            self.closed.map(|closed| closed.until),
        ];
        let next = dues.into_iter().flatten().min();
        if next == self.timer_at {
            return;
        }
        self.timer_at = next;
        match next {
            Some(at) => cx.arm(Timer::Retry, at.saturating_sub(cx.now)),
            None => cx.disarm(Timer::Retry),
        }
    }

    /// The durable state.
    pub fn state(&self) -> &DurableState {
        &self.state
    }
}
