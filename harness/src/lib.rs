//! Jepsen-style consistency tests from `cargo test`.
//!
//! A [`Test`] starts a cluster of your program, runs concurrent clients, injects faults and checks the recorded history. It
//! needs this crate as a dev-dependency and a system file that says how to start a node:
//!
//! ```toml
//! [node]
//! start = "{{ binary }} --listen {{ http.listen }} --peers {{ others.http }} --data {{ data }}"
//!
//! [client]
//! read  = "GET /kv/{{ key }}"
//! write = "PUT /kv/{{ key }} {{ value }}"
//! ```
//!
//! ```no_run
//! # fn main() -> perjury::Result<()> {
//! # let binary = "";
//! // In an integration test, `binary` is `env!("CARGO_BIN_EXE_mykv")`.
//! perjury::Test::from_file("tests/mykv.toml")?
//!     .set("binary", binary)
//!     .nemesis("partition,kill")
//!     .run()?
//!     .assert_valid();
//! # Ok(())
//! # }
//! ```
//!
//! - A [`Client`] sends the operations through your own client library instead of `[client]`.
//! - A [`Workload`] generates your own operations, and checks them against your own [model](checker::models::Model).
//! - A [`Recorder`] checks the operations of a harness that you already have, such as turmoil or madsim.
//!
//! Each returns a [`Report`], with an HTML page under `target/perjury/`. Tests may run in parallel, under `cargo test` or
//! `cargo nextest`. Every process that a test starts ends with it.
//!
//! # Environment variables
//!
//! - `PERJURY_SEED`: the seed of tests that set none. A failed test prints the command with its seed.
//! - `PERJURY_HUNT_RUN`: the run that a hunt begins with. A failed hunt prints the command that sets it.
//! - `PERJURY_IMAGE`: the run on whose crash image a test or hunt restarts the system. Such a failure prints the command.
//! - `PERJURY_KEEP_DATA`: the megabytes of the nodes' data that a failed run keeps, like `--keep-data`.
//! - `PERJURY_STORE`: the folder that runs are kept in.
//!
//! # Features
//!
//! `cli` (default) is the `perjury` program with its bundled protocols and simulator. This API does not need it:
//! `default-features = false` shortens the build.

#![warn(clippy::print_stderr)]

mod api;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;
mod subprocess;

pub use api::client::{Client, ClientError, Node};
pub use api::error::{Error, ErrorKind, Result};
pub use api::operation::{Operation, Response, Step};
pub use api::recorder::{Invocation, Recorder};
pub use api::regression::RegressionReport;
pub use api::report::Report;
pub use api::search::HuntReport;
pub use api::test::Test;
pub use api::workload::Workload;
/// The checkers: histories, models and findings.
pub use perjury_checker as checker;
#[doc(no_inline)]
pub use perjury_checker::{Value, Verdict};
