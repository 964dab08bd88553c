//! From a violation to its explanation. A method has decided the verdict; nothing here changes it.
//!
//! 1. `witness.rs` shrinks the evidence to the fewest operations that are still illegal.
//! 2. `diagnosis.rs` names the violation: a stale read, a lost write, a phantom. `appends.rs` does so for lists.
//! 3. `orders.rs` finds the longest legal orders of those operations, and why they end.
//! 4. `story.rs` puts it all into sentences.

mod appends;
pub(super) mod diagnosis;
mod orders;
pub(super) mod story;
pub(super) mod witness;
