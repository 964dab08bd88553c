//! Tests of the networks for external programs: small peer processes communicate while faults affect their links.

mod holds;
mod host_faults;
pub mod peer;
pub mod scenes;
mod syncs;

tests! {
    ..scenes::tests();
    ..holds::tests();
    ..host_faults::tests();
    ..syncs::tests();
}
