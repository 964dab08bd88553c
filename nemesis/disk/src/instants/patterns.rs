//! Finds many short sequences of bytes in one pass.

use rustc_hash::FxHashMap;

/// The last bytes of a stream, up to eight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Window {
    bits: u64,
    length: u32,
}

impl Window {
    fn push(self, byte: u8) -> Self {
        Window {
            bits: self.bits << 8 | u64::from(byte),
            length: self.length + u32::from(self.length < 8),
        }
    }

    fn last(self, length: u32) -> Self {
        Window {
            bits: self.bits & (u64::MAX >> (64 - 8 * length)),
            length,
        }
    }

    fn ending(self) -> usize {
        usize::from(self.bits as u16)
    }
}

/// A set of sequences, numbered from 0.
pub(super) struct Patterns {
    ids: FxHashMap<Window, usize>,
    /// For each pair of bytes, a bit for each length of a sequence that ends with it.
    lengths: Vec<u8>,
}

impl Patterns {
    pub fn new() -> Self {
        Patterns {
            ids: FxHashMap::default(),
            lengths: vec![0; 1 << 16],
        }
    }

    /// Returns the sequence's number.
    pub fn insert(&mut self, bytes: &[u8]) -> usize {
        let window = bytes.iter().copied().fold(Window::default(), Window::push);
        if window.length >= 2 {
            self.lengths[window.ending()] |= 1 << (window.length - 1);
        }
        let next = self.ids.len();
        *self.ids.entry(window).or_insert(next)
    }

    /// Continues a stream, and reports the sequences that end in `bytes`.
    pub fn scan(&self, mut window: Window, bytes: &[u8], mut found: impl FnMut(usize)) -> Window {
        for byte in bytes {
            window = window.push(*byte);
            // Small integers end in zeros, of which files have long runs.
            let mut lengths = if window.bits == 0 {
                0
            } else {
                self.lengths[window.ending()]
            };
            while lengths != 0 {
                let length = lengths.trailing_zeros() + 1;
                lengths &= lengths - 1;
                if length <= window.length
                    && let Some(id) = self.ids.get(&window.last(length))
                {
                    found(*id);
                }
            }
        }
        window
    }
}
