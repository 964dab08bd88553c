//! The faults that this machine allows for programs that we did not write; each is tried out with one of our own.

/// Whether their wall clocks can be bent.
///
/// # Errors
/// Why not, and what would allow it.
#[cfg(target_os = "linux")]
pub fn clocks() -> Result<(), String> {
    super::clocks::try_out().map_err(|error| error.to_string())
}

/// Whether their disks can lose what was not fsynced.
///
/// # Errors
/// Why not, and what would allow it.
#[cfg(target_os = "linux")]
pub fn disks() -> Result<(), String> {
    super::disk::try_out().map_err(|error| error.to_string())
}

/// Whether their wall clocks can be bent.
///
/// # Errors
/// Why not.
#[cfg(not(target_os = "linux"))]
pub fn clocks() -> Result<(), String> {
    Err("the clocks of other programs can be bent on Linux only".to_owned())
}

/// Whether their disks can lose what was not fsynced.
///
/// # Errors
/// Why not.
#[cfg(not(target_os = "linux"))]
pub fn disks() -> Result<(), String> {
    Err("the disks of other programs can be broken on Linux only".to_owned())
}

/// Whether their system calls can be intercepted, to see `sync` and to keep timed waits right under clock skew.
///
/// # Errors
/// Why not.
#[cfg(target_os = "linux")]
pub fn system_calls() -> Result<(), String> {
    // A filter stays with its thread.
    let trial = std::thread::spawn(|| super::seccomp::Listener::install(&[]).map(drop));
    match trial.join() {
        Ok(result) => result.map_err(|error| format!("seccomp user notification is not available: {error}")),
        Err(_) => Err("seccomp user notification is not available".to_owned()),
    }
}
