//! Simulates a power failure: writes that were not fsynced are lost or torn.

use std::process;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use perjury_systems::replica::Lsn;
use perjury_systems::wal::HEADER_BYTES;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::config::{CrashTail, NodeReport};
use super::disk::{DiskJob, DiskOperation};
use super::storage::LogWriter;

/// How long the node keeps running with a stalled disk, so that unsynced writes accumulate.
const MIN_CRASH_DELAY: Duration = Duration::from_millis(200);

/// The node crashes after this long even if it has no unsynced writes.
const MAX_CRASH_DELAY: Duration = Duration::from_millis(600);

/// Holds back new writes, drops or tears them according to `tail`, reports the loss, and kills the process.
pub(super) fn crash(
    store: &mut LogWriter,
    tail: CrashTail,
    inbox: &mpsc::Receiver<DiskJob>,
    mut rng: ChaCha8Rng,
) -> ! {
    let begin = Instant::now();
    let mut held: Vec<DiskOperation> = Vec::new();
    let mut lost_records = 0;
    loop {
        let end = if lost_records > 0 {
            MIN_CRASH_DELAY
        } else {
            MAX_CRASH_DELAY
        };
        let Some(left) = end.checked_sub(begin.elapsed()) else {
            break;
        };
        match inbox.recv_timeout(left) {
            Ok(DiskJob::Write(pieces)) => {
                for piece in pieces {
                    if let DiskOperation::Frames { starts, .. } = &piece {
                        lost_records += starts.len() as u64;
                    }
                    held.push(piece);
                }
            }
            Ok(DiskJob::Ail(_) | DiskJob::Crash(_)) => {}
            Err(_) => break,
        }
    }
    let mut torn_bytes = 0;
    if tail == CrashTail::Torn {
        torn_bytes = tear_pending_write(store, &held, &mut rng).unwrap_or(0) as u64;
    }
    let report = NodeReport::Crashing {
        lost_records,
        torn_bytes,
    };
    report.send_report();
    let _ = kill(Pid::this(), Signal::SIGKILL);
    process::abort()
}

/// Writes a prefix of `held` that ends inside a record or the first snapshot. Returns the number of bytes written.
fn tear_pending_write(
    store: &mut LogWriter,
    held: &[DiskOperation],
    rng: &mut ChaCha8Rng,
) -> std::io::Result<usize> {
    let mut log = Vec::new();
    let mut records = Vec::new();
    for piece in held {
        match piece {
            DiskOperation::Frames { bytes, starts, .. } => {
                records.extend(starts.iter().map(|start| log.len() + start));
                log.extend_from_slice(bytes);
            }
            DiskOperation::Snapshot { lsn, bytes } if records.is_empty() || rng.random() => {
                store.write(&log, Lsn(lsn.0 - 1))?;
                store.interrupt_snapshot(*lsn, bytes, rng.random())?;
                return Ok(log.len() + bytes.len());
            }
            // Nothing that follows a snapshot is written before it is durable.
            DiskOperation::Snapshot { .. } => break,
            DiskOperation::Release(_) => {}
        }
    }
    if records.is_empty() {
        return Ok(0);
    }
    let torn = rng.random_range(0..records.len());
    log.truncate(records.get(torn + 1).copied().unwrap_or(log.len()));
    let (begin, end) = (records[torn], log.len());
    let middle = (begin + HEADER_BYTES + end).div_ceil(2);
    match rng.random_range(0..3) {
        0 => log.truncate(rng.random_range(begin + 1..end)),
        // The length reached the disk, but the second half of the payload holds zeros or stale bytes.
        1 => log[middle..].fill(0),
        _ => log.copy_within(..end - middle, middle),
    }
    store.write(&log, Lsn(0))?;
    Ok(log.len())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng as _;

    use super::*;
    use crate::node::storage::{encode_record, open};
    use perjury_systems::wal::Decoder;

    const RECORD: [u8; 8] = [7; 8];

    fn frame(lsn: u64) -> DiskOperation {
        let (last, mut bytes) = (Lsn(lsn), Vec::new());
        encode_record(last, &RECORD, &mut Vec::new(), &mut bytes);
        DiskOperation::Frames {
            bytes,
            starts: vec![0],
            last,
        }
    }

    #[test]
    fn every_kind_of_torn_write_occurs_and_is_recoverable() {
        let mut kinds = BTreeSet::new();
        for seed in 0..40 {
            let folder = tempfile::tempdir().expect("a temporary folder");
            let open_with = |decoder| open::<[u8; 8]>(folder.path(), decoder).expect("no damage");
            let open = || open_with(Decoder::Correct);
            let snapshot = DiskOperation::Snapshot {
                lsn: Lsn(3),
                bytes: b"state".to_vec(),
            };
            let held = [frame(1), frame(2), snapshot, frame(4)];
            tear_pending_write(&mut open().store, &held, &mut ChaCha8Rng::seed_from_u64(seed))
                .expect("written");

            let mut opened = open_with(Decoder::IgnoresChecksum);
            assert!(opened.durable.records.iter().all(|(_, record)| *record == RECORD));
            opened.accept_torn_record().expect("written");
            assert_eq!(opened.durable, open().durable);
            kinds.insert(match opened.durable.records.last() {
                Some((_, [.., 0, 0, 0, 0])) => "zeros",
                _ if opened.ignored_damage => "older bytes",
                _ if opened.torn_bytes > 0 => "cut short",
                _ if opened.durable.snapshot.is_some() => "snapshot twice",
                _ => "rename lost",
            });
        }
        assert_eq!(kinds.len(), 5, "{kinds:?}");
    }
}
