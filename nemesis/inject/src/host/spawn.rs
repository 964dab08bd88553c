//! Spawns all processes from one thread that lives as long as the program.
//!
//! On Linux a child can ask to be killed when its parent dies, but "parent" is the *thread* that started it: a child
//! started from a thread that ends is killed in the middle of a run.

use std::io;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::{LazyLock, mpsc};

use super::sys;
use crate::subprocess;

type SpawnRequest = (Command, mpsc::Sender<io::Result<Child>>);

static SPAWNER: LazyLock<Option<mpsc::Sender<SpawnRequest>>> = LazyLock::new(|| {
    let (orders, inbox) = mpsc::channel::<SpawnRequest>();
    let work = move || {
        for (mut command, reply) in inbox {
            // The caller is waiting for this reply.
            let _ = reply.send(command.spawn());
        }
    };
    std::thread::Builder::new()
        .name("spawner".into())
        .spawn(work)
        .ok()
        .map(|_| orders)
});

/// Starts a process that dies with this one and is out of reach of the terminal's Ctrl-C.
pub fn spawn(mut command: Command) -> io::Result<Child> {
    sys::die_with_parent(&mut command);
    spawn_survivor(command)
}

/// Starts a process that outlives this one and is out of reach of the terminal's Ctrl-C.
pub fn spawn_survivor(mut command: Command) -> io::Result<Child> {
    use std::os::unix::process::CommandExt as _;

    command.process_group(0);
    let gone = || io::Error::other("the thread that spawns processes has exited");
    let orders = SPAWNER.as_ref().ok_or_else(gone)?;
    let (reply, answer) = mpsc::channel();
    orders.send((command, reply)).map_err(|_| gone())?;
    answer.recv().map_err(|_| gone())?
}

/// A command that runs this program, or the one that is named.
pub fn this_program(program: Option<&Path>) -> io::Result<Command> {
    use std::os::unix::process::CommandExt as _;

    if let Some(program) = program {
        return Ok(Command::new(program));
    }
    // The executable may be rebuilt during a run. This link still leads to the running one, so a restarted node is the
    // same program.
    let running = Path::new(subprocess::RUNNING);
    let path = if cfg!(target_os = "linux") && running.exists() {
        running.to_owned()
    } else {
        std::env::current_exe()?
    };
    let mut command = Command::new(path);
    command.arg0(subprocess::PROGRAM);
    Ok(command)
}
