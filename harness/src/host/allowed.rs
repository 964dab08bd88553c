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
