//! Runs short commands, such as a system file's `init` and `ready`, with a timeout.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};

use super::guard::Guard;

/// The result of a command.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Output {
    /// None if it was killed.
    pub code: Option<i32>,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

/// A receiver of a command's result.
pub type OnExit = Box<dyn FnOnce(Output) + Send>;

/// Starts a command by `spawn`, and calls `on_exit` from another thread when it has ended.
pub fn start(
    words: &[String],
    folder: &Path,
    limit: Duration,
    spawn: &mut dyn FnMut(Command) -> io::Result<Child>,
    guard: Arc<Mutex<Guard>>,
    on_exit: OnExit,
) -> io::Result<()> {
    // Not pipes: a daemon that it leaves behind would hold them open.
    let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .current_dir(folder)
        .stdin(Stdio::null())
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?);
    let mut child = spawn(command)?;
    guard
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .watch(child.id());
    std::thread::spawn(move || {
        let code = wait_or_kill(&mut child, limit).and_then(|status| status.code());
        guard
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .forget(child.id());
        on_exit(Output {
            code,
            stdout: read_back(&stdout),
            stderr: read_back(&stderr),
        });
    });
    Ok(())
}

/// Waits for a process that leads a group; after the limit, kills the group and returns none.
pub fn wait_or_kill(child: &mut Child, limit: Duration) -> Option<ExitStatus> {
    let began = Instant::now();
    loop {
        match child.try_wait() {
            Ok(Some(status)) => return Some(status),
            Ok(None) if began.elapsed() < limit => std::thread::sleep(Duration::from_millis(5)),
            _ => {
                // If it ended just now, there is nothing to kill.
                let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
                let _ = child.wait();
                return None;
            }
        }
    }
}

/// Reads what a program wrote to a temporary file.
pub fn read_back(mut file: &File) -> String {
    let mut bytes = Vec::new();
    // What cannot be read is missed by nobody but a person.
    let _ = file.rewind().and_then(|()| file.read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}
