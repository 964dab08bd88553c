//! The security of proof of work: the probability that a payment is reversed after a given number of confirmations.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! [`race`] simulates honest miners and an attacker on a network that can delay blocks or be partitioned for a while.
//! [`formula`] gives the expected result for a network that does neither. The unit of time is the mean block interval.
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
