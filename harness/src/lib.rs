//! The control node: it runs a test's cluster as real processes, breaks it, and asks it questions.
//!
//! This crate is internal to Perjury: its Rust interface may change with any release.
//!
//! [`bundled`] runs the systems that come with the program, [`foreign`] those that others wrote, on a network of [`net`];
//! [`host`] starts processes and sees to it that they end.
//! [`subprocess`] is to be called first thing in `main`, since nodes and the guard are this same program.

#![warn(clippy::print_stderr)]

/// Writes a message to standard error, without the control characters of any text that it quotes. A failed write is ignored.
macro_rules! say {
    ($($text:tt)*) => {{
        let text = perjury_checker::words::sanitize_lines(&format!($($text)*)) + "\n";
        let _ = std::io::Write::write_all(&mut std::io::stderr().lock(), text.as_bytes());
    }};
}

pub mod cli;
pub mod subprocess;
