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
//! 1. If transactions can be put in a row that respects all dependencies and real time, the history is strictly
//!    serializable. That takes one pass, and the row is replayed by a function that knows nothing of graphs.
//! 2. Otherwise the transactions that could not be placed are on cycles or behind them. What kinds of cycles there are is
//!    decided by further passes, and for each kind a short one is looked for.
//! 3. A level that no cycle refutes is said to hold only if an order of transactions, or of snapshots and commits, shows it.
//!
//! A committed append that has disappeared from its list is a *lost write*, and refutes every level
//! ([`Phenomenon::is_lost_write`]).
//!
//! Nothing here enumerates paths, so nothing runs out of time. What is not certain is left `unknown`.

mod analysis;
mod bank;
mod cycles;
mod evidence;
mod finding;
mod graph;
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
mod versions;

pub use analysis::{Analysis, Phenomenon, analyse, analyse_with};
pub use bank::Bank;
pub use evidence::{Evidence, Leg, Member};
pub use graph::Order;
pub use levels::{Anomaly, Isolation, Level, UnknownLevel};
pub use model::{TransactionModel, UnknownTransactionModel};
pub use online::Online;
pub(crate) use record::step_names;
pub use record::{Object, Transactions};
pub use registers::Facts;

pub use crate::formats::transactions::{ReadTransactions, Recognised, read, recognise};
