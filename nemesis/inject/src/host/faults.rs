//! The supervisor's clock faults, disk faults and failpoints.

use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

use super::clocks::{self, Clocks};
use super::disk::Disk;
use super::disk_users::DiskUsers;
use super::failpoints::{Failpoints, Instrumentation};
use super::returns::Returns;
use super::supervisor::{KILL_LIMIT, LostWrites, Report, SupervisorCommand, kill_all, send_report};
use super::system_calls::{self, DiskCalls, SharedOffset, UsedDisk};
use super::tracer::Tracer;
use super::{namespaces, processes};

/// How often to scan for new processes whose clocks are not yet skewed.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How often the failpoints that were passed are reported.
const REPORT_INTERVAL: Duration = Duration::from_millis(20);

/// The faults of one program.
#[derive(Debug)]
pub(super) struct Faults {
    clocks: Option<Clocks>,
    skew: Option<ClockOffset>,
    offset: SharedOffset,
    disk: Option<Arc<Disk>>,
    /// That disk, or another supervisor's.
    used_disk: Option<UsedDisk>,
    /// The supervisors whose programs use this one's disk.
    guests: Vec<u32>,
    /// The commands that use it.
    disk_users: Option<DiskUsers>,
    disk_calls: Option<DiskCalls>,
    failpoints: Arc<Failpoints>,
    reported_at: Instant,
    /// Readable when a traced thread has stopped; set if functions are failpoints.
    child_signals: Option<SignalFd>,
    tracer: Option<Tracer>,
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
    /// Prepares the faults of the next program to start, and mounts a disk over its directory. The process must be single-threaded.
    ///
    /// # Errors
    ///
    /// If this machine or user cannot mount it. The error suggests a fix.
    pub fn new(directory: Option<&Path>, instrumentation: Instrumentation) -> io::Result<Self> {
        let Instrumentation {
            functions,
            files,
            entries,
            page_cache,
            trigger,
            shared_disk,
            recording,
            skips_fsyncs,
        } = instrumentation;
        if skips_fsyncs {
            // Without it, the program is only slower.
            let _ = super::seccomp::skip_fsyncs();
        }
        if let Some((owner, _)) = shared_disk {
            namespaces::join_mounts(owner)?;
        }
        let failpoints = Arc::new(Failpoints::new(|id, point| {
            send_report(&Report::Reached(id, point.clone()))
        }));
        trigger.into_iter().for_each(|trigger| failpoints.arm(trigger));
        let child_signals = functions.then(|| {
            let signals = SigSet::from(Signal::SIGCHLD);
            signals.thread_block()?;
            SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)
        });
        let disk = directory.map(|directory| {
            Disk::mount(
                directory,
                files.then(|| Arc::clone(&failpoints)),
                entries,
                page_cache,
                Returns::new(functions),
                recording,
            )
        });
        let disk = disk.transpose()?;
        let own = disk
            .clone()
            .zip(directory)
            .map(|(disk, directory)| UsedDisk::Own(disk, directory.to_owned()));
        Ok(Faults {
            clocks: None,
            skew: None,
            offset: SharedOffset::default(),
            disk,
            used_disk: own.or(shared_disk.map(|(_, directory)| UsedDisk::Shared(directory))),
            guests: Vec::new(),
            disk_users: None,
            disk_calls: None,
            failpoints,
            reported_at: Instant::now(),
            child_signals: child_signals.transpose()?,
            tracer: None,
        })
    }

    pub fn set_disk_users(&mut self, users: Option<DiskUsers>) {
        self.disk_users = users;
    }

    /// Traces the program that has just started, if functions are failpoints.
    pub fn attach(&mut self) -> io::Result<()> {
        if self.child_signals.is_some() {
            self.tracer = Some(Tracer::attach(Arc::clone(&self.failpoints))?);
        }
        Ok(())
    }

    /// A descriptor that is readable when a wait status has to be collected at once.
    pub fn wake_up(&self) -> Option<BorrowedFd<'_>> {
        self.child_signals.as_ref().map(|signals| signals.as_fd())
    }

    pub fn on_status(&mut self, thread: i32, status: i32) -> io::Result<()> {
        if let Some(calls) = &mut self.disk_calls {
            calls.on_status(status);
        }
        match &mut self.tracer {
            Some(tracer) => tracer.on_status(thread, status)?,
            None => clocks::resume_late(thread, status),
        }
        Ok(())
    }

    /// Kills the program, and closes its disk.
    pub fn shut_down(&self) -> io::Result<()> {
        let Some(disk) = &self.disk else {
            kill_all();
            return Ok(());
        };
        self.kill_users(disk)?;
        disk.close();
        Ok(())
    }

    /// Kills all processes that use the disk, and waits for them to exit.
    fn kill_users(&self, disk: &Disk) -> io::Result<()> {
        let kill = |supervisor: &u32| processes::signal_descendants(*supervisor, Signal::SIGKILL);
        let kill_guests = || self.guests.iter().map(kill).sum::<io::Result<usize>>();
        // Kill first: a process blocked in a file operation must not continue when that fails.
        let commands = self.disk_users.as_ref().map(DiskUsers::end);
        kill_guests()?;
        kill(&std::process::id())?;
        disk.fail_fsyncs();
        kill_all();
        let began = Instant::now();
        while kill_guests()? > 0 && began.elapsed() < KILL_LIMIT {
            std::thread::sleep(processes::poll_interval(began));
        }
        commands.map_or(Ok(()), |killed| killed?.wait())
    }

    /// Intercepts the system calls that the faults concern in the program that this thread starts next, if the kernel allows it.
    pub fn intercept_system_calls(&mut self, timed_waits: bool) {
        let clock = timed_waits.then(|| self.offset.clone());
        self.disk_calls = system_calls::intercept(self.used_disk.clone(), clock).unwrap_or_default();
    }

    /// Executes a command, and returns its report if it has one.
    pub fn execute(&mut self, command: SupervisorCommand) -> Option<Report> {
        let result = match command {
            SupervisorCommand::WriteBack => {
                self.disk.as_ref()?.write_back();
                return None;
            }
            SupervisorCommand::Survey => {
                self.failpoints.survey();
                self.tracer.as_mut()?.survey();
                return None;
            }
            SupervisorCommand::Arm(trigger) => {
                self.failpoints.arm(trigger.clone());
                self.tracer.as_mut()?.arm(&trigger.points);
                return None;
            }
            SupervisorCommand::Release(id, action) => {
                self.failpoints.release(id, action);
                self.tracer.as_mut()?.release(id);
                return None;
            }
            SupervisorCommand::Guests(guests) => {
                self.guests = guests;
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
                Ok(Report::Crashed(LostWrites {
                    sync_unseen: self.disk_calls.is_none(),
                    ..disk.cut_power(tail, || {
                        self.kill_users(&disk)?;
                        self.disk_calls.iter_mut().for_each(DiskCalls::settle);
                        Ok(())
                    })?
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
        if let Some((signals, tracer)) = self.child_signals.as_ref().zip(self.tracer.as_mut()) {
            // The supervisor collects the statuses next.
            let _ = signals.read_signal();
            tracer.tick();
        }
        if self.reported_at.elapsed() >= REPORT_INTERVAL {
            self.reported_at = Instant::now();
            let points = self.failpoints.take_unreported();
            if !points.is_empty() {
                send_report(&Report::Passed(points));
            }
        }
        self.disk_calls.iter_mut().for_each(DiskCalls::tick);
        self.update_clocks();
    }

    fn update_clocks(&mut self) {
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
