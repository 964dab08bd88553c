//! Stands in for the tracer on architectures that it does not support.

use std::io;
use std::sync::Arc;

use super::failpoints::Failpoints;

#[derive(Debug)]
pub(super) struct Tracer;

pub(super) fn try_out() -> io::Result<()> {
    Err(io::Error::other("holding a thread at a function requires x86-64"))
}

impl Tracer {
    pub fn attach(_: Arc<Failpoints>) -> io::Result<Self> {
        try_out().map(|()| Tracer)
    }

    pub fn survey(&self) {}

    pub fn arm(&self, _: &[String]) {}

    pub fn release(&mut self, _: u64) {}

    pub fn tick(&mut self) {}

    pub fn on_status(&mut self, _: i32, _: i32) -> io::Result<()> {
        Ok(())
    }
}
