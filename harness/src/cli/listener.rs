//! Shows the engine's events on standard error, and lets Ctrl-C end a running test.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use perjury_engine::{Event, Events, RunOptions};
use perjury_maelstrom::parse_settings;
use perjury_results::TestRecord;

use super::interrupt::InterruptGuard;
use super::progress::ProgressDisplay;
use super::store::StoreArg;

const INTERRUPTED: &str = "interrupted: healing faults, stopping, and checking the history so far; press Ctrl-C again to quit at once";

/// How much of a run's progress is shown. Its seed and all notes always are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Faults, leaders and statistics, and a line that says what is checked.
    Progress,
    /// Only the line that says what is checked.
    Json,
    /// Neither.
    Quiet,
}

impl Detail {
    /// For a command that runs one test.
    pub fn of_test(json: bool) -> Self {
        if json { Detail::Json } else { Detail::Progress }
    }
}

#[derive(Default)]
struct State {
    progress: Option<ProgressDisplay>,
    armed: Option<InterruptGuard>,
    introduced: bool,
}

/// The engine's options for a command.
pub fn run_options(store: &StoreArg, check_limit: Duration, detail: Detail) -> RunOptions {
    RunOptions {
        store: store.dir.clone(),
        check_limit,
        writes_reports: true,
        events: events(detail),
    }
}

/// Prints events.
pub fn events(detail: Detail) -> Events {
    let state = Mutex::new(State::default());
    let mut events = Events::new(move |event| {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        match event {
            Event::Started(record, introduction) => {
                let is_first = !std::mem::replace(&mut state.introduced, true);
                if let Some(line) = introduction.filter(|_| is_first && detail != Detail::Quiet) {
                    say!("{line}");
                }
                say!("run {}, seed {}", record.id, record.seed);
                let quiet = detail != Detail::Progress || prints_logs(record);
                state.progress = Some(ProgressDisplay::new(record, quiet));
            }
            Event::Note(line) => match &state.progress {
                Some(progress) => progress.print(line),
                None => say!("{line}"),
            },
            Event::Running(interrupter) => {
                let interrupter = interrupter.clone();
                let guard = InterruptGuard::new(move || {
                    say!("{INTERRUPTED}");
                    interrupter.interrupt();
                });
                state.armed = guard.inspect_err(|error| say!("warning: {error}")).ok();
            }
            Event::Notice(notice) => state
                .progress
                .iter_mut()
                .for_each(|progress| progress.on_notice(notice)),
            Event::Stopped => {
                state.armed = None;
                state.progress.take().iter().for_each(ProgressDisplay::finish);
            }
        }
    });
    events.is_watched = detail == Detail::Progress;
    events
}

/// A progress bar would draw over the logs that Maelstrom's options print.
fn prints_logs(record: &TestRecord) -> bool {
    record.maelstrom
        && parse_settings(&record.workload, &record.settings)
            .is_ok_and(|(_, settings)| settings.logs != <_>::default())
}
