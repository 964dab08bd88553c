//! A scenario's temporary folder, and the processes that it starts there.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use libtest_mimic::Failed;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use regex::Regex;
use tempfile::TempDir;

/// Every descendant inherits this variable, which sets it apart from the processes of other tests.
const MARKER: &str = "SCENARIO_FOLDER";

pub struct Sandbox {
    folder: TempDir,
    search_path: OsString,
}

impl Sandbox {
    /// Creates a folder that has the files of some examples, and `perjury` in a `bin` that leads the `PATH`.
    pub fn new() -> Result<Self, Failed> {
        let folder = tempfile::tempdir()?;
        let bin = folder.path().join("bin");
        fs::create_dir(&bin)?;
        let perjury = std::env::var_os("SCENARIO_PERJURY").unwrap_or(env!("CARGO_BIN_EXE_perjury").into());
        symlink(fs::canonicalize(perjury)?, bin.join("perjury"))?;
        if let Some(python) = crate::needs::python() {
            symlink(python, bin.join("python3"))?;
        }
        let examples = ["broker", "failpoints", "models", "objects", "sqlite", "store"]
            .map(|name| fs::read_dir(example(name)).expect("an example"));
        for entry in examples.into_iter().flatten() {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                fs::copy(entry.path(), folder.path().join(entry.file_name()))?;
            }
        }
        let inherited = std::env::var_os("PATH").unwrap_or_default();
        let search_path = std::env::join_paths([bin].into_iter().chain(std::env::split_paths(&inherited)))?;
        Ok(Sandbox { folder, search_path })
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Replaces the first match of a regular expression in a file.
    pub fn edit(&self, name: &str, pattern: &str, replacement: &str) -> Result<(), Failed> {
        let text = fs::read_to_string(self.path(name))?;
        let edited = Regex::new(pattern)?.replace(&text, replacement);
        assert_ne!(edited, text, "{name} does not match {pattern}");
        Ok(fs::write(self.path(name), &*edited)?)
    }

    pub fn command(&self, program: impl AsRef<OsStr>, arguments: &str) -> Command {
        let mut command = Command::new(program);
        // The user's settings must not change a run, and an expected violation must not annotate a CI job.
        for (name, _) in std::env::vars_os() {
            if ["PERJURY_", "GITHUB_", "PARALLEL"]
                .iter()
                .any(|prefix| name.to_string_lossy().starts_with(prefix))
            {
                command.env_remove(name);
            }
        }
        command
            .args(arguments.split_whitespace())
            .current_dir(&self.folder)
            .env_remove("CI")
            .env("PATH", &self.search_path)
            .env(MARKER, self.folder.path())
            .stdin(Stdio::null());
        command
    }

    /// Output goes to a file, because a leftover process would keep a pipe open.
    pub fn spawn(&self, command: &mut Command) -> Result<Child, Failed> {
        let log = File::create(self.path("log"))?;
        Ok(command.stdout(log.try_clone()?).stderr(log).spawn()?)
    }

    /// The output of the latest command so far.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.path("log")).unwrap_or_default()).into_owned()
    }

    pub fn wait(&self, mut child: Child) -> Result<Outcome, Failed> {
        let exit = child.wait()?.code();
        Ok(Outcome {
            exit,
            output: self.log(),
        })
    }

    pub fn run(&self, command: &mut Command) -> Result<Outcome, Failed> {
        self.wait(self.spawn(command)?)
    }

    pub fn perjury(&self, arguments: &str) -> Result<Outcome, Failed> {
        self.run(&mut self.command("perjury", arguments))
    }

    /// Runs `perjury`, and signals it once the condition holds.
    pub fn signal_when(
        &self,
        arguments: &str,
        signal: Signal,
        condition: impl FnMut() -> bool,
    ) -> Result<Outcome, Failed> {
        let child = self.spawn(self.command("perjury", arguments).process_group(0))?;
        let has_held = eventually(120, condition);
        kill(Pid::from_raw(child.id().try_into()?), signal)?;
        let outcome = self.wait(child)?;
        assert!(
            has_held,
            "the time for the signal never came:\n{}",
            outcome.output
        );
        Ok(outcome)
    }

    /// The `/proc` entries and command lines of this sandbox's processes.
    pub fn processes(&self) -> Vec<String> {
        let marker = format!("{MARKER}={}", self.folder.path().display());
        let is_ours = |process: &PathBuf| {
            let variables = fs::read(process.join("environ")).unwrap_or_default();
            String::from_utf8_lossy(&variables).contains(&marker)
        };
        let describe = |process: PathBuf| {
            let line = fs::read_to_string(process.join("cmdline")).unwrap_or_default();
            format!("{}: {}", process.display(), line.replace('\0', " "))
        };
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        entries
            .map(|entry| entry.path())
            .filter(is_ours)
            .map(describe)
            .collect()
    }

    pub fn expect_no_processes(&self) -> Result<(), Failed> {
        if eventually(20, || self.processes().is_empty()) {
            return Ok(());
        }
        Err(format!("processes are left running:\n{}", self.processes().join("\n")).into())
    }
}

pub struct Outcome {
    /// `None` if a signal ended the program.
    pub exit: Option<i32>,
    pub output: String,
}

impl Outcome {
    /// Describes the difference, unless the exit code is this one and the output matches every regular expression.
    fn mismatch(&self, exit: i32, patterns: &[&str]) -> Option<String> {
        match self.exit {
            None => Some("killed by a signal".to_owned()),
            Some(actual) if actual != exit => Some(format!("exit {actual} instead of {exit}")),
            Some(_) => patterns
                .iter()
                .find(|pattern| {
                    !Regex::new(pattern)
                        .expect("a valid pattern")
                        .is_match(&self.output)
                })
                .map(|pattern| format!("no match for `{pattern}`")),
        }
    }

    pub fn expect(&self, exit: i32, patterns: &[&str]) -> Result<(), Failed> {
        match self.mismatch(exit, patterns) {
            None => Ok(()),
            Some(mismatch) => Err(format!("{mismatch}:\n{}", self.output).into()),
        }
    }
}

/// Whether a test failed because a command exited with 2.
pub fn is_unknown(failure: &Failed) -> bool {
    failure
        .message()
        .is_some_and(|text| text.starts_with("exit 2 instead of"))
}

pub fn example(name: &str) -> PathBuf {
    let default = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");
    Path::new(&std::env::var_os("SCENARIO_EXAMPLES").unwrap_or(default.into())).join(name)
}

/// Returns whether the condition holds before the timeout.
pub fn eventually(seconds: u64, mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + Duration::from_secs(seconds);
    while !condition() {
        if Instant::now() > deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    true
}
