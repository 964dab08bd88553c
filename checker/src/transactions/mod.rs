//! Transactions: which isolation a history has, exactly, and what proves it.
//!
//! ```
//! use perjury_checker::transactions::{Level, analyse, read};
//! use perjury_checker::Verdict;
//!
//! // Two doctors are on call. Each sees the other, and signs off.
//! let file = br#"
//! {"process": 0, "type": "invoke", "f": "txn", "value": [["r", "a", null], ["append", "b", 1]]}
//! {"process": 1, "type": "invoke", "f": "txn", "value": [["r", "b", null], ["append", "a", 1]]}
//! {"process": 0, "type": "ok", "f": "txn", "value": [["r", "a", []], ["append", "b", 1]]}
//! {"process": 1, "type": "ok", "f": "txn", "value": [["r", "b", []], ["append", "a", 1]]}
//! "#;
//! let history = read(&file[..])?;
//! let analysis = analyse(&history.transactions);
//! assert_eq!(analysis.verdict("serializable".parse::<Level>()?), Verdict::Invalid);
//! assert_eq!(analysis.verdict("snapshot-isolation".parse::<Level>()?), Verdict::Valid);
//! println!("{}", analysis.finding(Level::STRICT_SERIALIZABLE).witnesses[0].story.join("\n"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # How it is decided
//!
//! A transaction *depends* on another if it read or overwrote what that one wrote, or if the other overwrote what it had read
//! (wr, ww and rw; Adya, Liskov and O'Neil, 2000). A list that is read as a whole shows the order in which it was written, so
//! these dependencies are known, and isolation levels are properties of the graph that they make.
//!
//! 1. If lists can be put in an order that respects all dependencies and real time, the history is strictly serializable. That
//!    takes one pass.
//! 2. Otherwise further passes find the anomalies of single reads and the kinds of cycles, and a short cycle of each kind.
//! 3. A level that none of these refutes is decided by a search for a commit order, which also settles the order of a register's
//!    versions. Serial orders and snapshot schedules are then replayed by a function that knows nothing of graphs.
//!
//! The search is exact, and exponential in the worst case. If its [`Budget`](crate::budget::Budget) runs out, the verdict is
//! `unknown`.
//!
//! A committed append that has disappeared from its list is a *lost write* ([`Phenomenon::is_lost_write`]). It refutes every level
//! if the history names nodes or records a fault.

mod analysis;
mod bank;
mod cycles;
mod decisions;
mod evidence;
mod exact;
mod finding;
mod graph;
mod isolation;
mod levels;
pub mod long_fork;
mod losses;
mod model;
mod online;
mod read_anomalies;
mod reads;
mod record;
mod registers;
mod serial;
mod unconfirmed;
mod versions;

pub use analysis::{Analysis, Phenomenon, analyse, analyse_with, analyse_within};
pub use bank::Bank;
pub use evidence::{Evidence, Leg, Member};
pub use graph::Order;
pub use isolation::IsolationLevel;
pub use levels::{Anomaly, Isolation, Level, UnknownLevel};
pub use model::{TransactionModel, UnknownTransactionModel};
pub use online::Online;
pub(crate) use record::step_names;
pub use record::{Object, Transactions};
pub use registers::Facts;
pub(crate) use unconfirmed::possible_writes;

pub use crate::formats::transactions::{ReadTransactions, Recognised, read, read_with, recognise};
