//! System calls that the standard library lacks.
#![allow(unsafe_code)]

use std::io;
use std::process::Command;

/// Makes the process that `command` starts die with this one, where the platform supports that. The signal is tied to
/// the spawning *thread*: see [`super::spawn`].
#[cfg(target_os = "linux")]
pub(super) fn die_with_parent(command: &mut Command) {
    use std::os::unix::process::CommandExt as _;

    use nix::sys::{prctl, signal::Signal};
    use nix::unistd::{Pid, getppid};

    let parent = Pid::this();
    let hook = move || {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        // If the parent died before the `prctl`, the signal will never come.
        if getppid() != parent {
            return Err(io::Error::from(nix::Error::ESRCH));
        }
        Ok(())
    };
    // SAFETY: between fork and exec the hook makes only two system calls, prctl and getppid; it allocates nothing,
    // takes no lock, and the error that it may return holds only a number.
    unsafe {
        command.pre_exec(hook);
    }
}

/// Other platforms rely on the guard and on standard input closing.
#[cfg(not(target_os = "linux"))]
pub(super) fn die_with_parent(_: &mut Command) {
    let _: fn() -> io::Error = io::Error::last_os_error;
}

/// Makes the process that `command` starts enter this network namespace, after entering the user namespace that owns
/// it, if one is given.
#[cfg(target_os = "linux")]
pub(crate) fn enter(command: &mut Command, user: Option<std::os::fd::OwnedFd>, net: std::os::fd::OwnedFd) {
    use std::os::unix::process::CommandExt as _;

    use nix::sched::{CloneFlags, setns};

    let hook = move || {
        if let Some(user) = &user {
            setns(user, CloneFlags::CLONE_NEWUSER)?;
        }
        setns(&net, CloneFlags::CLONE_NEWNET)?;
        Ok(())
    };
    // SAFETY: between fork and exec the hook makes only system calls; it allocates nothing and takes no lock.
    unsafe {
        command.pre_exec(hook);
    }
}
