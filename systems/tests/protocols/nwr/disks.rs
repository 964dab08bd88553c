//! Durability, disk registration, hinted handoff and tombstone purging, on a single node.

use std::time::Duration;

use perjury_systems::api::{Reconfigure, Tag, Value};
use perjury_systems::nwr::types::{Record, Version};
use perjury_systems::nwr::{Message, Nwr, RingView};
use perjury_systems::replica::LogWrite;
use perjury_systems::{Driver, Durable, Event, Lsn, NodeId, Output};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

/// Node n1 and its disk. The test plays the other nodes.
struct SingleNode {
    driver: Driver<Nwr>,
    written: Lsn,
    /// Its write-ahead log.
    records: Vec<(Lsn, Record)>,
    /// Sent messages with their receivers.
    sent: Vec<(NodeId, Message)>,
}

impl SingleNode {
    fn new(nodes: u16, identity: &str) -> Self {
        SingleNode::recovered(nodes, identity, Vec::new())
    }

    fn recovered(nodes: u16, identity: &str, records: Vec<(Lsn, Record)>) -> Self {
        SingleNode::with(nodes, &[("identity", identity)], records)
    }

    fn with(nodes: u16, settings: &[(&str, &str)], records: Vec<(Lsn, Record)>) -> Self {
        let cluster = crate::bed::cluster(nodes, 0, settings, None);
        let (rng, mut out) = (ChaCha8Rng::seed_from_u64(1), Vec::new());
        let clocks = (Duration::ZERO, Duration::ZERO);
        let written = records.last().map_or(Lsn(0), |(lsn, _)| *lsn);
        let durable = Durable {
            snapshot: None,
            records: records.clone(),
            end: written,
        };
        let driver = Driver::recover(&cluster, NodeId(1), durable, rng, clocks, &mut out);
        let mut alone = SingleNode {
            driver,
            written,
            records,
            sent: Vec::new(),
        };
        alone.take(out);
        alone
    }

    fn take(&mut self, out: Vec<Output<Nwr>>) {
        for output in out {
            match output {
                Output::Write { lsn, what } => {
                    self.written = lsn;
                    if let LogWrite::Record(record) = what {
                        self.records.push((lsn, record));
                    }
                }
                Output::Send { to, message } => self.sent.push((to, message)),
                _ => {}
            }
        }
    }

    fn receives(&mut self, from: u16, message: Message) {
        let mut out = Vec::new();
        let event = Event::Message {
            from: NodeId(from),
            message,
        };
        self.driver
            .step(event, (Duration::ZERO, Duration::ZERO), &mut out);
        self.take(out);
    }

    fn syncs(&mut self) {
        while self.driver.durable_until() < self.written {
            let mut out = Vec::new();
            self.driver
                .on_durable(self.written, (Duration::ZERO, Duration::ZERO), &mut out);
            self.take(out);
        }
    }

    /// Fires the timers and returns the hints sent, as (receiver, ticket, version counter).
    fn hand_off_hints(&mut self) -> Vec<(NodeId, u64, u64)> {
        let (late, mut out) = (Duration::from_secs(2), Vec::new());
        self.driver.fire_due_timers((late, late), &mut out);
        self.take(out);
        let hints = self.sent.drain(..).filter_map(|(to, message)| match message {
            Message::Hint { ticket, cell, .. } => Some((to, ticket, cell.first()?.tag.counter)),
            _ => None,
        });
        hints.collect()
    }

    fn fire_timers_at(&mut self, until: Duration) {
        let mut out = Vec::new();
        self.driver.fire_due_timers((until, until), &mut out);
        self.take(out);
    }

    /// Drains the sent messages and describes the relevant ones.
    fn take_sent(&mut self) -> Vec<String> {
        let messages = self.sent.drain(..).filter_map(|(to, message)| match message {
            Message::Answer { cell, forgotten, .. } => Some(format!(
                "{to}: holds {:?}, forgot {}",
                counters(&cell),
                forgotten.greatest
            )),
            Message::Stored { tag, .. } => Some(format!("{to}: stored {:?}", tag.map(|tag| tag.counter))),
            Message::Doubt { .. } => Some(format!("{to}: do you hold it?")),
            Message::HintTaken { .. } => Some(format!("{to}: taken")),
            _ => None,
        });
        messages.collect()
    }

    /// The purge count in the first `Doubt` message sent.
    fn sent_purge_count(&self) -> Option<u64> {
        self.sent.iter().find_map(|(_, message)| match message {
            Message::Doubt { forgets, .. } => Some(*forgets),
            _ => None,
        })
    }

    /// Drains the sent messages and returns the epochs of their views.
    fn views_sent(&mut self) -> Vec<u64> {
        let views = self.sent.drain(..).filter_map(|(_, message)| match message {
            Message::View(view) | Message::Refused { view, .. } | Message::Known { view, .. } => {
                Some(view.epoch)
            }
            _ => None,
        });
        views.collect()
    }

    /// Drains the sent messages and returns the receivers of store acknowledgements.
    fn acknowledged(&mut self) -> Vec<NodeId> {
        let acknowledged = self.sent.drain(..).filter_map(|(to, message)| match message {
            Message::Stored { .. } => Some(to),
            _ => None,
        });
        acknowledged.collect()
    }

    /// The disk ID that the node is registering.
    fn disk(&self) -> u64 {
        let asked = self.sent.iter().find_map(|(_, message)| match message {
            Message::Hello { disk, .. } => Some(*disk),
            _ => None,
        });
        asked.expect("an empty disk sends Hello")
    }
}

fn counters(cell: &[Version]) -> Vec<u64> {
    cell.iter().map(|version| version.tag.counter).collect()
}

fn first_view(nodes: u16) -> RingView {
    RingView {
        epoch: 0,
        members: (1..=nodes).map(NodeId).collect(),
        before: None,
        settled: false,
        renewed: Vec::new(),
    }
}

fn store(ticket: u64) -> Message {
    store_version(ticket, 1, None)
}

/// A request to store a version, optionally as a hint for another node.
fn store_version(ticket: u64, counter: u64, hint_for: Option<NodeId>) -> Message {
    Message::Store {
        ticket,
        epoch: 0,
        key: "x".into(),
        cell: vec![version(counter, Value::Int(1))],
        chosen: 0,
        hint_for,
    }
}

fn version(counter: u64, value: Value) -> Version {
    Version {
        tag: tag(counter),
        value,
        clock: Default::default(),
    }
}

fn tag(counter: u64) -> Tag {
    Tag {
        counter,
        node: NodeId(2),
        life: 1,
    }
}

/// Otherwise n1 could send n2 a new view, lose it in a crash, and start a different change. Two nodes would then have
/// different members in one epoch, and their quorums might not intersect.
#[test]
fn view_is_not_sent_before_it_is_durable() {
    let old = [
        Message::Ask {
            ticket: 1,
            epoch: 0,
            key: "x".into(),
        },
        store(1),
        Message::Refused {
            ticket: 1,
            view: first_view(4),
        },
        Message::View(first_view(4)),
        Message::Tree {
            epoch: 0,
            at: 0,
            hashes: Vec::new(),
        },
        Message::Pull {
            epoch: 0,
            after: None,
        },
        Message::Hello {
            disk: 1,
            again: false,
        },
    ];
    for message in old {
        let mut n1 = SingleNode::new(4, "trust");
        n1.syncs();
        let change = Reconfigure::Leave(NodeId(4));
        n1.receives(3, Message::Change { ticket: 1, change });
        n1.receives(2, message.clone());
        assert_eq!(n1.views_sent(), Vec::<u64>::new(), "after {message:?}");
        n1.syncs();
        let epochs = n1.views_sent();
        // One response to n2, plus the broadcast to the three other nodes.
        assert_eq!(epochs, [1; 4], "after {message:?}");
    }
}

/// Otherwise n1 could acknowledge a write and lose its disk while only n2 has registered it. The others would accept
/// the empty disk as n1's first, and n1 would serve reads without the acknowledged write.
#[test]
fn stores_are_acknowledged_only_after_a_majority_registers_the_disk() {
    let known = |n1: &SingleNode, first| Message::Known {
        disk: n1.disk(),
        first,
        view: first_view(5),
    };
    // It does not matter which disk was registered first: either way, a later one cannot pass as the first.
    for first in [true, false] {
        let mut n1 = SingleNode::new(5, "register");
        n1.syncs();
        let answer = known(&n1, first);
        n1.receives(2, store(7));
        n1.syncs();
        n1.receives(2, answer.clone());
        n1.receives(3, answer.clone());
        n1.receives(3, store(8));
        n1.syncs();
        assert_eq!(n1.acknowledged(), [], "two of four know it, first: {first}");
        n1.receives(4, answer);
        n1.receives(3, store(8));
        n1.syncs();
        assert_eq!(n1.acknowledged(), [NodeId(3)], "first: {first}");
    }
}

/// n1 has two hinted versions of a key for n3, and crashes while logging the delivery of the first. The second must
/// survive, because it may have no other way to reach n3.
#[test]
fn crash_during_hinted_handoff_keeps_undelivered_hints() {
    let mut n1 = SingleNode::new(5, "trust");
    for counter in [1, 2] {
        n1.receives(2, store_version(counter, counter, Some(NodeId(3))));
    }
    n1.syncs();
    let pending = n1.hand_off_hints();
    let (_, first, _) = *pending
        .iter()
        .find(|(.., counter)| *counter == 1)
        .expect("a hint for version 1");
    assert_eq!(pending.len(), 2);
    n1.syncs();
    let durable = n1.records.len();
    n1.receives(3, Message::HintTaken { ticket: first });
    assert!(n1.records.len() > durable, "the delivery is logged");
    for end in durable..=n1.records.len() {
        let mut again = SingleNode::recovered(5, "trust", n1.records[..end].to_vec());
        let left: Vec<u64> = again
            .hand_off_hints()
            .into_iter()
            .map(|(.., counter)| counter)
            .collect();
        assert!(
            left.contains(&2),
            "after {end} records of {}: {left:?}",
            n1.records.len()
        );
        assert!(
            end < n1.records.len() || left == [2],
            "the delivered hint is dropped: {left:?}"
        );
    }
}

/// Returns n1 and its log after it purged a tombstone that all replicas had.
fn after_tombstone_purge() -> (SingleNode, Vec<(Lsn, Record)>) {
    const SETTINGS: [(&str, &str); 2] = [("identity", "trust"), ("gc-grace-ms", "1")];
    let mut n1 = SingleNode::with(3, &SETTINGS, Vec::new());
    let tombstone = Message::Store {
        ticket: 9,
        epoch: 0,
        key: "x".into(),
        cell: vec![version(9, Value::Nil)],
        chosen: 0,
        hint_for: None,
    };
    n1.receives(2, tombstone);
    n1.syncs();
    let (key, late) = ("x".into(), Duration::from_secs(2));
    n1.receives(2, Message::Removed { key, tag: tag(9) });
    n1.fire_timers_at(late);
    n1.syncs();
    n1.sent.clear();
    let records = n1.records.clone();
    (n1, records)
}

/// A delayed message, a hint or a writer that saw nothing newer must not resurrect a deleted value. The replica first
/// asks the other replicas for their current versions.
#[test]
fn old_version_is_not_resurrected_after_tombstone_purge() {
    let (mut n1, records) = after_tombstone_purge();
    let ask = Message::Ask {
        ticket: 1,
        epoch: 0,
        key: "x".into(),
    };
    let nothing = ["n2: holds [], forgot 9"];
    let doubts = ["n2: do you hold it?", "n3: do you hold it?"];
    for restarted in [false, true] {
        if restarted {
            let settings = [("identity", "trust"), ("gc-grace-ms", "1")];
            n1 = SingleNode::with(3, &settings, records.clone());
            n1.syncs();
            n1.sent.clear();
        }
        n1.receives(2, ask.clone());
        n1.syncs();
        assert_eq!(n1.take_sent(), nothing, "restarted: {restarted}");
        n1.receives(2, store_version(8, 8, None));
        n1.syncs();
        assert_eq!(n1.take_sent(), doubts, "restarted: {restarted}");
        // A version newer than the tombstone is stored directly.
        let mut other = SingleNode::with(3, &[("identity", "trust")], n1.records.clone());
        other.receives(2, store_version(10, 10, None));
        other.syncs();
        assert!(other.take_sent().contains(&"n2: stored Some(10)".to_owned()));
    }
}

#[test]
fn version_older_than_purged_tombstone_is_stored_if_another_replica_has_it() {
    let (mut n1, _) = after_tombstone_purge();
    let sure = |forgets, counters: &[u64]| Message::Sure {
        epoch: 0,
        key: "x".into(),
        forgets,
        cell: counters
            .iter()
            .map(|counter| version(*counter, Value::Int(1)))
            .collect(),
    };
    n1.receives(2, store_version(8, 8, None));
    let forgets = n1.sent_purge_count().expect("a Doubt was sent");
    n1.take_sent();
    // A response to a query from before the purge is ignored.
    n1.receives(3, sure(forgets.wrapping_sub(1), &[8]));
    n1.receives(2, store_version(8, 8, None));
    n1.syncs();
    assert_eq!(n1.take_sent().len(), 2, "it asks again");
    n1.receives(3, sure(forgets, &[8]));
    n1.receives(2, store_version(8, 8, None));
    n1.syncs();
    assert_eq!(n1.take_sent(), ["n2: stored Some(8)"]);
}

#[test]
fn stale_hint_is_discarded_if_no_other_replica_has_the_key() {
    let (mut n1, _) = after_tombstone_purge();
    let hint = || Message::Hint {
        ticket: 4,
        key: "x".into(),
        cell: vec![version(8, Value::Int(1))],
    };
    n1.receives(2, hint());
    let forgets = n1.sent_purge_count().expect("a Doubt was sent");
    n1.syncs();
    assert_eq!(n1.take_sent().len(), 2, "two queries and no acknowledgement");
    for (from, taken) in [(2, false), (3, true)] {
        let nothing = Message::Sure {
            epoch: 0,
            key: "x".into(),
            forgets,
            cell: Vec::new(),
        };
        n1.receives(from, nothing);
        n1.receives(2, hint());
        n1.syncs();
        let messages = n1.take_sent();
        assert_eq!(
            messages.contains(&"n2: taken".to_owned()),
            taken,
            "n{from}: {messages:?}"
        );
    }
    let ask = Message::Ask {
        ticket: 1,
        epoch: 0,
        key: "x".into(),
    };
    n1.receives(2, ask);
    n1.syncs();
    assert_eq!(n1.take_sent(), ["n2: holds [], forgot 9"]);
}

/// n1 lost its disk and was refilled through a view change. A duplicate of its request then causes another such view,
/// which must not clear n1, because it already serves reads.
#[test]
fn duplicate_renewal_does_not_clear_a_serving_node() {
    let settings = [("identity", "trust")];
    let ask = || Message::Ask {
        ticket: 1,
        epoch: 1,
        key: "x".into(),
    };
    let mut n1 = SingleNode::with(3, &settings, Vec::new());
    n1.receives(2, store_version(7, 7, None));
    let renewed = RingView {
        epoch: 1,
        before: Some(first_view(3).members),
        renewed: vec![NodeId(1)],
        ..first_view(3)
    };
    n1.receives(2, Message::View(renewed));
    n1.syncs();
    for restarted in [false, true] {
        if restarted {
            n1 = SingleNode::with(3, &settings, n1.records.clone());
        }
        n1.sent.clear();
        n1.receives(2, ask());
        n1.syncs();
        assert_eq!(
            n1.take_sent(),
            ["n2: holds [7], forgot 0"],
            "restarted: {restarted}"
        );
    }
}
