//! The security of proof of work: how probable it is that a payment is undone after so many confirmations.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! [`race`] lets honest miners and an attacker find blocks, with a network that delays blocks or is partitioned for a
//! while; [`formula`] says what is expected of a network that does neither. Time is counted in mean intervals between two
//! blocks.
//!
//! ```
//! use perjury_mining::{CONFIRMATIONS, Network, formula, race};
//! use rand::SeedableRng;
//!
//! let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(7);
//! let runs = 2_000;
//! let undone = (0..runs).filter(|_| race(&Network::PERFECT, 0.3, &mut rng)[0]).count();
//! let expected = formula::exact(0.3, 1) * f64::from(runs);
//! assert!((undone as f64 - expected).abs() < 110.0, "{undone} instead of {expected}");
//! assert_eq!(CONFIRMATIONS, 6);
//! ```

pub mod formula;
mod race;

pub use race::{CONFIRMATIONS, Network, punctual_race, race};
