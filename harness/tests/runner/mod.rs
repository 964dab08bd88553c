//! The runner against a toy cluster in virtual time.

mod answers;
mod comparison;
mod convergence;
mod durable;
mod external;
mod followers;
mod fresh_keys;
mod hostile;
mod prefix;
mod recovery;
mod resume;
mod scenario;
mod store;
mod toy;
mod traffic;
mod unreliable;
mod whole;

tests! {
    ..comparison::tests();
    ..convergence::tests();
    ..external::tests();
    ..followers::tests();
    ..fresh_keys::tests();
    ..hostile::tests();
    ..prefix::tests();
    ..recovery::tests();
    ..resume::tests();
    ..traffic::tests();
    ..whole::tests();
}
