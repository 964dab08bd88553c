//! Stores a restart that failed with its image, and repeats it.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use perjury_disk::{Crash, CrashState};
use perjury_results::crash_states::{CRASHES_FILE, CrashRecord, Crashes};
use perjury_results::{NODE_DATA, RunFolder, RunStore, SCHEMA, TestRecord, VerdictRecord};
use perjury_runner::Checkpoint;
use serde::{Deserialize, Serialize};

use super::attempt::{Attempt, LOGS, Recorded, Restarter};
use super::confirm::Failing;
use super::explain;
use crate::cargo_test;
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::events::Event;
use crate::executed::{ExecutedTest, data_limit_mb};
use crate::header::Header;
use crate::repeat::{option, program_invocation};
use crate::restart::{ImageSource, Restart};
use crate::spec::{Rerun, TestSpec};
use crate::stored::{self, RunOptions, StoredRun};

/// Both are in [`NODE_DATA`], which `export` and `serve` leave out.
const IMAGE: &str = "image";
const RESTART: &str = "restart.json";

/// What a restart needs besides its image.
#[derive(Serialize, Deserialize)]
struct RestartRecord {
    schema: u32,
    kind: Crash,
    seed: u64,
    cluster: serde_json::Value,
    checkpoint: Checkpoint,
}

/// A restart that failed, whether or not that is confirmed. Its image is in the scratch folder of its attempt.
pub(crate) struct Finding {
    attempt: Attempt,
    crashes: Vec<CrashRecord>,
    repeats: (u32, u32),
}

impl Finding {
    pub(super) fn new(
        restarter: &Restarter<'_>,
        run: Recorded<'_>,
        failing: Failing,
        first_crash: Option<&CrashRecord>,
    ) -> Self {
        let Failing {
            state,
            attempt,
            repeats,
            ..
        } = failing;
        let folder = attempt.scratch.path().join(NODE_DATA);
        if let Err(error) = save_image(restarter.record, run, &state, &folder) {
            restarter
                .options
                .events
                .note(format_args!("warning: the image was not kept: {error}"));
            let _ = fs::remove_dir_all(folder);
        }
        let crash = explain::crash(&run.recording.disks, &state, run.recording.time_zero);
        let crashes = first_crash.cloned().into_iter().chain([crash]).collect();
        Finding {
            attempt,
            crashes,
            repeats,
        }
    }

    pub(super) fn kinds(&self) -> BTreeSet<String> {
        self.attempt.kinds()
    }

    pub(super) fn run(&mut self) -> (&mut ExecutedTest, &VerdictRecord) {
        (&mut self.attempt.ran, &self.attempt.decision.verdict)
    }
}

fn save_image(record: &TestRecord, run: Recorded<'_>, state: &CrashState, folder: &Path) -> io::Result<()> {
    let (recording, image) = (run.recording, folder.join(IMAGE));
    DirBuilder::new().mode(0o700).recursive(true).create(&image)?;
    recording.images.write(&recording.disks, state, &image)?;
    let megabytes = size_of(&image)?.div_ceil(1 << 20).max(1);
    if megabytes > data_limit_mb(record, recording.has_credentials).into() {
        return Err(io::Error::other(format!(
            "it needs --keep-data {megabytes} or PERJURY_KEEP_DATA={megabytes}"
        )));
    }
    let restart = RestartRecord {
        schema: SCHEMA,
        kind: state.kind,
        seed: state.seed,
        cluster: recording.cluster.clone(),
        checkpoint: run.checkpoint(state),
    };
    fs::write(folder.join(RESTART), serde_json::to_vec(&restart)?)
}

/// The bytes that a file or folder occupies.
fn size_of(path: &Path) -> io::Result<u64> {
    match fs::symlink_metadata(path)? {
        file if file.is_dir() => fs::read_dir(path)?.map(|entry| size_of(&entry?.path())).sum(),
        file => Ok(file.blocks() * 512),
    }
}

/// Stores a finding under the id of its recording. `record` has no credentials.
pub(crate) fn store_finding(
    environment: &dyn Environment,
    mut record: TestRecord,
    finding: Finding,
    options: &RunOptions,
) -> Result<StoredRun> {
    let Finding {
        mut attempt,
        crashes,
        repeats,
    } = finding;
    let crashes = Crashes {
        schema: SCHEMA,
        crashes,
        found_by: record.command.clone(),
        repeats,
    };
    attempt.ran.files.push((
        CRASHES_FILE,
        serde_json::to_vec_pretty(&crashes).map_err(Error::harness)?,
    ));
    if attempt.scratch.path().join(NODE_DATA).exists() && attempt.ran.finished.can_resume_elsewhere() {
        record.command = replay_command(&record, &options.store);
    }
    store_attempt(environment, record, attempt, options)
}

fn replay_command(record: &TestRecord, store: &Path) -> String {
    let id = &record.id;
    if let Some(Rerun::Program(line)) = TestSpec::of_record(record).map(|spec| spec.rerun) {
        return format!("{}={id} {line}", cargo_test::IMAGE_VARIABLE);
    }
    let store = option("store", Some(RunStore::at(store).permanent_root().display()));
    format!("{} {id}{store}", program_invocation("replay"))
}

fn store_attempt(
    environment: &dyn Environment,
    mut record: TestRecord,
    attempt: Attempt,
    options: &RunOptions,
) -> Result<StoredRun> {
    let Attempt {
        ran,
        decision,
        notices,
        time_zero,
        scratch,
    } = attempt;
    let decision = decision.update(&record, &ran.finished);
    let mut begin = || -> Result<_> {
        let mut writer = RunStore::at(&options.store).create(&record)?;
        writer.set_header(Header::json_of(environment, &record));
        (record.started_at, record.overload) = (time_zero, ran.finished.overload());
        writer.write_test(&record)?;
        notices
            .iter()
            .try_for_each(|notice| writer.write_notice(notice))?;
        writer.write_observations(&ran.finished)?;
        for name in [LOGS, NODE_DATA] {
            if scratch.path().join(name).exists() {
                fs::rename(scratch.path().join(name), writer.folder().path().join(name))?;
            }
        }
        Ok(writer)
    };
    stored::store(begin(), ran, decision, options)
}

/// The image of a stored run.
pub struct SavedImage {
    folder: PathBuf,
    restart: RestartRecord,
    crashes: Vec<u8>,
}

impl SavedImage {
    /// Reads it. `None` if the run is not a restart on a crash state.
    ///
    /// # Errors
    /// If the image is missing or cannot be read.
    pub fn of(run: &RunFolder) -> Result<Option<Self>> {
        let crashes = match fs::read(run.path().join(CRASHES_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            result => result?,
        };
        let folder = run.path().join(NODE_DATA);
        let read = || -> io::Result<_> {
            let restart: RestartRecord = serde_json::from_slice(&fs::read(folder.join(RESTART))?)?;
            if restart.schema > SCHEMA {
                return Err(io::Error::other("a newer version of Perjury wrote it"));
            }
            fs::read_dir(folder.join(IMAGE))?;
            Ok((folder.canonicalize()?, restart))
        };
        let (folder, restart) = read().map_err(|error| {
            let search = serde_json::from_slice::<Crashes>(&crashes).map(|crashes| crashes.found_by);
            let hint =
                search.map(|line| format!("\nhint: archives have no images, and a replay uses that of the original run; to search again, run: {line}"));
            Error::Usage(format!(
                "cannot read the image in {}: {error}{}",
                folder.display(),
                hint.unwrap_or_default()
            ))
        })?;
        Ok(Some(SavedImage {
            folder,
            restart,
            crashes,
        }))
    }
}

/// Restarts the system of `record` on a saved image, and stores that as a new run.
///
/// # Errors
/// As for [`run`](crate::run).
pub fn replay_image(
    environment: &mut dyn Environment,
    record: &TestRecord,
    image: SavedImage,
    options: &RunOptions,
) -> Result<StoredRun> {
    let SavedImage {
        folder,
        restart,
        crashes,
    } = image;
    let mut shown = environment.redact(record);
    shown.command = replay_command(&shown, &options.store);
    options
        .events
        .send(Event::Started(&shown, environment.introduce(&shown).as_deref()));
    options.events.note(format_args!(
        "restarting on a copy of {}\nhint: this tests only the recovery; a fix of the write path, or of a program that `init` builds, needs a new search",
        folder.join(IMAGE).display()
    ));
    let mut attempt = Restarter::new(environment, record, options).run(&Restart {
        image: ImageSource::Saved {
            folder: &folder.join(IMAGE),
            cluster: &restart.cluster,
        },
        checkpoint: &restart.checkpoint,
        description: explain::describe_kind(restart.kind),
        is_power_failure: restart.kind != Crash::Kill,
        seed: restart.seed,
        records: false,
    })?;
    // The installed version may have changed since.
    if let Some(file) = &mut shown.system_file {
        file.version = attempt.ran.system_version.take();
    }
    attempt.ran.files.push((CRASHES_FILE, crashes));
    std::os::unix::fs::symlink(folder, attempt.scratch.path().join(NODE_DATA))?;
    store_attempt(environment, shown, attempt, options)
}
