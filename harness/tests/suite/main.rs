//! Tests of the command line and of bundled nodes as processes. They are one program, so that it is linked once.

mod action;
mod causality;
mod check;
mod cli;
mod client;
mod docs;
mod environment;
mod harness_error;
mod house;
mod init;
mod lockstep;
mod maelstrom;
mod matrix;
mod options;
mod orphans;
mod probe;
mod recorder;
mod shards;
#[path = "../../../checker/tests/suite/size.rs"]
mod size;
mod support;
mod traitors;
mod transactions;
