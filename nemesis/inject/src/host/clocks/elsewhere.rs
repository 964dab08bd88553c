//! Where nobody has written yet what a process is to run instead of the kernel's code.

use std::io;

/// Clocks that cannot be bent.
#[derive(Debug)]
pub struct Clocks;

/// Why not.
///
/// # Errors
/// Always.
pub fn try_out() -> io::Result<()> {
    Err(io::Error::other(
        "the clocks of other programs can be bent on x86-64 only",
    ))
}

impl Clocks {
    pub fn new() -> io::Result<Self> {
        try_out().map(|()| Clocks)
    }

    pub fn set(&mut self, _: u32, _: i64) -> io::Result<usize> {
        Ok(0)
    }

    pub fn show(&mut self, _: i64) {}
}
