//! The relay between mock callers and mock stores. `.ci/relay` checks it with real ones.

mod connections;
mod dialogues;
mod fixture;
mod properties;
