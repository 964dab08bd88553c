//! Single-node tests of event orders that campaigns rarely reach.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::types::BranchStage;
use super::*;
use crate::api::{Command, MicroOp, Request};
use crate::driver::Driver;
use crate::replica::{LogWrite, Output, RequestId};

/// One of four nodes, whose disk syncs only when it is told to.
struct Node {
    driver: Driver<Commit>,
    out: Vec<Output<Commit>>,
    disk: Durable<Record>,
}

impl Node {
    fn start(scheme: Scheme, me: u16, disk: Durable<Record>) -> Self {
        let nodes: Vec<NodeId> = (1..=4).map(NodeId).collect();
        let cluster = Cluster {
            members: nodes.clone(),
            nodes,
            settings: [(SCHEME.to_owned(), scheme.name().to_owned())].into(),
            mutant: None,
            traitors: BTreeMap::new(),
        };
        let (rng, mut out) = (ChaCha8Rng::seed_from_u64(1), Vec::new());
        let driver = Driver::recover(
            &cluster,
            NodeId(me),
            disk.clone(),
            rng,
            Default::default(),
            &mut out,
        );
        Node { driver, out, disk }
    }

    fn receive(&mut self, from: u16, message: Message) {
        let from = NodeId(from);
        self.driver.step(
            Event::Message { from, message },
            Default::default(),
            &mut self.out,
        );
    }

    fn sync(&mut self) {
        for output in &self.out {
            if let Output::Write {
                lsn,
                what: LogWrite::Record(record),
            } = output
                && *lsn > self.disk.end
            {
                self.disk.records.push((*lsn, record.clone()));
                self.disk.end = *lsn;
            }
        }
        self.driver
            .on_durable(self.disk.end, Default::default(), &mut self.out);
    }

    fn has_sent(&self, wanted: impl Fn(&Message) -> bool) -> bool {
        self.out
            .iter()
            .any(|output| matches!(output, Output::Send { message, .. } if wanted(message)))
    }
}

fn deposit(account: &str) -> MicroOp {
    MicroOp::Add {
        key: account.into(),
        amount: 1,
    }
}

#[test]
fn a_producer_does_not_close_its_books_for_the_same_round_after_a_restart() {
    let mut disk = Durable::default();
    for closes in [true, false] {
        let mut producer = Node::start(Scheme::Outbox, 2, disk);
        producer.receive(1, Message::Close { round: 7 });
        producer.sync();
        assert_eq!(
            producer.has_sent(|message| *message == Message::Closed { round: 7 }),
            closes
        );
        disk = producer.disk;
    }
}

#[test]
fn abort_waits_until_the_transaction_id_is_durable() {
    for (scheme, me) in [(Scheme::TwoPhase, 1), (Scheme::Mq, 2)] {
        let mut node = Node::start(scheme, me, Durable::default());
        let request = Request::new(None, Command::Txn(vec![deposit("k0"), deposit("k1")]));
        let id = RequestId(1);
        node.driver
            .step(Event::Request { id, request }, Default::default(), &mut node.out);
        for now in (1..=4).map(Duration::from_secs) {
            node.driver.fire_due_timers((now, now), &mut node.out);
        }
        let is_abort = |message: &Message| matches!(message, Message::Abort { .. });
        assert!(!node.has_sent(is_abort), "{scheme:?}");
        node.sync();
        assert!(node.has_sent(is_abort), "{scheme:?}");
    }
}

#[test]
fn a_participant_counts_itself_towards_a_quorum_only_once_its_stage_is_durable() {
    let mut node = Node::start(Scheme::ThreePhase, 2, Durable::default());
    let tx = Tx {
        life: 1,
        number: 1,
        node: 0,
    };
    let (parts, participants) = (vec![deposit("k0")], [2, 3, 4].map(NodeId).into());
    node.receive(
        1,
        Message::Prepare {
            tx,
            floor: tx,
            parts,
            participants,
        },
    );
    node.sync();
    node.receive(1, Message::PreCommit { tx });
    for expected in [BranchStage::PreCommitted, BranchStage::Committed] {
        node.receive(
            3,
            Message::Uncertain {
                tx,
                stage: BranchStage::PreCommitted,
            },
        );
        assert_eq!(node.driver.replica().state().branches[&tx].stage, expected);
        node.sync();
    }
}

#[test]
fn saga_deposits_last_and_does_not_roll_back_when_the_deposit_times_out() {
    let mut node = Node::start(Scheme::Saga, 1, Durable::default());
    let withdrawal = |account: &str| MicroOp::Add {
        key: account.into(),
        amount: -1,
    };
    // n2 owns k0 and k3, n3 owns k1.
    let request = Request::new(
        None,
        Command::Txn(vec![withdrawal("k0"), withdrawal("k1"), deposit("k3")]),
    );
    let id = RequestId(1);
    node.driver
        .step(Event::Request { id, request }, Default::default(), &mut node.out);
    let tx = Tx {
        life: 1,
        number: 1,
        node: 0,
    };
    node.receive(3, Message::Yes { tx, read: Vec::new() });
    for now in (1..=9).map(Duration::from_secs) {
        node.driver.fire_due_timers((now, now), &mut node.out);
    }
    let saga = &node.driver.replica().state().sagas[&tx];
    assert_eq!((saga.at, saga.back), (1, false));
}
