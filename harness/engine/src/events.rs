//! Progress events of a test. The engine and the environments print nothing themselves.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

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
    /// The cluster is starting or up. Until the next handle or [`Event::Stopped`], this one ends the run early, and the history so far is checked.
    Running(&'a Interrupter),
    /// A phase, operation or fault.
    Notice(&'a Notice),
    /// The cluster has stopped, or did not start.
    Stopped,
}

/// Where an interrupt goes.
#[derive(Default)]
struct Interruption {
    has_started: bool,
    current: Option<Interrupter>,
    since: Option<Instant>,
}

/// A listener for the events of a test, through which the test can be interrupted. The default one discards them.
#[derive(Clone)]
pub struct Events {
    listener: Arc<dyn Fn(Event<'_>) + Send + Sync>,
    interruption: Arc<Mutex<Interruption>>,
    /// Whether someone watches, so that it pays to check the history as it grows.
    pub is_watched: bool,
}

impl Events {
    /// Passes each event to `listener`.
    pub fn new(listener: impl Fn(Event<'_>) + Send + Sync + 'static) -> Self {
        Events {
            listener: Arc::new(listener),
            interruption: Arc::default(),
            is_watched: false,
        }
    }

    /// Sends an event.
    pub fn send(&self, event: Event<'_>) {
        match event {
            Event::Started(..) => self.interruption().has_started = true,
            Event::Running(interrupter) => {
                let mut interruption = self.interruption();
                interruption.current = Some(interrupter.clone());
                if interruption.since.is_some() {
                    interrupter.interrupt();
                }
            }
            Event::Stopped => self.interruption().current = None,
            Event::Note(_) | Event::Notice(_) => {}
        }
        (self.listener)(event);
    }

    /// Interrupts the current phase of the test, and every later one. Returns whether a run has its folder yet.
    pub fn interrupt(&self) -> bool {
        let mut interruption = self.interruption();
        interruption.since.get_or_insert_with(Instant::now);
        interruption.current.iter().for_each(Interrupter::interrupt);
        interruption.has_started
    }

    /// When [`Self::interrupt`] was first called.
    pub fn interrupted_at(&self) -> Option<Instant> {
        self.interruption().since
    }

    fn interruption(&self) -> MutexGuard<'_, Interruption> {
        self.interruption.lock().unwrap_or_else(PoisonError::into_inner)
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
