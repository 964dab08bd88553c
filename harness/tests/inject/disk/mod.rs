//! Black-box tests of the supervisor's disk: random file operations are compared with a native folder, and crash states with
//! Linux's guarantees and with real file systems. README.md describes how to run them.

mod checks;
mod generator;
mod history;
pub mod node;
mod operations;
mod real;
pub mod recordings;
mod tree;

tests! {
    ..checks::tests();
    ..recordings::tests();
}
