//! Shows the engine's events on standard error, and lets Ctrl-C end a running test.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use perjury_engine::{Event, Events, RunOptions};
use perjury_maelstrom::parse_settings;
use perjury_results::TestRecord;
use perjury_runner::{Notice, Phase};

use super::interrupt::{InterruptGuard, exit_with_empty_run};
use super::progress::ProgressDisplay;
use super::store::StoreArg;
use super::{CommandError, heartbeat};

const INTERRUPTED: &str = "interrupted: healing faults, stopping, and checking the history so far; press Ctrl-C again to quit at once";

const STARTING: &str = "waiting for the cluster to serve";
const CHECKING: &str = "checking and storing the run";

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

/// While the guard lives, Ctrl-C ends the test that has these options, in whichever phase, and leaves a verdict.
pub fn arm(options: &RunOptions) -> Result<InterruptGuard, CommandError> {
    let RunOptions { store, events, .. } = options.clone();
    InterruptGuard::new(move || match events.interrupt() {
        true => say!("{INTERRUPTED}"),
        false => exit_with_empty_run(&store),
    })
}

/// Prints events.
pub fn events(detail: Detail) -> Events {
    let state = Mutex::new(State::default());
    let mut events = Events::new(move |event| {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        match event {
            Event::Started(record, introduction) => {
                heartbeat::set_activity(STARTING);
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
            Event::Running(_) => {}
            Event::Notice(notice) => {
                if let Notice::Phase { phase, .. } = notice {
                    heartbeat::set_activity(match phase {
                        Phase::Start => STARTING,
                        Phase::Main => "running the test",
                        Phase::Heal => "healing faults",
                        Phase::Recover => "waiting for the cluster to recover",
                        Phase::Final => "waiting for the final reads",
                        Phase::Done => CHECKING,
                    });
                }
                state
                    .progress
                    .iter_mut()
                    .for_each(|progress| progress.on_notice(notice));
            }
            Event::Stopped => {
                heartbeat::set_activity(CHECKING);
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
