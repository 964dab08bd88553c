//! The parts that every system needs besides its protocol. `CONTRIBUTING.md` explains how to add a system with them.
//!
//! | need | part |
//! |---|---|
//! | settings, with their parser and help | [`settings`] |
//! | rules that a mutant can replace | [`rules`] |
//! | coverage of rare code paths | [`marks`] |
//! | preventing votes after a disk was wiped | [`identity`] |
//! | messages from a node to itself | `Loopback` |
//! | invariants about durable state | `Unsynced` |
//! | one timer for many deadlines | [`Context::ensure_armed`](crate::Context::ensure_armed) |
//! | halting on a corrupt disk | [`Context::halt`](crate::Context::halt) |

pub mod identity;
mod loopback;
pub mod marks;
pub mod rules;
pub mod settings;
mod unsynced;

pub(crate) use loopback::Loopback;
pub(crate) use unsynced::Unsynced;
