//! A test's temporary folder, and the processes that it starts there. Every method panics if it fails.

use std::any::Any;
use std::fs::{self, File};
use std::io::{Read, Seek};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use regex::Regex;
use serde_json::Value as Json;
use tempfile::{NamedTempFile, TempDir};

/// Every descendant inherits this variable, which sets it apart from the processes of other tests.
const MARKER: &str = "SANDBOX_FOLDER";

/// The timeout of a wait for something that has to happen.
const TIMEOUT: Duration = Duration::from_secs(120);

pub struct Sandbox {
    /// It has the working directory, `bin`, `tmp` and the commands' output.
    root: TempDir,
}

impl Sandbox {
    /// Creates an empty working directory, and `../bin` with `perjury`, which leads the `PATH`.
    pub fn new() -> Self {
        let root = tempfile::tempdir().expect("a temporary folder");
        for name in ["bin", "tmp", "work"] {
            fs::create_dir(root.path().join(name)).expect("a folder");
        }
        let bin = root.path().join("bin");
        symlink(program(), bin.join("perjury")).expect("a link");
        if let Some(python) = super::needs::python() {
            symlink(python, bin.join("python3")).expect("a link");
        }
        Sandbox { root }
    }

    /// The working directory.
    pub fn folder(&self) -> PathBuf {
        self.root.path().join("work")
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder().join(name)
    }

    /// Copies the files of a folder in `examples/`.
    pub fn copy_example(&self, name: &str) {
        for entry in fs::read_dir(example(name)).expect("an example").flatten() {
            if entry.path().is_file() {
                fs::copy(entry.path(), self.folder().join(entry.file_name())).expect("a copy");
            }
        }
    }

    /// Also creates the file's folders.
    #[track_caller]
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect(name);
        fs::write(path, content).expect(name);
    }

    #[track_caller]
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    #[track_caller]
    pub fn read_json(&self, name: &str) -> Json {
        self.read(name).parse().expect(name)
    }

    /// Replaces the first match of a regular expression in a file.
    #[track_caller]
    pub fn edit(&self, name: &str, pattern: &str, replacement: &str) {
        let text = self.read(name);
        let edited = Regex::new(pattern).expect(pattern).replace(&text, replacement);
        assert_ne!(edited, text, "{name} does not match {pattern}");
        self.write(name, &*edited);
    }

    /// A command whose words are quoted as in a shell. Leading words such as `NAME=VALUE` set variables.
    pub fn command(&self, program: impl AsRef<Path>, line: &str) -> Command {
        let words = shlex::split(line).expect(line);
        let variables = Vec::from_iter(
            words
                .iter()
                .map_while(|word| word.split_once('='))
                .take_while(|(name, _)| name.starts_with(|first: char| first.is_ascii_uppercase())),
        );
        let inherited = std::env::var("PATH").unwrap_or_default();
        let search_path = format!("{}/bin:{inherited}", self.root.path().display());
        // With a name and another `PATH`, the standard library would fork this large process.
        let mut paths = std::env::split_paths(&search_path).map(|folder| folder.join(&program));
        let mut command = clean_command(paths.find(|path| path.is_file()).expect("the program exists"));
        command
            .arg0(program.as_ref())
            .args(&words[variables.len()..])
            .current_dir(self.folder())
            .env_remove("CI")
            .env("PATH", search_path)
            .env("TMPDIR", self.root.path().join("tmp"))
            .env(MARKER, self.root.path())
            .envs(variables);
        command
    }

    /// Output goes to files, because a leftover process would keep a pipe open.
    pub fn spawn(&self, command: &mut Command) -> Running {
        let logs = [(); 2].map(|()| NamedTempFile::new_in(&self.root).expect("a file"));
        let [stdout, stderr] = logs.each_ref().map(|log| log.reopen().expect("a file"));
        let child = command.stdout(stdout).stderr(stderr).spawn();
        Running {
            child: child.unwrap_or_else(|error| panic!("{command:?}: {error}")),
            line: Vec::from_iter(command.get_args().map(|word| word.to_string_lossy())).join(" "),
            logs: logs.map(NamedTempFile::into_file),
        }
    }

    /// Starts `perjury` in a process group of its own.
    pub fn start(&self, line: &str) -> Running {
        self.spawn(self.command("perjury", line).process_group(0))
    }

    /// Runs `perjury`.
    pub fn run(&self, line: &str) -> Outcome {
        self.spawn(&mut self.command("perjury", line)).wait()
    }

    /// Runs a shell script, for pipes, redirections and other programs.
    pub fn shell(&self, script: &str) -> Outcome {
        self.spawn(self.command("sh", "-c").arg(script)).wait()
    }

    /// Runs `perjury`, which must exit with this code and print each of these strings.
    #[track_caller]
    pub fn expect(&self, line: &str, exit: i32, strings: &[&str]) -> Outcome {
        self.run(line).expect(exit, strings)
    }

    /// The same with regular expressions.
    #[track_caller]
    pub fn expect_match(&self, line: &str, exit: i32, patterns: &[&str]) -> Outcome {
        self.run(line).expect_match(exit, patterns)
    }

    /// Runs this test program, for a test that needs a process or variables of its own.
    pub fn run_this_program(&self, line: &str) -> Outcome {
        let program = std::env::current_exe().expect("this program");
        self.spawn(&mut self.command(program, line)).wait()
    }

    /// A history's header says how it is checked, so a copy of the latest one in `runs` needs no option.
    #[track_caller]
    pub fn check_copy(&self, exit: i32) {
        self.shell("perjury check - < runs/latest/history.jsonl")
            .expect(exit, &[]);
    }

    #[track_caller]
    pub fn expect_no_temporary_files(&self) {
        let files = || Vec::from_iter(fs::read_dir(self.root.path().join("tmp")).expect("a folder"));
        assert!(eventually(|| files().is_empty()), "{:?}", files());
    }

    /// The process ID and command line of each of this sandbox's processes.
    pub fn processes(&self) -> Vec<(Pid, String)> {
        let marker = format!("{MARKER}={}", self.root.path().display());
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let ours = entries.filter_map(|entry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?);
            let read =
                |name| Some(String::from_utf8_lossy(&fs::read(entry.path().join(name)).ok()?).into_owned());
            read("environ").filter(|variables| variables.contains(&marker))?;
            Some((pid, read("cmdline")?.replace('\0', " ")))
        });
        ours.collect()
    }

    #[track_caller]
    pub fn expect_no_processes(&self) {
        let have_ended = eventually(|| self.processes().is_empty());
        assert!(have_ended, "processes are left running: {:#?}", self.processes());
    }
}

/// A process, which is killed if it is dropped.
pub struct Running {
    child: Child,
    line: String,
    /// Standard output and error.
    logs: [File; 2],
}

impl Running {
    /// What it has printed so far, and its exit code if it has one.
    pub fn outcome(&mut self) -> Outcome {
        let exit = self
            .child
            .try_wait()
            .expect("a status")
            .and_then(|status| status.code());
        let [stdout, stderr] = self.logs.each_mut().map(|log| {
            let mut bytes = Vec::new();
            log.rewind()
                .and_then(|()| log.read_to_end(&mut bytes))
                .expect("a log");
            String::from_utf8_lossy(&bytes).into_owned()
        });
        Outcome {
            exit,
            output: format!("{stderr}{stdout}"),
            stdout,
            stderr,
            line: self.line.clone(),
        }
    }

    /// Waits for a condition, which gets the output so far. The process must not end before it holds.
    #[track_caller]
    pub fn until(mut self, mut condition: impl FnMut(&str) -> bool) -> Self {
        let mut holds = false;
        eventually(|| {
            let Outcome { exit, output, .. } = self.outcome();
            holds = condition(&output);
            holds || exit.is_some()
        });
        assert!(holds, "the condition never held:\n{}", self.outcome().output);
        self
    }

    /// Sends a signal. A process that then keeps running is killed after the timeout.
    pub fn stop(mut self, signal: Signal) -> Outcome {
        self.signal(signal);
        eventually(|| !matches!(self.child.try_wait(), Ok(None)));
        self.outcome()
    }

    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().cast_signed()), signal).expect("the process exists");
    }

    pub fn wait(mut self) -> Outcome {
        self.child.wait().expect("a status");
        self.outcome()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It has usually ended.
        let _ = (self.child.kill(), self.child.wait());
    }
}

pub struct Outcome {
    /// `None` if a signal ended the program.
    pub exit: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    /// Standard error, and then standard output.
    pub output: String,
    line: String,
}

impl Outcome {
    /// It must have this exit code, and have printed each of these strings.
    #[track_caller]
    pub fn expect(self, exit: i32, strings: &[&str]) -> Self {
        let (line, output) = (&self.line, &self.output);
        assert!(
            self.exit == Some(exit),
            "exit code {:?} instead of {exit} for `{line}`:\n{output}",
            self.exit
        );
        for string in strings {
            assert!(
                output.contains(string),
                "`{line}` did not print {string:?}:\n{output}"
            );
        }
        self
    }

    /// The same with regular expressions.
    #[track_caller]
    pub fn expect_match(self, exit: i32, patterns: &[&str]) -> Self {
        let outcome = self.expect(exit, &[]);
        for pattern in patterns {
            let (line, output) = (&outcome.line, &outcome.output);
            let is_match = Regex::new(pattern).expect(pattern).is_match(output);
            assert!(is_match, "`{line}` printed no match for `{pattern}`:\n{output}");
        }
        outcome
    }

    /// Standard output, which must be one JSON value.
    #[track_caller]
    pub fn json(&self) -> Json {
        self.stdout.parse().expect(&self.output)
    }
}

/// Whether a test has panicked because a command exited with 2.
pub fn is_unknown(panic: &(dyn Any + Send)) -> bool {
    let message = panic.downcast_ref::<String>();
    message.is_some_and(|text| text.starts_with("exit code Some(2) instead of"))
}

pub fn clean_command(program: impl AsRef<Path>) -> Command {
    let mut command = Command::new(program.as_ref());
    // The user's settings must not change a run, and an expected violation must not annotate a CI job.
    // Under Cargo, a printed command would begin with `cargo run`.
    for (name, _) in std::env::vars_os() {
        let prefixes = [
            "CARGO",
            "PERJURY_",
            "GITHUB_",
            "PARALLEL",
            "SLURM_",
            "JOB_COMPLETION_",
        ];
        if prefixes
            .iter()
            .any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// The program under test.
pub fn program() -> PathBuf {
    let chosen = std::env::var_os("PERJURY_TEST_PROGRAM").unwrap_or(env!("CARGO_BIN_EXE_perjury").into());
    fs::canonicalize(chosen).expect("the program exists")
}

pub fn example(name: &str) -> PathBuf {
    let default = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");
    Path::new(&std::env::var_os("PERJURY_TEST_EXAMPLES").unwrap_or(default.into())).join(name)
}

/// Returns whether the condition holds before the timeout.
pub fn eventually(mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        if Instant::now() > deadline {
            return false;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    true
}
