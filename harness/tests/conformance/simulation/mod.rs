//! Runs `perjury test` in virtual time, on a cluster in memory. A seed repeats a run exactly.
//!
//! Planning, the cluster, the drivers, the templates, the runner, the checks and the stored run are the code that ships. Only
//! processes, sockets and the protocols' wire formats are replaced.

mod connection;
mod machine;
pub mod network;
mod options;
mod scheduler;
mod trial;
pub mod world;

use std::error::Error;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};

use perjury_engine::{Event, Events, RunOptions, StoredRun, checks};
use perjury_external::ExternalSystem;
use perjury_nemesis::Node;
use perjury_results::{RunFolder, console, read_history};
use perjury_runner::{Notice, Phase};
use perjury_runtime::thread;
use perjury_verdict::{Observations, Summary, decide};

use crate::conformance::folder::{OUTPUT, RUNS};
use crate::conformance::os::Stdio;
pub use machine::PROGRAM;
use world::{Programs, World, world};

/// In real time, so a busy machine must not reach it.
pub const CHECK_LIMIT: Duration = Duration::from_secs(600);

/// A file in the test's folder that exists once the cluster is being waited for to recover.
pub const RECOVERING: &str = "recovering";

/// Decides on a run's history with these observations.
pub type Decide = Box<dyn Fn(&Observations) -> Summary>;

pub struct Simulation<'a> {
    /// It has the system file, and gets the output and the stored run.
    pub folder: &'a Path,
    pub programs: Programs,
    /// Ctrl-C, this long after the main phase began.
    pub interrupt_after: Option<Duration>,
    /// The control node measures that its work takes this many times its processor time.
    pub slowdown: u32,
    /// The arguments of a program that is already running when the test begins.
    pub service: Option<Vec<String>>,
    /// A run gets a report if its seed is a multiple of this.
    pub report_period: u64,
}

impl<'a> Simulation<'a> {
    pub fn new(folder: &'a Path, programs: Programs) -> Self {
        Simulation {
            folder,
            programs,
            interrupt_after: None,
            slowdown: 1,
            service: None,
            report_period: 1,
        }
    }

    /// Runs a command line that begins with `test`. Notes and the summary go to [`OUTPUT`].
    pub fn run(&self, line: &str) -> io::Result<Result<StoredRun, perjury_engine::Error>> {
        let (spec, notes) = (options::parse(line, self.folder), Arc::default());
        fs::write(self.folder.join(PROGRAM), "")?;
        let options = RunOptions {
            store: self.folder.join(RUNS),
            check_limit: CHECK_LIMIT,
            writes_reports: spec.seed.is_multiple_of(self.report_period),
            events: self.events(Arc::clone(&notes)),
        };
        perjury_external::simulation::install(&machine::SimulatedMachine);
        let result = World::run(
            self.folder,
            spec.seed,
            self.slowdown,
            self.programs.clone(),
            || {
                if let Some(arguments) = self.service.clone() {
                    let stdio = Stdio {
                        input: Box::new(std::iter::empty()),
                        write: Arc::new(drop),
                    };
                    world().start(Node(1), arguments, (stdio, None), Box::new(drop));
                    // It has to listen first.
                    thread::sleep(Duration::from_millis(1));
                }
                perjury_engine::run(&mut ExternalSystem::default(), &spec, &options)
            },
        );
        let summary = match &result {
            Ok(run) => console::render_summary_with(&run.evidence, Some(&run.folder), Default::default()),
            Err(error) => format!("error: {error}\n"),
        };
        fs::write(
            self.folder.join(OUTPUT),
            notes.lock().expect("no panic").clone() + &summary,
        )?;
        Ok(result)
    }

    fn events(&self, notes: Arc<Mutex<String>>) -> Events {
        let (recovering, delay) = (self.folder.join(RECOVERING), self.interrupt_after);
        let interrupter = Mutex::new(None);
        Events::new(move |event| match event {
            Event::Note(note) => *notes.lock().expect("no panic") += &format!("{note}\n"),
            Event::Running(handle) => *interrupter.lock().expect("no panic") = Some(handle.clone()),
            Event::Notice(Notice::Phase {
                phase: Phase::Main, ..
            }) => {
                if let Some((delay, handle)) = delay.zip(interrupter.lock().expect("no panic").take()) {
                    thread::spawn(move || {
                        thread::sleep(delay);
                        handle.interrupt();
                    });
                }
            }
            Event::Notice(Notice::Phase {
                phase: Phase::Recover,
                ..
            }) => {
                fs::write(&recovering, "").expect("the folder is writable");
            }
            _ => {}
        })
    }
}

/// Checks a stored run again, as `perjury check` does. Returns its observations, and the verdict for any observations.
pub fn check_stored(folder: &RunFolder) -> Result<(Observations, Decide), Box<dyn Error>> {
    let observations = folder.observations()?.ok_or("no observations")?;
    let checked = checks::check_run(
        &ExternalSystem::default(),
        &folder.read_test()?,
        &read_history(&folder.history())?.history,
        &observations.responses,
        &checks::options_within(CHECK_LIMIT),
    )?;
    Ok((observations, Box::new(move |run| decide(run, checked.clone()))))
}

/// The exit code that follows from a run's stored observations and history.
pub fn recheck(run: &StoredRun) -> Option<i32> {
    let (observations, decide) = check_stored(&run.folder).ok()?;
    Some(decide(&observations).exit_code.into())
}
