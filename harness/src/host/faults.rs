//! A keeper's faults besides killing: bend its wall clock, and break its disk.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use super::clocks::Clocks;
use super::disk::Disk;
use super::keeper::{Order, Report, kill_all};
use super::processes;

/// How long fsyncs are held back before a crash, so that there is something to lose.
const FSYNC_STALL: Duration = Duration::from_millis(100);

/// How often it is looked for processes whose clocks are still right.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The faults of one program.
#[derive(Debug, Default)]
pub(super) struct Faults {
    clocks: Option<Clocks>,
    bend: Option<ClockOffset>,
    disk: Option<Arc<Disk>>,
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
    /// How often it has flipped.
    fn flips(&self) -> u32 {
        let flips = |every: Duration| self.since.elapsed().as_nanos() / every.as_nanos().max(1);
        self.flips_every.map_or(0, |every| flips(every) as u32)
    }
}

impl Faults {
    /// Puts a disk that can be broken over the directory of the program that is started next.
    ///
    /// # Errors
    /// If this machine or this user cannot do it: why, and what would allow it.
    pub fn mount(&mut self, directory: &Path) -> io::Result<()> {
        self.disk = Some(Disk::mount(directory)?);
        Ok(())
    }

    /// Carries an order out, and says what came of it.
    pub fn obey(&mut self, order: Order) -> Report {
        let result = match order {
            Order::Clock {
                offset_ms,
                flips_every_ms,
            } => self.skew_clock(offset_ms, flips_every_ms).map(Report::Bent),
            Order::SlowDisk { fsync_ms } => self
                .disk()
                .map(|disk| Report::Slowed(disk.slow_down(Duration::from_millis(fsync_ms)))),
            Order::Crash(tail) => self.disk().and_then(|disk| {
                disk.stall_fsyncs();
                std::thread::sleep(FSYNC_STALL);
                // Who waits for an fsync dies when it fails, and must not go on from there.
                processes::signal_descendants(std::process::id(), Signal::SIGKILL)?;
                disk.fail_fsyncs();
                kill_all();
                disk.lose_unsynced(tail).map(Report::Crashed)
            }),
        };
        result.unwrap_or_else(|error| Report::NotDone(error.to_string()))
    }

    fn disk(&self) -> io::Result<Arc<Disk>> {
        let none = || io::Error::other("it has an ordinary disk");
        self.disk.clone().ok_or_else(none)
    }

    fn skew_clock(&mut self, offset_ms: i64, flips_every_ms: Option<u64>) -> io::Result<usize> {
        let clocks = match &mut self.clocks {
            Some(clocks) => clocks,
            None => self.clocks.insert(Clocks::new()?),
        };
        let count = clocks.set(std::process::id(), offset_ms)?;
        let now = Instant::now();
        // Right clocks stay right.
        self.bend = (offset_ms != 0).then_some(ClockOffset {
            offset_ms,
            flips_every: flips_every_ms.map(Duration::from_millis),
            since: now,
            shown_ms: offset_ms,
            scanned_at: now,
        });
        Ok(count)
    }

    /// Does what it is time to do.
    pub fn tick(&mut self) {
        let (Some(bend), Some(clocks)) = (&mut self.bend, &mut self.clocks) else {
            return;
        };
        let wanted = if bend.flips().is_multiple_of(2) {
            bend.offset_ms
        } else {
            0
        };
        // What cannot be bent now was told when it was tried first; what ended needs no clock.
        if bend.scanned_at.elapsed() >= POLL_INTERVAL {
            bend.scanned_at = Instant::now();
            let _ = clocks.set(std::process::id(), wanted);
        } else if wanted != bend.shown_ms {
            clocks.show(wanted);
        }
        bend.shown_ms = wanted;
    }

    /// How long there is nothing to do, if it is less than this.
    pub fn wait(&self, most: Duration) -> Duration {
        let Some((bend, every)) = self
            .bend
            .as_ref()
            .and_then(|bend| Some((bend, bend.flips_every?)))
        else {
            return most;
        };
        (every * (bend.flips() + 1))
            .saturating_sub(bend.since.elapsed())
            .min(most)
    }
}
