//! The buffers of one direction of a connection.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use bytes::{Buf, BytesMut};

/// Reading pauses when a buffer has this size. A parser has to decide on this many bytes.
pub(crate) const BUFFER_LIMIT: usize = 256 * 1024;

/// How the sender ended a flow.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Closed,
    Reset,
}

#[derive(Default)]
pub(crate) struct Flow {
    /// Received, but not yet parsed.
    pub input: BytesMut,
    /// While this is set, consumed bytes wait here.
    pub held: Option<BytesMut>,
    /// Whether consumed bytes are dropped.
    pub is_discarding: bool,
    pub end: Option<End>,
    /// Why the receiver takes no more bytes.
    pub write_error: Option<ErrorKind>,
    /// Whether `end` has been passed on.
    pub is_finished: bool,
    output: BytesMut,
    /// Bytes that were consumed before they arrived.
    outstanding: u64,
}

impl Flow {
    /// Passes on, holds or discards the next `count` bytes. They need not have arrived.
    pub fn consume(&mut self, count: u64) {
        self.outstanding += count;
        let available = self.outstanding.min(self.input.len() as u64) as usize;
        if !self.is_discarding {
            let target = self.held.as_mut().unwrap_or(&mut self.output);
            target.extend_from_slice(&self.input[..available]);
        }
        self.input.advance(available);
        self.outstanding -= available as u64;
        if self.held.as_ref().is_some_and(|held| held.len() > BUFFER_LIMIT) {
            self.release();
        }
    }

    pub fn consume_input(&mut self) {
        self.release();
        self.consume(self.input.len() as u64);
    }

    /// Whether all consumed bytes have arrived.
    pub fn is_at_boundary(&self) -> bool {
        self.outstanding == 0
    }

    /// Keeps consumed bytes back until `release`, or until they exceed [`BUFFER_LIMIT`].
    pub fn hold(&mut self) {
        self.held.get_or_insert_default();
    }

    pub fn release(&mut self) {
        if let Some(held) = self.held.take() {
            self.output.unsplit(held);
        }
    }

    pub fn insert(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
    }

    pub fn wants_read(&self) -> bool {
        self.end.is_none() && self.output.len() < BUFFER_LIMIT
    }

    pub fn wants_write(&self) -> bool {
        !self.output.is_empty()
    }

    pub fn read(&mut self, mut sender: &TcpStream, buffer: &mut [u8]) {
        match sender.read(buffer) {
            Ok(0) => self.end = Some(End::Closed),
            Ok(count) => {
                self.input.extend_from_slice(&buffer[..count]);
                self.consume(0);
            }
            Err(error) if is_transient(error.kind()) => {}
            Err(_) => self.end = Some(End::Reset),
        }
    }

    pub fn write(&mut self, mut receiver: &TcpStream) {
        while self.wants_write() && self.write_error.is_none() {
            match receiver.write(&self.output) {
                Ok(count) => self.output.advance(count),
                Err(error) if is_transient(error.kind()) => return,
                Err(error) => self.write_error = Some(error.kind()),
            }
        }
        self.output.clear();
    }
}

fn is_transient(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::WouldBlock | ErrorKind::Interrupted)
}
