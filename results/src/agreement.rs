//! The stored record of a Byzantine generals test: the messages that were sent, and each general's decision.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::Node;
use perjury_nemesis::generals::{MessageKind, Order, ReportedMessage};
use serde::{Deserialize, Serialize};

use crate::words;

/// `agreement.json`: statistics of all agreements that ran, and one agreement in full. That one is the smallest that
/// violated a condition or, if none did, one that held despite traitors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgreementRecord {
    /// The schema version.
    pub schema: u32,
    /// Whether messages are oral or signed.
    pub messages: MessageKind,
    /// The number of traitors that the protocol is configured to tolerate.
    pub bears: usize,
    /// The commander.
    pub commander: Node,
    /// The commander's input.
    pub order: Order,
    /// The traitors.
    pub traitors: BTreeSet<Node>,
    /// The traitors' strategy; `None` if their messages were enumerated exhaustively.
    pub strategy: Option<String>,
    /// All messages of the agreement.
    pub told: Vec<ReportedMessage>,
    /// The decision of each loyal lieutenant; `None` if the lieutenant never decides.
    pub decisions: BTreeMap<Node, Option<Order>>,
    /// Statistics of all agreements in the test.
    pub tried: TriedRecord,
}

/// Statistics of the agreements that a test ran.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TriedRecord {
    /// The number of agreements.
    pub agreements: u64,
    /// How many of them came from an exhaustive enumeration of the traitors' messages.
    pub exhausted: u64,
    /// How many of them violated a condition.
    pub failed: u64,
    /// The number of false or omitted messages.
    pub lies: u64,
    /// The number of agreements by traitor strategy.
    pub strategies: BTreeMap<String, u64>,
}

impl TriedRecord {
    /// A summary such as `12 agreements with 30 lies`, without a full stop.
    pub(crate) fn describe(&self) -> String {
        let exhausted = match self.exhausted {
            0 => String::new(),
            all => format!(
                ", {} of them from an exhaustive search of the traitors' messages",
                words::count(all)
            ),
        };
        format!(
            "{} with {}{exhausted}",
            words::plural(self.agreements, "agreement"),
            words::plural(self.lies, "lie")
        )
    }
}
