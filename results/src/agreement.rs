//! An agreement of generals as it is kept with a run: who told whom what, and what each made of it.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::Node;
use perjury_nemesis::generals::{MessageKind, Order, ReportedMessage};
use serde::{Deserialize, Serialize};

use crate::words;

/// `agreement.json`: how many agreements were tried, and one of them whole: the smallest that broke a promise, or one that
/// held against traitors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgreementRecord {
    /// The schema's number.
    pub schema: u32,
    /// How the generals speak.
    pub messages: MessageKind,
    /// How many traitors the protocol is set up to bear.
    pub bears: usize,
    /// The commander.
    pub commander: Node,
    /// The order that the commander is to give.
    pub order: Order,
    /// The traitors.
    pub traitors: BTreeSet<Node>,
    /// How the traitors lie; none if everything that they can say was tried.
    pub strategy: Option<String>,
    /// Everything that was said.
    pub told: Vec<ReportedMessage>,
    /// The decision of each loyal lieutenant; none for one who waits for ever.
    pub decisions: BTreeMap<Node, Option<Order>>,
    /// The extent of the whole campaign.
    pub tried: TriedRecord,
}

/// The extent of a campaign of agreements.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TriedRecord {
    /// Agreements.
    pub agreements: u64,
    /// Of these, those in which everything that the traitors can say was tried, one after the other.
    pub exhausted: u64,
    /// Those that broke a promise.
    pub failed: u64,
    /// Lies, silence in place of a message included.
    pub lies: u64,
    /// Strategy → agreements in which traitors followed it.
    pub strategies: BTreeMap<String, u64>,
}

impl TriedRecord {
    /// What was tried, in a sentence without its end.
    pub(crate) fn describe(&self) -> String {
        let exhausted = match self.exhausted {
            0 => String::new(),
            all => format!(
                ", {} of them by trying everything that traitors can say",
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
