//! The on-disk format of the write-ahead log.
//!
//! A log is a sequence of segments, each a sequence of frames:
//!
//! ```text
//! ┌───────────┬───────────┬───────────┬──────────────┐
//! │ lsn   u64 │ len   u32 │ crc   u32 │ payload      │   little-endian; crc over lsn, len and payload
//! └───────────┴───────────┴───────────┴──────────────┘
//! ```
//!
//! Positions increase by one per frame, also across segments. A truncated frame, or one with a wrong checksum, ends the
//! log if nothing valid follows it. In that case a crash tore the last write, which was not fsynced, so no output of
//! the node depended on it. If a valid frame or another segment follows, a durable record is corrupt and the node must
//! not start: truncating the log there would lose acknowledged state (Alagappan et al., Protocol-Aware Recovery, FAST
//! 2018).

use std::fmt;

use crate::ids::Lsn;

/// Bytes before the payload.
pub const HEADER_BYTES: usize = 16;

/// The maximum payload of a frame. A greater length field means corruption.
pub const MAX_PAYLOAD_BYTES: usize = 64 << 20;

/// Appends a frame to `out`.
///
/// # Panics
/// If the payload is longer than [`MAX_PAYLOAD_BYTES`].
pub fn encode(lsn: Lsn, payload: &[u8], out: &mut Vec<u8>) {
    assert!(
        payload.len() <= MAX_PAYLOAD_BYTES,
        "a record of {} bytes is too long for the log",
        payload.len()
    );
    let length = (payload.len() as u32).to_le_bytes();
    let position = lsn.0.to_le_bytes();
    out.extend_from_slice(&position);
    out.extend_from_slice(&length);
    out.extend_from_slice(&checksum(&position, &length, payload).to_le_bytes());
    out.extend_from_slice(payload);
}

fn checksum(position: &[u8], length: &[u8], payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(position);
    hasher.update(length);
    hasher.update(payload);
    hasher.finalize()
}

/// How a starting node reads its log. Only mutants use anything but `Correct`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decoder {
    /// As this module describes.
    Correct,
    /// Truncates the log at a corrupt record in the middle, which loses acknowledged writes.
    TruncatesAtDamage,
    /// Accepts a last record whose checksum is wrong.
    IgnoresChecksum,
    /// Accepts a valid frame whatever its position.
    IgnoresPositions,
    /// Treats an incomplete header as corruption.
    NeedsWholeHeader,
}

impl Decoder {
    /// The payload of the torn frame at the start of `tail`, if this decoder accepts it as the record at `next`.
    pub fn salvage(self, tail: &[u8], next: Lsn) -> Option<&[u8]> {
        let (header, rest) = tail.split_at_checked(HEADER_BYTES)?;
        let length = u32::from_le_bytes(header[8..12].try_into().ok()?) as usize;
        let accepts = self == Decoder::IgnoresChecksum && header[..8] == next.0.to_le_bytes();
        rest.get(..length).filter(|_| accepts)
    }
}

/// How a segment ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SegmentEnd {
    /// With its last frame.
    Clean,
    /// With a frame at this byte that is truncated or corrupt, and nothing valid after it.
    Torn(usize),
}

/// A durable record is corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CorruptRecord {
    /// The byte at which the corrupt frame begins.
    pub offset: usize,
    /// The last position that was read before it.
    pub after: Lsn,
}

impl fmt::Display for CorruptRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the record after position {} is corrupt at byte {}",
            self.after.0, self.offset
        )
    }
}

impl std::error::Error for CorruptRecord {}

/// The frames of one segment: positions and payloads, in order, and how it ends.
pub type Frames<'a> = (Vec<(Lsn, &'a [u8])>, SegmentEnd);

/// Reads a segment. `last` says whether it is the newest, which is the only one whose end may be torn.
///
/// # Errors
/// [`CorruptRecord`], if a frame is corrupt in a way that a crash cannot explain.
pub fn scan(segment: &[u8], last: bool) -> Result<Frames<'_>, CorruptRecord> {
    scan_with(Decoder::Correct, segment, last)
}

/// Like [`scan`], with a decoder that may be a mutant's.
///
/// # Errors
/// [`CorruptRecord`], if the decoder considers a frame corrupt.
pub fn scan_with(decoder: Decoder, segment: &[u8], last: bool) -> Result<Frames<'_>, CorruptRecord> {
    let mut frames: Vec<(Lsn, &[u8])> = Vec::new();
    let mut offset = 0;
    while offset < segment.len() {
        let after = frames.last().map_or(Lsn(0), |(lsn, _)| *lsn);
        let any_position = frames.is_empty() || decoder == Decoder::IgnoresPositions;
        let may_be_torn = decoder != Decoder::NeedsWholeHeader || segment.len() - offset >= HEADER_BYTES;
        match read_frame(&segment[offset..]) {
            Some((lsn, payload)) if any_position || lsn.0 == after.0 + 1 => {
                frames.push((lsn, payload));
                offset += HEADER_BYTES + payload.len();
            }
            _ if last && may_be_torn && !any_frame(&segment[offset + 1..], after) => {
                return Ok((frames, SegmentEnd::Torn(offset)));
            }
            _ => return Err(CorruptRecord { offset, after }),
        }
    }
    Ok((frames, SegmentEnd::Clean))
}

fn read_frame(bytes: &[u8]) -> Option<(Lsn, &[u8])> {
    let position: [u8; 8] = bytes.get(..8)?.try_into().ok()?;
    let length: [u8; 4] = bytes.get(8..12)?.try_into().ok()?;
    let crc: [u8; 4] = bytes.get(12..HEADER_BYTES)?.try_into().ok()?;
    let size = u32::from_le_bytes(length) as usize;
    if size > MAX_PAYLOAD_BYTES {
        return None;
    }
    let payload = bytes.get(HEADER_BYTES..HEADER_BYTES + size)?;
    (checksum(&position, &length, payload) == u32::from_le_bytes(crc))
        .then(|| (Lsn(u64::from_le_bytes(position)), payload))
}

/// Whether a valid frame with a later position starts at any byte. Frames of one write have nearby positions, so
/// distant ones are coincidences; skipping them keeps the scan fast.
fn any_frame(bytes: &[u8], after: Lsn) -> bool {
    // Before the first frame, the segment may begin at any position that a log can reach.
    let near: u64 = if after == Lsn(0) { 1 << 40 } else { 1 << 24 };
    (0..bytes.len().saturating_sub(HEADER_BYTES - 1)).any(|start| {
        let position = u64::from_le_bytes(bytes[start..start + 8].try_into().expect("eight bytes"));
        position > after.0 && position - after.0 < near && read_frame(&bytes[start..]).is_some()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(payloads: &[&[u8]]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (index, payload) in payloads.iter().enumerate() {
            encode(Lsn(index as u64 + 1), payload, &mut bytes);
        }
        bytes
    }

    #[test]
    fn reads_back_what_was_written() {
        let bytes = log(&[b"one", b"", b"three"]);
        let (frames, end) = scan(&bytes, true).expect("no damage");
        assert_eq!(frames, [(Lsn(1), &b"one"[..]), (Lsn(2), b""), (Lsn(3), b"three")]);
        assert_eq!(end, SegmentEnd::Clean);
    }

    #[test]
    fn a_torn_last_record_ends_the_log_wherever_it_is_torn() {
        let whole = log(&[b"one", b"two", b"three"]);
        let second = log(&[b"one", b"two"]).len();
        for cut in second + 1..whole.len() {
            let (frames, end) = scan(&whole[..cut], true).expect("torn, not corrupt");
            assert_eq!(
                (frames.len(), end),
                (2, SegmentEnd::Torn(second)),
                "cut at byte {cut}"
            );
        }
    }

    #[test]
    fn corruption_in_the_middle_of_the_log_is_an_error() {
        let whole = log(&[b"one", b"two", b"three"]);
        let first = log(&[b"one"]).len();
        let second = log(&[b"one", b"two"]).len();
        for byte in first..second {
            let mut damaged = whole.clone();
            damaged[byte] ^= 0x10;
            assert_eq!(
                scan(&damaged, true),
                Err(CorruptRecord {
                    offset: first,
                    after: Lsn(1)
                }),
                "byte {byte}"
            );
        }
    }

    #[test]
    fn corruption_of_a_segments_first_record_is_an_error_at_any_position() {
        let mut bytes = Vec::new();
        encode(Lsn(1 << 30), b"one", &mut bytes);
        encode(Lsn((1 << 30) + 1), b"two", &mut bytes);
        bytes[HEADER_BYTES] ^= 0x10;
        assert!(scan(&bytes, true).is_err());
    }

    #[test]
    fn an_older_segment_may_not_be_torn() {
        let bytes = log(&[b"one", b"two"]);
        assert!(scan(&bytes[..bytes.len() - 1], false).is_err());
    }
}
