//! Collects the journals of a cluster that has stopped, and finds the instants whose images can be trusted.

use std::io;
use std::ops::Range;
use std::time::{Duration, Instant};

use perjury_disk::{Crash, Operation, RecordedDisk, Scope};
use perjury_engine::Recording;
use perjury_inject::host::allowed;
use perjury_inject::host::disk::recording::{load, now};
use perjury_inject::host::failpoints::RecordingOptions;
use perjury_nemesis::stream;
use perjury_runner::FinishedTest;
use perjury_workloads::{Load, LoadOption};
use rand::RngExt;

use super::images::Images;
use super::{Site, crash_kinds, faults};
use crate::environment::ExternalCluster;
use crate::environment::outside_state::OutsideState;
use perjury_clients::protocol::secrets::Secrets;

/// The longest delays of file operations. They widen the windows in which a response overtakes its write.
const MAX_DELAYS_MS: [u64; 5] = [0, 1, 10, 10, 20];

/// In a pipeline, a response waits behind others, and would otherwise be recorded only after the fsync that it overtook.
const PIPELINED_SYNC_DELAY: Duration = Duration::from_millis(10);

/// How the disks of a test are recorded.
pub(crate) fn recording_options(seed: u64, load: Load) -> RecordingOptions {
    let delay_ms = MAX_DELAYS_MS[stream(seed, "recording/delay").random_range(..MAX_DELAYS_MS.len())];
    RecordingOptions {
        seed,
        max_delay: Duration::from_millis(delay_ms),
        sync_delay: PIPELINED_SYNC_DELAY * u32::from(load.has(LoadOption::Pipeline)),
    }
}

/// An instant on the clock of the journals. `Instant` hides its reading of the same clock, so this takes the closest of
/// several pairs of readings. The error is far below the time that a request takes to reach a node.
fn journal_time(instant: Instant) -> Duration {
    let readings = (0..32).map(|_| {
        let elapsed = instant.elapsed();
        now() - elapsed
    });
    readings.min().unwrap_or_default()
}

impl Site {
    /// Takes over the network of a cluster that has finished, and returns its recording, if it has one.
    pub fn take_back(
        &mut self,
        mut cluster: ExternalCluster,
        finished: &mut FinishedTest,
    ) -> Option<Recording> {
        self.outside_reads.collect();
        if finished.failures.is_empty() {
            self.harmless_lines.extend(cluster.survived_address_warnings());
        }
        let (outside, began, start_ns) = (cluster.outside_state(), cluster.began.into(), cluster.start_ns());
        self.net = Some(cluster.into_net());
        let mut outside = outside?;
        outside.problems.extend(
            finished
                .disk_conflicts
                .iter()
                .map(|conflict| conflict.message.clone()),
        );
        outside
            .problems
            .extend(finished.harness_errors.first().map(|error| error.message.clone()));
        if self.images.is_none() {
            let gaps = faults::never_injected(&self.system_file, &finished.faults);
            finished.coverage.add_gaps(gaps);
        }
        // A recovery creates its logs again, which changes their folder.
        let omitted = std::mem::take(&mut outside.omitted).into_iter();
        self.omitted
            .extend(omitted.filter(|path| self.images.is_none() || !path.is_dir()));
        self.outside_reads.watch(std::mem::take(&mut outside.suspects));
        Some(
            self.collect(outside, began, start_ns)
                .unwrap_or_else(|error| unreadable(&error)),
        )
    }

    /// The recording of the last cluster, whose event loop began at `began`, which is `start_ns` in its history.
    fn collect(&mut self, outside: OutsideState, began: Instant, start_ns: u64) -> io::Result<Recording> {
        let (directories, began) = (self.layout.disks(&self.system_file), journal_time(began));
        let (mut disks, mut skipped, mut problems) = (Vec::new(), Vec::new(), outside.problems);
        for directory in &directories {
            let mut loaded = load(directory)?;
            outside
                .command_spans
                .iter()
                .for_each(|span| loaded.disk.leave_out(span));
            disks.push(loaded.disk);
            skipped.extend(loaded.skipped);
        }
        if !outside.command_spans.is_empty() {
            skipped.push("the instants at which a fault's command was changing the data".to_owned());
        }
        let mut kinds = crash_kinds(&self.system_file);
        if let Err(why) = allowed::system_calls() {
            kinds.retain(|kind| *kind == Crash::Kill);
            skipped.push(format!(
                "power failures, because calls of `sync` would be missed: {why}"
            ));
        }
        let mut trusted = began..now();
        let images = match &self.images {
            Some(images) => images.clone(),
            None => {
                if self.system_file.durable_setup {
                    trusted.start = disks
                        .iter()
                        .map(|disk| written_back(disk, began))
                        .fold(began, Duration::max);
                }
                if !disks.iter().any(|disk| is_used_after(disk, began)) {
                    problems.push("no node changed its recorded disk while the clients ran".to_owned());
                }
                self.shared_memory = outside.shared_memory;
                Images::capture(&self.layout, &directories, &outside.disposable)?
            }
        };
        self.images = Some(images.clone());
        if !problems.is_empty() {
            trusted.end = trusted.start;
        }
        let problems = problems
            .iter()
            .map(|problem| format!("all images, because {problem}"));
        Ok(Recording {
            disks,
            time_zero: began.saturating_sub(Duration::from_nanos(start_ns)),
            kinds,
            has_credentials: !Secrets::of(&self.system_file, None).is_empty(),
            skipped: problems.chain(skipped).collect(),
            trusted,
            cluster: self.describe()?,
            images: Box::new(images),
        })
    }
}

/// A recording without images. The run itself is as good as any other.
fn unreadable(error: &io::Error) -> Recording {
    Recording {
        disks: Vec::new(),
        time_zero: Duration::ZERO,
        kinds: Vec::new(),
        has_credentials: false,
        skipped: vec![format!(
            "all images, because the recording cannot be read: {error}"
        )],
        trusted: Range::default(),
        cluster: serde_json::Value::Null,
        images: Box::new(Images::default()),
    }
}

fn is_used_after(disk: &RecordedDisk, instant: Duration) -> bool {
    let mut last_records = disk
        .periods
        .iter()
        .filter_map(|period| period.journal.records.last());
    last_records.any(|record| record.at > instant)
}

/// When `durable_setup` took effect. The history begins without waiting for that.
fn written_back(disk: &RecordedDisk, began: Duration) -> Duration {
    let records = disk.periods.iter().flat_map(|period| &period.journal.records);
    let mut syncs = records.filter(|record| record.operation == Operation::Sync(Scope::Disk));
    syncs
        .find(|record| record.at >= began)
        .map_or(began, |record| record.at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instant_lies_between_the_journal_times_around_it() {
        let (before, instant) = (now(), Instant::now());
        std::thread::sleep(Duration::from_millis(1));
        let after = now();
        assert!((before..after).contains(&journal_time(instant)));
    }
}
