//! Separates the errors that a program may get from those that the disk itself has caused.

use std::sync::Once;
use std::{fmt, io};

use rustix::io::Errno;

use crate::host::supervisor::{Report, send_report};

/// The errors that follow from a call's arguments, so that the program would also get them without the disk.
const NATIVE: [Errno; 16] = [
    Errno::ACCESS,
    Errno::EXIST,
    Errno::FBIG,
    Errno::INVAL,
    Errno::ISDIR,
    Errno::MLINK,
    Errno::NAMETOOLONG,
    Errno::NODATA,
    Errno::NOENT,
    Errno::NOTEMPTY,
    Errno::NOTTY,
    Errno::NXIO,
    Errno::OPNOTSUPP,
    Errno::PERM,
    Errno::RANGE,
    Errno::TOOBIG,
];

#[derive(Debug)]
struct Intended(Errno);

impl fmt::Display for Intended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for Intended {}

/// An error that the program is meant to get, usually because of a fault.
pub(super) fn intended(errno: Errno) -> io::Error {
    io::Error::other(Intended(errno))
}

/// An error that is the disk's own, whatever its number.
pub(super) fn internal(what: &str, error: impl fmt::Display) -> io::Error {
    io::Error::other(format!("{what}: {error}"))
}

pub(super) fn changed_outside(path: &std::path::Path) -> io::Error {
    io::Error::other(format!(
        "{path:?} was changed by a process that does not use the simulated disk"
    ))
}

/// Reports the first error of the disk itself. Later callers wait until that is sent.
pub(super) fn report(operation: &str, error: &io::Error) {
    static FIRST: Once = Once::new();
    FIRST.call_once(|| send_report(&Report::DiskError(format!("{operation} failed: {error}"))));
}

/// A request whose handler panics fails with EIO, so panics are reported too.
pub(super) fn report_panics() {
    std::panic::set_hook(Box::new(|panic| {
        report("the supervisor", &io::Error::other(panic.to_string()))
    }));
}

/// The error number for the program. If nothing asked for the error, it is reported before the program can react to it.
pub(super) fn to_errno(operation: &str, error: &io::Error) -> fuser::Errno {
    let errno = match (
        error.get_ref().and_then(|inner| inner.downcast_ref()),
        Errno::from_io_error(error),
    ) {
        (Some(Intended(errno)), _) => *errno,
        (_, Some(errno)) if NATIVE.contains(&errno) => errno,
        (_, errno) => {
            report(operation, error);
            errno.unwrap_or(Errno::IO)
        }
    };
    fuser::Errno::from_i32(errno.raw_os_error())
}
