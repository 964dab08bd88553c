//! Makes the kernel pass on the dirty pages of mapped files.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{self, SyncSender};

use nix::sched::{CloneFlags, unshare};

/// A thread that calls `syncfs` on the mount.
#[derive(Debug)]
pub(super) struct Flusher(SyncSender<()>);

impl Flusher {
    /// Call this before `/dev/fuse` is opened and before system calls are intercepted.
    pub fn start(mount: PathBuf) -> io::Result<Self> {
        let ((sender, requests), (ready, result)) = (mpsc::sync_channel(1), mpsc::channel());
        std::thread::spawn(move || {
            // If it kept `/dev/fuse` open, it could wait forever for a reply from its own, killed process.
            let _ = ready.send(unshare(CloneFlags::CLONE_FILES));
            for () in requests {
                // The disk itself reports a page that it cannot store.
                drop(File::open(&mount).map(rustix::fs::syncfs));
            }
        });
        result.recv().map_err(io::Error::other)??;
        Ok(Flusher(sender))
    }

    /// Does not wait for the pages.
    pub fn flush(&self) {
        // A request that is already waiting covers this one.
        let _ = self.0.try_send(());
    }
}
