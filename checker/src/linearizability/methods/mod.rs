//! The methods that decide whether one key is linearizable, in the order in which to read them. Each file begins with its idea.
//!
//! | | file | the idea | applies to |
//! |---|---|---|---|
//! | 0 | `phantom.rs` | a value that nobody wrote cannot be read; only refutes | all registers |
//! | 1 | `lists.rs` | a read of a list shows the order of all appends, which only has to agree with real time | lists of unique elements |
//! | 2 | `zones.rs` | a write and its reads claim a stretch of time, and no two claims may conflict | registers with unique values |
//! | | `one_pass.rs`, `slots.rs` | the same in one pass over the history, for speed | integers, read and written |
//! | 3 | `search.rs` | try orders depth-first, and remember the configurations that failed | every model |
//! | 4 | `frontier.rs`, `configurations.rs` | keep all configurations that the events so far allow | every model |
//! | 5 | `race.rs` | the search finds an order sooner, the frontier a violation: run them in turns | every model |
//! | | `race/window.rs` | refute from the few events before the search got stuck | |
//!
//! Methods that belong to one model stand outside of this folder, behind `Model::decide`: `collections/` for queues and stacks,
//! `sets/` for sets, `versions.rs` for versioned registers. `tests/oracle.rs` holds the methods against a search over all orders.

mod configurations;
pub(super) mod frontier;
pub(super) mod lists;
pub(super) mod one_pass;
pub(super) mod phantom;
pub(super) mod race;
pub(super) mod search;
mod slots;
pub(super) mod zones;
