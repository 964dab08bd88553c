//! Gossip in synchronous rounds, as the literature counts them. With `--nocapture` the tests print what they measure.

mod members;
mod rounds;
mod spread;
