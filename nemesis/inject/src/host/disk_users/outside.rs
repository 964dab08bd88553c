//! Notices processes that write below the mount, however they have learned its path.
//!
//! The disk writes to the same files. Unlike inotify, fanotify shows whether an event is this process's own. Without root, that
//! needs Linux 5.13.
#![allow(unsafe_code)]

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::mem::offset_of;
use std::os::fd::{AsRawFd as _, FromRawFd as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use nix::NixPath as _;
use nix::errno::Errno;
use nix::libc::{self, fanotify_event_metadata as Event};

use crate::host::supervisor::{Report, send_report};

/// How often events are read. Meanwhile, the kernel merges those of one file and process.
const READ_INTERVAL: Duration = Duration::from_millis(200);

/// The search for directories ends after this many entries. It begins with the nearest.
const MAX_ENTRIES: usize = 2_000;

const EVENTS: u64 = libc::FAN_MODIFY
    | libc::FAN_CLOSE_WRITE
    | libc::FAN_CREATE
    | libc::FAN_DELETE
    | libc::FAN_MOVE
    | libc::FAN_ONDIR
    | libc::FAN_EVENT_ON_CHILD;

#[derive(Debug)]
pub struct OutsideWrites {
    events: File,
    below: File,
    is_reported: Mutex<bool>,
}

impl OutsideWrites {
    /// Watches a directory on which the disk is not mounted yet.
    pub fn watch(directory: &Path) -> io::Result<Arc<Self>> {
        let flags = libc::FAN_CLOEXEC | libc::FAN_NONBLOCK | libc::FAN_REPORT_FID;
        // SAFETY: the call takes no pointer, and returns a new descriptor, which nothing else owns.
        let events = unsafe { File::from_raw_fd(Errno::result(libc::fanotify_init(flags, 0))?) };
        let watcher = OutsideWrites {
            events,
            below: File::open(directory)?,
            is_reported: Mutex::new(false),
        };
        watcher.mark_directories();
        Ok(Arc::new(watcher))
    }

    /// Starts a thread that reads the events.
    pub fn start(self: Arc<Self>) {
        std::thread::spawn(move || {
            loop {
                std::thread::sleep(READ_INTERVAL);
                self.check();
            }
        });
    }

    fn mark_directories(&self) {
        let root = PathBuf::from(format!("/proc/self/fd/{}", self.below.as_raw_fd()));
        let (mut pending, mut left) = (VecDeque::from([root]), MAX_ENTRIES);
        while let Some(directory) = pending.pop_front() {
            // SAFETY: the call only reads the path. It fails if the directory is gone, or its file system has no file handles.
            let _ = directory.with_nix_path(|path| unsafe {
                libc::fanotify_mark(
                    self.events.as_raw_fd(),
                    libc::FAN_MARK_ADD,
                    EVENTS,
                    libc::AT_FDCWD,
                    path.as_ptr(),
                )
            });
            for entry in fs::read_dir(directory).into_iter().flatten().flatten().take(left) {
                left -= 1;
                pending.extend(
                    entry
                        .file_type()
                        .is_ok_and(|kind| kind.is_dir())
                        .then(|| entry.path()),
                );
            }
        }
    }

    /// Reads the events so far, and reports the first of another process.
    pub fn check(&self) {
        let mut is_reported = self.is_reported.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut buffer, mut has_new_directories) = ([0; 1 << 14], false);
        while let Ok(length) = (&self.events).read(&mut buffer) {
            let mut rest = &buffer[..length];
            while let Some((mask, process)) = next_event(&mut rest) {
                has_new_directories |= mask & libc::FAN_ONDIR != 0;
                if process != std::process::id()
                    && mask & libc::FAN_Q_OVERFLOW == 0
                    && !std::mem::replace(&mut *is_reported, true)
                {
                    send_report(&Report::WrittenOutside);
                }
            }
            // The queue was empty. A busy node would fill it again at once.
            if length < buffer.len() / 2 {
                break;
            }
        }
        if has_new_directories {
            self.mark_directories();
        }
    }
}

/// Removes an event from the bytes, and returns its mask and its process.
fn next_event(bytes: &mut &[u8]) -> Option<(u64, u32)> {
    let length = u32::from_ne_bytes(*bytes.first_chunk()?);
    let event = bytes.split_off(..length as usize)?;
    Some((
        u64::from_ne_bytes(*event.get(offset_of!(Event, mask)..)?.first_chunk()?),
        u32::from_ne_bytes(*event.get(offset_of!(Event, pid)..)?.first_chunk()?),
    ))
}
