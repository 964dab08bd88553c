//! The failpoints around file operations.

use std::ffi::OsStr;
use std::io;

use rustix::io::Errno;

use super::errors::intended;
use super::inodes::Entry;
use super::{Disk, lock};
use crate::host::failpoints::{Action, Operation, Point};

impl Disk {
    /// The points before and after an operation on a file or on a name in it, if file operations are failpoints.
    pub(super) fn points(
        &self,
        operation: Operation,
        inode: u64,
        name: Option<&OsStr>,
    ) -> [Option<Point>; 2] {
        if self.failpoints.is_none() {
            return [None, None];
        }
        let mut path = lock(&self.inodes).path(inode);
        path.extend(name);
        let path = path.to_string_lossy();
        Point::around(operation, if path.is_empty() { "." } else { &path }).map(Some)
    }

    /// Blocks if a trigger waits for this point.
    pub(super) fn pass(&self, thread: u32, point: Option<Point>) -> Action {
        let Some((failpoints, point)) = self.failpoints.as_ref().zip(point) else {
            return Action::Continue;
        };
        failpoints
            .pass(&point)
            .map_or(Action::Continue, |trigger| failpoints.wait(trigger, thread))
    }

    pub(super) fn pass_or_fail(&self, thread: u32, point: Option<Point>) -> io::Result<()> {
        match self.pass(thread, point) {
            Action::Continue => Ok(()),
            Action::Fail | Action::DropPages | Action::Close => Err(intended(Errno::IO)),
        }
    }

    /// Changes a directory entry between its failpoints.
    pub(super) fn change_entry<T>(
        &self,
        thread: u32,
        operation: Operation,
        (directory, name): Entry<'_>,
        apply: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        let [before, after] = self.points(operation, directory, Some(name));
        self.pass_or_fail(thread, before)?;
        self.delay_at_random();
        let result = self.change(apply)?;
        self.with_recording(|writer| writer.note_waiting(thread, None));
        // If the thread was killed there, the kernel must still learn of the change: other processes share its cache.
        self.pass(thread, after);
        Ok(result)
    }
}
