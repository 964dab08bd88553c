//! The parts that every system needs besides its protocol. `docs/extending.md` says in which order to use them.
//!
//! | need | part |
//! |---|---|
//! | options, their parser and their help | [`settings`] |
//! | decisions that a planted bug can replace | [`rules`] |
//! | rare places that a campaign should reach | [`marks`] |
//! | no vote with a disk that was emptied | [`identity`] |
//! | messages to oneself | `Loopback` |
//! | invariants about what is durable | `Unsynced` |
//! | one timer for many deadlines | [`Context::ensure_armed`](crate::Context::ensure_armed) |
//! | refusing to run from a damaged disk | [`Context::halt`](crate::Context::halt) |

pub mod identity;
mod loopback;
pub mod marks;
pub mod rules;
pub mod settings;
mod unsynced;

pub(crate) use loopback::Loopback;
pub(crate) use unsynced::Unsynced;
