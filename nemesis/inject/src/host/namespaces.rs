//! Namespaces for those who are not root.

use std::fs;
use std::io;

use nix::sched::{CloneFlags, unshare};

/// Puts this process, which may have one thread only, into new namespaces of these kinds; says whether that took a user
/// namespace. Whoever may not make them may do so in a user namespace of their own, unless the system forbids that too.
///
/// # Errors
/// Why not, and what would allow it.
pub fn enter(kinds: CloneFlags) -> io::Result<bool> {
    // Root needs no user namespace, and keeps its rights to other users' files without one.
    if unshare(kinds).is_ok() {
        return Ok(false);
    }
    own_user(kinds).map(|()| true).map_err(|error| {
        io::Error::other(format!(
            "this user may not make namespaces ({error}): on Ubuntu `sudo sysctl -w \
             kernel.apparmor_restrict_unprivileged_userns=0` allows it, in Docker `--security-opt seccomp=unconfined`"
        ))
    })
}

fn own_user(kinds: CloneFlags) -> io::Result<()> {
    let (user, group) = (nix::unistd::geteuid(), nix::unistd::getegid());
    unshare(CloneFlags::CLONE_NEWUSER)?;
    // The same numbers inside as outside: a program that refuses to be root is not told that it is.
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
    // Some systems let anybody make one, and then allow nothing in it.
    unshare(kinds)?;
    Ok(())
}
