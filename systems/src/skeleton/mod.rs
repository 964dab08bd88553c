//! The parts that every system needs besides its protocol. `CONTRIBUTING.md` explains how to add a system with them.
//!
//! | need | part |
//! |---|---|
//! | settings, with their parser and help | [`settings`] |
//! | rules that a mutant can replace | [`rules`] |
//! | coverage of rare code paths | [`marks`](crate::marks) |
//! | preventing votes after a disk was wiped | [`identity`] |
//! | messages from a node to itself | `Loopback` |
//! | invariants about durable state | `Unsynced` |
//! | one timer for many deadlines | [`Context::ensure_armed`](crate::Context::ensure_armed) |
//! | halting on a corrupt disk | [`Context::halt`](crate::Context::halt) |

#[cfg(feature = "bundled")]
pub mod identity;
#[cfg(feature = "bundled")]
mod loopback;
pub mod rules;
pub mod settings;
#[cfg(feature = "bundled")]
mod unsynced;

#[cfg(feature = "bundled")]
pub(crate) use {loopback::Loopback, unsynced::Unsynced};
