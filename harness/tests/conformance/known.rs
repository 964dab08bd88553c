//! Hunts with a known failure, which must hide itself and nothing else.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::conformance::case::{Bug, Case, Ending, Fault, Workload};
use crate::conformance::os;
use crate::conformance::request::Request;
use crate::conformance::truth::{self, Record, Witness};

/// The file's `fail_on_log`. It does not match a fatal panic, which therefore has to be found as a crash.
pub const BACKGROUND_PANIC: &str = "thread 'compactor' panicked";
const FATAL_PANIC: &str = "thread 'main' panicked";

const KNOWN_REPORT: &str = "at src/pager.rs:269:5:\npage is pinned";
const NEW_REPORT: &str = "at src/wal.rs:88:9:\nchecksum mismatch";

/// A key with at most this many versions reads as absent. However operations overlap, that is a stale read or legal, and it
/// precedes the key's other anomalies.
pub const STALE_VERSIONS: usize = 4;

/// The node works for this long between its failures, so that the first is no plausible cause of the second.
const TIME_BETWEEN_FAILURES: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Known {
    SurvivedPanic,
    Crash,
    StaleRead,
}

impl Known {
    const ALL: [Self; 3] = [Self::SurvivedPanic, Self::Crash, Self::StaleRead];

    /// Its entry under `[hunt] known`.
    pub fn entry(self) -> &'static str {
        match self {
            Self::SurvivedPanic | Self::Crash => "/pager.rs:269/",
            Self::StaleRead => "linearizability: stale read",
        }
    }

    /// Bugs that cause another kind of failure.
    fn other_bugs(self) -> &'static [Bug] {
        use Bug::*;
        match self {
            Self::SurvivedPanic | Self::Crash => {
                &[FatalPanic, FatalSignal, SurvivedPanic, StaleRead, PhantomValue]
            }
            Self::StaleRead => &[PhantomValue, FatalPanic, PhantomValue, SurvivedPanic, FatalSignal],
        }
    }
}

/// Replaces a case if its seed belongs to one of these hunts.
pub fn replace(case: &Case) -> Option<Case> {
    let round = case.seed as usize / 50;
    let (known, bug) = match case.seed as usize % 50 {
        34 => (Known::ALL[round % Known::ALL.len()], None),
        slot @ 35..=37 => {
            let known = Known::ALL[slot - 35];
            let bugs = known.other_bugs();
            (known, Some(bugs[round % bugs.len()]))
        }
        _ => return None,
    };
    Some(Case {
        workload: Workload::Register,
        bug,
        bug_period: 4,
        bug_onset_ms: 1_000,
        fault: Fault::None,
        ending: Ending::HuntWithKnown(known),
        ..case.clone()
    })
}

/// The panics and crashes of the case's target node: first the known one, then that of the bug.
pub struct Failures {
    known: Known,
    bug: Option<Bug>,
    folder: PathBuf,
    first_write: Option<Instant>,
}

impl Failures {
    /// Logs the start of a node in such a hunt, and returns its failures if it is the target.
    pub fn start(case: &Case, node: usize, folder: &Path) -> Option<Self> {
        let known = case.known()?;
        eprintln!("listening");
        (node == case.target).then(|| Failures {
            known,
            bug: case.bug,
            folder: folder.to_owned(),
            first_write: None,
        })
    }

    /// Each failure occurs once, even if the node is restarted.
    fn is_first(&self, name: &str) -> bool {
        File::create_new(self.folder.join(name)).is_ok()
    }

    pub fn on_request(&mut self, request: &Request) {
        if request.is_read() || request.is_probe() {
            return;
        }
        eprintln!("writing {}", request.key);
        if self.is_first("known-failure") {
            match self.known {
                Known::SurvivedPanic => eprintln!("{BACKGROUND_PANIC} {KNOWN_REPORT}"),
                Known::Crash => exit_with_panic(KNOWN_REPORT),
                Known::StaleRead => {}
            }
        }
        let Some(bug @ (Bug::SurvivedPanic | Bug::FatalPanic | Bug::FatalSignal)) = self.bug else {
            return;
        };
        let first_write = *self.first_write.get_or_insert_with(Instant::now);
        if first_write.elapsed() < TIME_BETWEEN_FAILURES || !self.is_first("new-failure") {
            return;
        }
        truth::record(&self.folder, &Record::Triggered);
        let witness = |witness| truth::record(&self.folder, &Record::Witness(witness));
        if bug == Bug::SurvivedPanic {
            eprintln!("{BACKGROUND_PANIC} {NEW_REPORT}");
            return witness(Witness::LogLine);
        }
        witness(Witness::All(vec![request.ended("info")]));
        match bug {
            // Like the OOM killer, this leaves neither a report nor a core file.
            Bug::FatalSignal => os::die(),
            _ => exit_with_panic(NEW_REPORT),
        }
    }
}

fn exit_with_panic(report: &str) -> ! {
    eprintln!("{FATAL_PANIC} {report}");
    std::process::exit(101)
}
