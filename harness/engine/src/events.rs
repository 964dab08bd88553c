//! Progress events of a test. The engine and the environments print nothing themselves.

use std::fmt;
use std::sync::Arc;

use perjury_results::TestRecord;
use perjury_runner::Notice;

use crate::event_loop::Interrupter;

/// Something that happened during a test.
#[derive(Clone, Copy)]
pub enum Event<'a> {
    /// The run has its folder, and the cluster is about to start. The record has no credentials. The line, if
    /// there is one, says what will be checked.
    Started(&'a TestRecord, Option<&'a str>),
    /// A line for the user. It may quote a node's output, so it has to be sanitized before it goes to a terminal.
    Note(&'a str),
    /// The cluster is up. Until [`Event::Stopped`], the handle ends the run early, and the history so far is checked.
    Running(&'a Interrupter),
    /// A phase, operation or fault.
    Notice(&'a Notice),
    /// The cluster has stopped, or did not start.
    Stopped,
}

/// A listener for the events of a test. The default one discards them.
#[derive(Clone)]
pub struct Events {
    listener: Arc<dyn Fn(Event<'_>) + Send + Sync>,
    /// Whether someone watches, so that it pays to check the history as it grows.
    pub is_watched: bool,
}

impl Events {
    /// Passes each event to `listener`.
    pub fn new(listener: impl Fn(Event<'_>) + Send + Sync + 'static) -> Self {
        Events {
            listener: Arc::new(listener),
            is_watched: false,
        }
    }

    /// Sends an event.
    pub fn send(&self, event: Event<'_>) {
        (self.listener)(event);
    }

    /// Sends a line for the user.
    pub fn note(&self, line: impl fmt::Display) {
        self.send(Event::Note(&line.to_string()));
    }
}

impl Default for Events {
    fn default() -> Self {
        Events::new(|_| {})
    }
}

impl fmt::Debug for Events {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Events")
    }
}
