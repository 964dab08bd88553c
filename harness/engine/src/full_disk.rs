//! Detects a full disk on the control node.

use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

/// A file system is full with less free space than this, which is what a node may preallocate at once, ...
const RESERVE_BYTES: u64 = 64 << 20;

/// ... or, if that is less, than its size divided by this.
const RESERVE_DIVISOR: u64 = 20;

/// The folder of the run or of the nodes' data, if its file system is full. Call this before the cluster stops and
/// frees its space.
pub fn find(run: &Path) -> Option<PathBuf> {
    [run.to_owned(), std::env::temp_dir()]
        .into_iter()
        .find(|folder| is_full(folder))
}

fn is_full(folder: &Path) -> bool {
    #[allow(
        clippy::useless_conversion,
        reason = "the types are narrower on some platforms"
    )]
    let is_low = statvfs(folder).is_ok_and(|status| {
        let bytes = |blocks| u64::from(blocks).saturating_mul(status.fragment_size().into());
        bytes(status.blocks_available()) < RESERVE_BYTES.min(bytes(status.blocks()) / RESERVE_DIVISOR)
    });
    // Only a write shows a quota, or that inodes have run out.
    let written = tempfile::tempfile_in(folder).and_then(|mut file| file.write_all(&[1; 8192]));
    is_low
        || written
            .is_err_and(|error| matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}
