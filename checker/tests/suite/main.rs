//! The checker's integration tests. They are one program, so that it is linked once.

mod bounds;
mod cap;
mod checking;
mod commitment;
mod containers;
mod elle;
mod etcd;
mod evidence;
mod generate;
mod holders;
mod levels;
mod long_histories;
mod messaging;
mod mutations;
mod named_models;
mod objects;
mod oracle;
mod quorum;
mod reading;
mod recorders;
mod released;
mod shared_histories;
mod size;
mod support;
mod transactions;
mod wording;
