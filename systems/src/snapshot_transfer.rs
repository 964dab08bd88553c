//! Reassembles a snapshot that another node sends in chunks.

use crate::replica::NodeId;

/// The maximum size of a received snapshot, in bytes.
const MAX_BYTES: usize = 1 << 30;

/// One piece of a snapshot, as a message carries it.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    /// Where it begins, in bytes.
    pub(crate) offset: u64,
    pub(crate) data: Vec<u8>,
    /// Whether it is the last one.
    pub(crate) done: bool,
}

impl Chunk {
    /// At most `length` bytes of `bytes`, from `offset` on.
    pub(crate) fn of(bytes: &[u8], offset: u64, length: usize) -> Self {
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
        let end = start.saturating_add(length).min(bytes.len());
        Chunk {
            offset: start as u64,
            data: bytes[start..end].to_vec(),
            done: end == bytes.len(),
        }
    }
}

/// A partly received snapshot, identified by a label of type `L`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IncomingSnapshot<L> {
    from: NodeId,
    label: L,
    bytes: Vec<u8>,
}

/// The result of receiving a chunk.
pub(crate) enum ChunkResult {
    /// The next offset needed.
    Wanted(u64),
    /// The snapshot is complete.
    Whole(Vec<u8>),
}

impl<L: PartialEq> IncomingSnapshot<L> {
    pub(crate) fn label(&self) -> &L {
        &self.label
    }

    pub(crate) fn next_offset(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Adds a chunk. A chunk of another snapshot restarts the transfer, and an out-of-order chunk is ignored.
    pub(crate) fn add_chunk(
        arriving: &mut Option<Self>,
        from: NodeId,
        label: L,
        chunk: &Chunk,
    ) -> ChunkResult {
        let same = |incoming: &Self| incoming.from == from && incoming.label == label;
        let mut incoming = arriving.take().filter(same).unwrap_or(IncomingSnapshot {
            from,
            label,
            bytes: Vec::new(),
        });
        let fits = incoming.bytes.len() + chunk.data.len() <= MAX_BYTES;
        if chunk.offset == incoming.bytes.len() as u64 && fits {
            incoming.bytes.extend_from_slice(&chunk.data);
            if chunk.done {
                return ChunkResult::Whole(incoming.bytes);
            }
        }
        let wanted = incoming.next_offset();
        *arriving = Some(incoming);
        ChunkResult::Wanted(wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reassembly_tolerates_lost_duplicated_and_interleaved_chunks() {
        let (one, two) = (b"0123456789".to_vec(), b"abcdefghij".to_vec());
        let mut arriving = None;
        let mut wanted = 0;
        let mut give = |label: u8, bytes: &[u8], offset| match IncomingSnapshot::add_chunk(
            &mut arriving,
            NodeId(1),
            label,
            &Chunk::of(bytes, offset, 4),
        ) {
            ChunkResult::Wanted(next) => {
                wanted = next;
                None
            }
            ChunkResult::Whole(bytes) => Some(bytes),
        };
        assert_eq!(give(1, &one, 0), None);
        assert_eq!(give(1, &one, 8), None, "the second was lost");
        assert_eq!(give(2, &two, 4), None, "a new snapshot must start at offset 0");
        assert_eq!(give(1, &one, 0), None);
        assert_eq!(give(1, &one, 0), None, "it came twice");
        assert_eq!(give(1, &one, 4), None);
        assert_eq!(give(1, &one, 8), Some(one.clone()));
        assert_eq!(wanted, 8);
    }
}
