//! The supervisor's clock and disk faults.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::Signal;

use super::clocks::Clocks;
use super::disk::Disk;
use super::processes;
use super::seccomp::{Condition, Listener, Reply};
use super::supervisor::{LostWrites, Report, SupervisorCommand, kill_all};
use super::timed_waits::{self, TimedWait};

/// How long fsyncs are held back before a crash, so that there is something to lose.
const FSYNC_STALL: Duration = Duration::from_millis(100);

/// How often to scan for new processes whose clocks are not yet skewed.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The calls that make all files durable. FUSE does not receive them.
const SYNC_CALLS: [libc::c_long; 2] = [libc::SYS_sync, libc::SYS_syncfs];

/// The wall clock's current offset in milliseconds; none while there is no clock fault.
#[derive(Clone, Debug, Default)]
struct SharedOffset(Arc<Mutex<Option<i64>>>);

impl SharedOffset {
    fn get(&self) -> Option<i64> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, offset_ms: Option<i64>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = offset_ms;
    }
}

/// The faults of one program.
#[derive(Debug, Default)]
pub(super) struct Faults {
    clocks: Option<Clocks>,
    skew: Option<ClockOffset>,
    offset: SharedOffset,
    disk: Option<Arc<Disk>>,
    intercepting: bool,
}

#[derive(Debug)]
struct ClockOffset {
    offset_ms: i64,
    flips_every: Option<Duration>,
    since: Instant,
    shown_ms: i64,
    scanned_at: Instant,
}

impl ClockOffset {
    /// How often the clock has switched between skewed and correct.
    fn flips(&self) -> u32 {
        let flips = |every: Duration| self.since.elapsed().as_nanos() / every.as_nanos().max(1);
        self.flips_every.map_or(0, |every| flips(every) as u32)
    }
}

impl Faults {
    /// Mounts a fault-injecting disk over the directory of the next program to start.
    ///
    /// # Errors
    ///
    /// If this machine or user cannot mount it. The error suggests a fix.
    pub fn mount(&mut self, directory: &Path) -> io::Result<()> {
        self.disk = Some(Disk::mount(directory)?);
        Ok(())
    }

    /// Intercepts the system calls that the faults concern in the program that this thread starts next, if the kernel allows it.
    pub fn intercept_system_calls(&mut self, timed_waits: bool) {
        let mut rules = if timed_waits {
            timed_waits::rules()
        } else {
            Vec::new()
        };
        if self.disk.is_some() {
            rules.extend(SYNC_CALLS.map(|number| vec![Condition::number(number)]));
        }
        if !rules.is_empty()
            && let Ok(listener) = Listener::install(&rules)
        {
            self.intercepting = true;
            let (disk, offset) = (self.disk.clone(), self.offset.clone());
            std::thread::spawn(move || serve_system_calls(&Arc::new(listener), disk.as_ref(), &offset));
        }
    }

    /// Executes a command, and returns its report if it has one.
    pub fn execute(&mut self, command: SupervisorCommand) -> Option<Report> {
        let result = match command {
            SupervisorCommand::WriteBack => {
                self.disk.as_ref()?.write_back();
                return None;
            }
            SupervisorCommand::Terminate => return None,
            SupervisorCommand::FullDisk(full) => self.disk().map(|disk| Report::Refused(disk.fill(full))),
            SupervisorCommand::Clock {
                offset_ms,
                flips_every_ms,
            } => self.skew_clock(offset_ms, flips_every_ms).map(Report::Skewed),
            SupervisorCommand::SlowDisk { fsync_ms } => self
                .disk()
                .map(|disk| Report::Slowed(disk.slow_down(Duration::from_millis(fsync_ms)))),
            SupervisorCommand::Crash(tail) => self.disk().and_then(|disk| {
                disk.stall_fsyncs();
                std::thread::sleep(FSYNC_STALL);
                // Kill first: a process blocked in fsync must not continue when that fails.
                processes::signal_descendants(std::process::id(), Signal::SIGKILL)?;
                disk.fail_fsyncs();
                kill_all();
                Ok(Report::Crashed(LostWrites {
                    sync_unseen: !self.intercepting,
                    ..disk.lose_unsynced(tail)?
                }))
            }),
        };
        Some(result.unwrap_or_else(|error| Report::NotDone(error.to_string())))
    }

    fn disk(&self) -> io::Result<Arc<Disk>> {
        let none = || io::Error::other("its disk was not set up for fault injection");
        self.disk.clone().ok_or_else(none)
    }

    fn skew_clock(&mut self, offset_ms: i64, flips_every_ms: Option<u64>) -> io::Result<usize> {
        let clocks = match &mut self.clocks {
            Some(clocks) => clocks,
            None => self.clocks.insert(Clocks::new()?),
        };
        // While the clocks change, no skewed deadline may reach the kernel, and none may expire before the jump.
        self.offset
            .set(Some(offset_ms.min(self.offset.get().unwrap_or(0))));
        let count = clocks.set(std::process::id(), offset_ms);
        self.offset
            .set((offset_ms != 0 && count.is_ok()).then_some(offset_ms));
        let count = count?;
        let now = Instant::now();
        // An offset of zero needs no further updates.
        self.skew = (offset_ms != 0).then_some(ClockOffset {
            offset_ms,
            flips_every: flips_every_ms.map(Duration::from_millis),
            since: now,
            shown_ms: offset_ms,
            scanned_at: now,
        });
        Ok(count)
    }

    /// Performs the work that is due.
    pub fn tick(&mut self) {
        let (Some(skew), Some(clocks)) = (&mut self.skew, &mut self.clocks) else {
            return;
        };
        let wanted = if skew.flips().is_multiple_of(2) {
            skew.offset_ms
        } else {
            0
        };
        self.offset.set(Some(wanted));
        // Errors are ignored: the first attempt reported them, and a process that has exited needs no skew.
        if skew.scanned_at.elapsed() >= POLL_INTERVAL {
            skew.scanned_at = Instant::now();
            let _ = clocks.set(std::process::id(), wanted);
        } else if wanted != skew.shown_ms {
            clocks.show(wanted);
        }
        skew.shown_ms = wanted;
    }

    /// The time until more work is due, capped at `most`.
    pub fn wait(&self, most: Duration) -> Duration {
        let Some((skew, every)) = self
            .skew
            .as_ref()
            .and_then(|skew| Some((skew, skew.flips_every?)))
        else {
            return most;
        };
        (every * (skew.flips() + 1))
            .saturating_sub(skew.since.elapsed())
            .min(most)
    }
}

/// Handles intercepted calls for as long as the supervisor lives.
fn serve_system_calls(listener: &Arc<Listener>, disk: Option<&Arc<Disk>>, offset: &SharedOffset) {
    let mut held: Vec<TimedWait> = Vec::new();
    let mut polled_at = Instant::now();
    loop {
        let timeout = timed_waits::POLL_INTERVAL.saturating_sub(polled_at.elapsed());
        match (listener.receive((!held.is_empty()).then_some(timeout)), disk) {
            (Some(call), Some(disk)) if SYNC_CALLS.contains(&call.number) => {
                let listener = Arc::clone(listener);
                // The kernel still has to execute the call, to pass on the dirty pages of mapped files.
                disk.sync(move |result| {
                    listener.reply(
                        &call,
                        result.map_or(Reply::Fail(Errno::EIO), |()| Reply::Continue),
                    );
                });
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
