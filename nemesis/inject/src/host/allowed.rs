//! Detects which faults this machine can inject into external programs, by trying each on a helper process.

/// Checks that the wall clocks of external programs can be skewed.
///
/// # Errors
///
/// Returns the reason if they cannot, with a fix if there is one.
#[cfg(target_os = "linux")]
pub fn clocks() -> Result<(), String> {
    super::clocks::try_out().map_err(|error| error.to_string())
}

/// Checks that the unsynced writes of external programs can be discarded.
///
/// # Errors
///
/// Returns the reason if they cannot, with a fix if there is one.
#[cfg(target_os = "linux")]
pub fn disks() -> Result<(), String> {
    super::disk::try_out().map_err(|error| error.to_string())
}

/// Checks that the wall clocks of external programs can be skewed.
///
/// # Errors
///
/// Returns the reason if they cannot, with a fix if there is one.
#[cfg(not(target_os = "linux"))]
pub fn clocks() -> Result<(), String> {
    Err("clock faults for external systems require Linux".to_owned())
}

/// Checks that the unsynced writes of external programs can be discarded.
///
/// # Errors
///
/// Returns the reason if they cannot, with a fix if there is one.
#[cfg(not(target_os = "linux"))]
pub fn disks() -> Result<(), String> {
    Err("disk faults for external systems require Linux".to_owned())
}

/// Whether their system calls can be intercepted, to see `sync` and to keep timed waits right under clock skew.
///
/// # Errors
/// Returns the reason if they cannot.
#[cfg(target_os = "linux")]
pub fn system_calls() -> Result<(), String> {
    // A seccomp filter cannot be removed from its thread, so use a throwaway one.
    let trial = std::thread::spawn(|| super::seccomp::Listener::install(&[]).map(drop));
    match trial.join() {
        Ok(result) => result.map_err(|error| format!("seccomp user notification is not available: {error}")),
        Err(_) => Err("seccomp user notification is not available".to_owned()),
    }
}

/// Checks that a thread of an external program can be held at a function.
///
/// # Errors
///
/// Returns the reason if it cannot, with a fix if there is one.
pub fn holds() -> Result<(), String> {
    #[cfg(target_os = "linux")]
    return super::tracer::try_out().map_err(|error| error.to_string());
    #[cfg(not(target_os = "linux"))]
    Err("holding a thread at a function requires Linux".to_owned())
}
