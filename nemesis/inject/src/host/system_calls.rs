//! Handles the system calls that concern a fault, but that neither FUSE nor the vDSO sees.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use nix::errno::Errno;
use nix::libc;

use super::disk::{Disk, SYNC_NAME};
use super::seccomp::{Call, Condition, Listener, Reply};
use super::timed_waits::{self, TimedWait};

/// The calls that make all files durable. FUSE does not receive them.
const SYNC_CALLS: [libc::c_long; 2] = [libc::SYS_sync, libc::SYS_syncfs];

/// The wall clock's current offset in milliseconds; none while there is no clock fault.
#[derive(Clone, Debug, Default)]
pub struct SharedOffset(Arc<Mutex<Option<i64>>>);

impl SharedOffset {
    pub fn get(&self) -> Option<i64> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set(&self, offset_ms: Option<i64>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = offset_ms;
    }
}

/// The simulated disk that a program uses.
#[derive(Clone, Debug)]
pub enum UsedDisk {
    /// This supervisor's.
    Own(Arc<Disk>),
    /// Another supervisor's, which is mounted on this directory.
    Shared(PathBuf),
}

/// Intercepts the calls that concern this disk and this clock in the programs that this thread starts from now on.
///
/// # Errors
/// See [`Listener::install`].
pub fn intercept(disk: Option<UsedDisk>, clock: Option<SharedOffset>) -> io::Result<()> {
    let mut rules = Vec::new();
    if clock.is_some() {
        rules.extend(timed_waits::rules());
    }
    if disk.is_some() {
        rules.extend(SYNC_CALLS.map(|number| vec![Condition::number(number)]));
    }
    if !rules.is_empty() {
        let listener = Arc::new(Listener::install(&rules)?);
        std::thread::spawn(move || serve(&listener, disk.as_ref(), &clock.unwrap_or_default()));
    }
    Ok(())
}

/// Handles intercepted calls for as long as the supervisor lives.
fn serve(listener: &Arc<Listener>, disk: Option<&UsedDisk>, offset: &SharedOffset) {
    let mut held: Vec<TimedWait> = Vec::new();
    let mut polled_at = Instant::now();
    loop {
        let timeout = timed_waits::POLL_INTERVAL.saturating_sub(polled_at.elapsed());
        match (listener.receive((!held.is_empty()).then_some(timeout)), disk) {
            (Some(call), Some(disk)) if SYNC_CALLS.contains(&call.number) => {
                sync(Arc::clone(listener), call, disk)
            }
            (Some(call), _) => match offset.get().and_then(|_| TimedWait::new(call)) {
                Some(wait) => held.push(wait),
                None => listener.reply(&call, Reply::Continue),
            },
            (None, _) => {}
        }
        if polled_at.elapsed() >= timed_waits::POLL_INTERVAL {
            polled_at = Instant::now();
            let offset_ms = offset.get();
            held.retain(|wait| {
                let reply = wait.poll(offset_ms);
                reply
                    .inspect(|reply| listener.reply(&wait.call, *reply))
                    .is_none()
            });
        }
    }
}

/// The kernel still has to execute the call afterwards, to pass on the dirty pages of mapped files.
fn sync(listener: Arc<Listener>, call: Call, disk: &UsedDisk) {
    match disk {
        UsedDisk::Own(disk) => disk.sync(move |result| {
            listener.reply(
                &call,
                result.map_or(Reply::Fail(Errno::EIO), |()| Reply::Continue),
            );
        }),
        UsedDisk::Shared(directory) => {
            let name = directory.join(SYNC_NAME);
            std::thread::spawn(move || {
                // It fails to sync only after the program was killed.
                drop(std::fs::metadata(name));
                listener.reply(&call, Reply::Continue);
            });
        }
    }
}
