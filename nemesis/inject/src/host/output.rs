//! Reads the output of other programs, which may never end, in bounded memory.

use std::io::{self, BufRead, Read};

/// The size of a command's largest output, and of a Maelstrom node's largest message.
pub const MAX_BYTES: usize = 64 << 20;

/// The lines of a stream, without their line breaks. They end after the first error.
///
/// A line of more than `limit` bytes gives [`io::ErrorKind::FileTooLarge`], without waiting for its end.
pub fn lines(input: impl BufRead, limit: usize) -> impl Iterator<Item = io::Result<Vec<u8>>> {
    let mut input = Some(input);
    std::iter::from_fn(move || {
        let line = read_line(input.as_mut()?, limit).transpose()?;
        input.take_if(|_| line.is_err());
        Some(line)
    })
}

/// One of those lines, or `None` at the end. A line that is too long has had `limit + 1` bytes consumed.
///
/// # Errors
/// If it is too long, or cannot be read.
pub fn read_line(input: &mut impl BufRead, limit: usize) -> io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    if input
        .take((limit as u64).saturating_add(1))
        .read_until(b'\n', &mut line)?
        == 0
    {
        return Ok(None);
    }
    line.pop_if(|last| *last == b'\n');
    if line.len() > limit {
        let problem = format!("a line is longer than the limit of {} MiB", limit >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, problem));
    }
    Ok(Some(line))
}
