//! Creates namespaces without root privileges.

use std::fs;
use std::io;

use nix::sched::{CloneFlags, setns, unshare};

/// Moves this process, which must be single-threaded, into new namespaces of these kinds. Without the privilege to do so, it
/// first creates a user namespace. Returns whether that was needed.
///
/// # Errors
///
/// If the system forbids both. The error suggests a fix.
pub fn enter(kinds: CloneFlags) -> io::Result<bool> {
    // Root needs no user namespace, and keeps its rights to other users' files without one.
    if unshare(kinds).is_ok() {
        return Ok(false);
    }
    own_user(kinds).map(|()| true).map_err(|error| {
        io::Error::other(format!(
            "this user cannot create namespaces ({error}); on Ubuntu run `sudo sysctl -w \
             kernel.apparmor_restrict_unprivileged_userns=0`, in Docker pass `--security-opt seccomp=unconfined`"
        ))
    })
}

/// Moves this process, which must be single-threaded, into the mount namespace that another process has [entered](enter).
pub(super) fn join_mounts(process: u32) -> io::Result<()> {
    let (directory, user) = (std::env::current_dir()?, format!("/proc/{process}/ns/user"));
    let mounts = fs::File::open(format!("/proc/{process}/ns/mnt"))?;
    if fs::read_link(&user)? != fs::read_link("/proc/self/ns/user")? {
        setns(fs::File::open(user)?, CloneFlags::CLONE_NEWUSER)?;
    }
    setns(mounts, CloneFlags::CLONE_NEWNS)?;
    std::env::set_current_dir(directory)
}

fn own_user(kinds: CloneFlags) -> io::Result<()> {
    let (user, group) = (nix::unistd::geteuid(), nix::unistd::getegid());
    unshare(CloneFlags::CLONE_NEWUSER)?;
    // Keep the same uid and gid inside, since some programs refuse to run as root.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
    // Some systems allow creating a user namespace, but grant no capabilities in it.
    unshare(kinds)?;
    Ok(())
}
