//! The bundled nodes as processes, below the command line.

mod causality;
mod client;
mod environment;
mod lockstep;
pub mod orphans;
mod support;

tests! {
    ..causality::tests();
    ..client::tests();
    ..environment::tests();
    ..lockstep::tests();
    ..orphans::tests();
}
