//! Handles the system calls that concern a fault, but that neither FUSE nor the vDSO sees.

mod withdrawals;

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

use super::disk::{Disk, SYNC_NAME};
use super::processes;
use super::seccomp::{Call, Condition, Event, Listener, Reply};
use super::supervisor::{Report, send_report};
use super::timed_waits::{self, TimedWait};
use withdrawals::Withdrawals;

/// The calls that make all files durable. FUSE does not receive them.
const SYNC_CALLS: [libc::c_long; 2] = [libc::SYS_sync, libc::SYS_syncfs];

/// The modes of `fallocate` that ext4 has, and that the kernel rejects for FUSE without a request.
const UNSUPPORTED_MODES: [libc::c_int; 2] = [libc::FALLOC_FL_COLLAPSE_RANGE, libc::FALLOC_FL_INSERT_RANGE];

const UNSUPPORTED_MODE: &str = "fallocate failed with EOPNOTSUPP, because FUSE supports neither FALLOC_FL_COLLAPSE_RANGE nor \
    FALLOC_FL_INSERT_RANGE; configure the system not to use them, or test it without disk faults";

const INTERRUPTED_SYNC: &str = "a signal may have interrupted sync or syncfs, which happens only because Perjury intercepts them; \
    install the signal's handler with SA_RESTART, or block the signal during these calls";

/// How often the program's running time is updated.
const TICK: Duration = Duration::from_millis(200);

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
pub(super) enum UsedDisk {
    /// This supervisor's, and its directory.
    Own(Arc<Disk>, PathBuf),
    /// Another supervisor's, which is mounted on this directory.
    Shared(PathBuf),
}

/// Intercepts the calls that concern this disk and this clock in the programs that this thread starts from now on.
///
/// # Errors
/// See [`Listener::install`].
pub(super) fn intercept(
    disk: Option<UsedDisk>,
    clock: Option<SharedOffset>,
) -> io::Result<Option<DiskCalls>> {
    let mut rules = Vec::new();
    if clock.is_some() {
        rules.extend(timed_waits::rules());
    }
    if disk.is_some() {
        rules.extend(SYNC_CALLS.map(|number| vec![Condition::number(number)]));
        rules.extend(UNSUPPORTED_MODES.map(|mode| {
            vec![
                Condition::number(libc::SYS_fallocate),
                Condition::argument(1, !0, mode),
            ]
        }));
    }
    if rules.is_empty() {
        return Ok(None);
    }
    let server = Arc::new(Server {
        listener: Listener::install(&rules)?,
        disk,
        offset: clock.unwrap_or_default(),
        own_thread: nix::unistd::gettid().as_raw().cast_unsigned(),
        withdrawals: Mutex::default(),
        error: OnceLock::new(),
    });
    let (sender, events) = mpsc::channel();
    let (receiver, worker) = (Arc::clone(&server), Arc::clone(&server));
    std::thread::spawn(move || receiver.receive(&sender));
    std::thread::spawn(move || worker.serve(&events));
    Ok(server.disk.is_some().then(|| {
        // The listener has to know the first id.
        await_earlier_events();
        DiskCalls {
            server,
            ticked_at: Instant::now(),
            has_reported: false,
        }
    }))
}

/// Makes an intercepted call that does nothing, and that is served after all earlier events.
fn await_earlier_events() {
    let _ = rustix::fs::syncfs(io::stdin());
}

/// Reports the first error of an intercepted call that no fault asked for. Only the thread that called [`intercept`] may use it.
/// Calls are still served after it is dropped.
#[derive(Debug)]
pub struct DiskCalls {
    server: Arc<Server>,
    ticked_at: Instant,
    has_reported: bool,
}

impl DiskCalls {
    pub fn tick(&mut self) {
        if self.ticked_at.elapsed() >= TICK {
            self.ticked_at = Instant::now();
            let is_undecided = self.server.withdrawals().is_undecided();
            if !(is_undecided && is_paused()) {
                self.server.withdrawals().advance(TICK);
            }
        }
        let has_given_up = self.server.withdrawals().has_given_up();
        self.report(has_given_up);
    }

    /// Handles a status from `waitpid`, before an exit is reported.
    pub fn on_status(&mut self, status: i32) {
        if libc::WIFSTOPPED(status) {
            return;
        }
        await_earlier_events();
        let (status, withdrawals) = (ExitStatus::from_raw(status), self.server.withdrawals());
        // A shared disk's owner kills the program in a power failure, and knows nothing of a missing sync.
        let may_lose_data = matches!(self.server.disk, Some(UsedDisk::Shared(_)))
            && status.signal() == Some(libc::SIGKILL)
            && withdrawals.is_sync_missing();
        let is_harmed = may_lose_data || withdrawals.may_explain(status);
        drop(withdrawals);
        self.report(is_harmed);
    }

    /// Makes up for withdrawn syncs, between the kill and the loss of a power failure. Mapped files have been written by then.
    pub fn settle(&mut self) {
        await_earlier_events();
        let is_sync_missing = self.server.withdrawals().is_sync_missing();
        if is_sync_missing {
            self.server.write_back();
        }
        self.report(false);
    }

    fn report(&mut self, is_sync_interrupted: bool) {
        let error = self.server.error.get().copied();
        if let Some(error) = error.or(is_sync_interrupted.then_some(INTERRUPTED_SYNC))
            && !std::mem::replace(&mut self.has_reported, true)
        {
            send_report(&Report::DiskError(error.to_owned()));
        }
    }
}

/// Whether a pause or a hold has stopped one of the program's threads.
fn is_paused() -> bool {
    let all = processes::list_descendants(std::process::id()).unwrap_or_default();
    let mut threads = all.into_iter().flat_map(processes::list_threads).flatten();
    threads.any(|thread| matches!(processes::status_field(thread, "State"), Some('T' | 't')))
}

#[derive(Debug)]
struct Server {
    listener: Listener,
    disk: Option<UsedDisk>,
    offset: SharedOffset,
    own_thread: u32,
    withdrawals: Mutex<Withdrawals>,
    error: OnceLock<&'static str>,
}

impl Server {
    fn withdrawals(&self) -> MutexGuard<'_, Withdrawals> {
        self.withdrawals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Leaves all slow work to [`serve`](Self::serve), because a signal can withdraw a call until it is received.
    fn receive(&self, events: &Sender<Event>) {
        let mut has_waited = false;
        self.listener.listen(|event| {
            if let Event::Call(call) = event
                && timed_waits::CALLS.contains(&call.number)
                // The first wait takes the slow path, which records it in order with the withdrawals.
                && std::mem::replace(&mut has_waited, true)
                && self.offset.get().is_none()
            {
                return self.listener.reply(&call, Reply::Continue);
            }
            // The other thread never ends.
            let _ = events.send(event);
        })
    }

    /// Handles events for as long as the supervisor lives.
    fn serve(self: &Arc<Self>, events: &Receiver<Event>) {
        let mut held: Vec<TimedWait> = Vec::new();
        let mut polled_at = Instant::now();
        loop {
            let event = if held.is_empty() {
                events.recv().ok()
            } else {
                events
                    .recv_timeout(timed_waits::POLL_INTERVAL.saturating_sub(polled_at.elapsed()))
                    .ok()
            };
            match event {
                Some(Event::Call(call)) => held.extend(self.handle(call)),
                Some(Event::Withdrawal) => {
                    self.withdrawals().on_withdrawal();
                    self.write_back();
                }
                None => {}
            }
            if polled_at.elapsed() >= timed_waits::POLL_INTERVAL {
                polled_at = Instant::now();
                let offset_ms = self.offset.get();
                held.retain(|wait| {
                    let reply = wait.poll(offset_ms);
                    reply
                        .inspect(|reply| self.listener.reply(&wait.call, *reply))
                        .is_none()
                });
            }
        }
    }

    /// Returns the call if it is a wait that has to be held.
    fn handle(self: &Arc<Self>, call: Call) -> Option<TimedWait> {
        match call.number {
            libc::SYS_syncfs if call.thread == self.own_thread => self.listener.reply(&call, Reply::Succeed),
            libc::SYS_sync | libc::SYS_syncfs => self.sync(call),
            libc::SYS_fallocate => {
                if self.is_on_disk(call.thread, call.arguments[0] as u32) {
                    self.error.get_or_init(|| UNSUPPORTED_MODE);
                }
                self.listener.reply(&call, Reply::Continue);
            }
            _ => {
                self.withdrawals().on_timed_wait();
                match self.offset.get().and_then(|_| TimedWait::new(call)) {
                    None => self.listener.reply(&call, Reply::Continue),
                    wait => return wait,
                }
            }
        }
        None
    }

    fn sync(self: &Arc<Self>, call: Call) {
        if !self.listener.defers_signals {
            // The call may return at any time.
            self.withdrawals().on_exposure();
            self.write_back();
        }
        let (server, covered) = (Arc::clone(self), self.withdrawals().on_sync());
        let done = move |result: io::Result<()>| {
            if result.is_ok() {
                server.withdrawals().on_synced(covered);
            }
            // The kernel still has to execute the call, to pass on the dirty pages of mapped files.
            server.listener.reply(
                &call,
                result.map_or(Reply::Fail(Errno::EIO), |()| Reply::Continue),
            );
        };
        match &self.disk {
            Some(UsedDisk::Own(disk, _)) => disk.sync(done),
            Some(UsedDisk::Shared(directory)) => forward_sync(directory, done),
            None => done(Ok(())),
        }
    }

    /// Syncs the disk for a call that may have returned already.
    fn write_back(&self) {
        match &self.disk {
            Some(UsedDisk::Own(disk, _)) => disk.write_back(),
            Some(UsedDisk::Shared(directory)) => forward_sync(directory, drop),
            None => {}
        }
    }

    fn is_on_disk(&self, thread: u32, descriptor: u32) -> bool {
        // These flags avoid a request to the disk, which may be stalled.
        let device = |path: &Path| {
            let file = statx(CWD, path, AtFlags::STATX_DONT_SYNC, StatxFlags::empty()).ok()?;
            Some((file.stx_dev_major, file.stx_dev_minor))
        };
        let Some(UsedDisk::Own(_, directory) | UsedDisk::Shared(directory)) = &self.disk else {
            return false;
        };
        let file = device(format!("/proc/{thread}/fd/{descriptor}").as_ref());
        file.is_some() && file == device(directory)
    }
}

/// Syncs another supervisor's disk.
fn forward_sync(directory: &Path, done: impl FnOnce(io::Result<()>) + Send + 'static) {
    let name = directory.join(SYNC_NAME);
    std::thread::spawn(move || match std::fs::metadata(name) {
        Err(error) if error.raw_os_error() == Some(libc::EIO) => done(Err(error)),
        _ => done(Ok(())),
    });
}
