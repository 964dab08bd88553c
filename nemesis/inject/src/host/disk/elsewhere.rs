//! Other platforms have no simulated disk.

/// The interface of recordings, which cannot be made here.
#[allow(missing_docs)]
pub mod recording {
    use std::io;
    use std::path::Path;
    use std::time::Duration;

    use nix::time::{ClockId, clock_gettime};
    use perjury_disk::{Image, Period, RecordedDisk};

    pub use crate::host::beside::RECORDING as SUFFIX;
    pub use crate::host::failpoints::RecordingOptions;

    #[derive(Debug)]
    pub struct Loaded {
        pub disk: RecordedDisk,
        pub skipped: Vec<String>,
    }

    fn unsupported<T>() -> io::Result<T> {
        Err(io::Error::other("crash states require Linux"))
    }

    pub fn now() -> Duration {
        clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(Duration::ZERO, Duration::from)
    }

    pub fn load(_: &Path) -> io::Result<Loaded> {
        unsupported()
    }

    pub fn snapshot(_: &Path) -> io::Result<Period> {
        unsupported()
    }

    pub fn write_image(_: &Period, _: &Image, _: &Path) -> io::Result<()> {
        unsupported()
    }
}
