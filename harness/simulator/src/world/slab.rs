//! A slab that stores values until they are taken out.

const MAX_ENTRIES: usize = 1 << 24;

/// Stores each value in a fixed slot, so that it is moved only on insertion and removal.
#[derive(Debug)]
pub(crate) struct Slab<T> {
    things: Vec<Option<T>>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Slab {
            things: Vec::new(),
            free: Vec::new(),
        }
    }
}

impl<T> Slab<T> {
    /// Stores a value and returns its slot.
    ///
    /// # Panics
    /// If the slab already holds `MAX_ENTRIES` values. The event limit should prevent that.
    pub(crate) fn insert(&mut self, value: T) -> u32 {
        match self.free.pop() {
            Some(slot) => {
                self.things[slot as usize] = Some(value);
                slot
            }
            None => {
                assert!(self.things.len() < MAX_ENTRIES, "too much is kept at a time");
                self.things.push(Some(value));
                (self.things.len() - 1) as u32
            }
        }
    }

    /// Removes a value and frees its slot.
    pub(crate) fn remove(&mut self, slot: u32) -> Option<T> {
        let value = self.things[slot as usize].take()?;
        self.free.push(slot);
        Some(value)
    }
}
