//! Interned lists of numbers.

use std::hash::Hasher;

use rustc_hash::FxHasher;

const EMPTY: u32 = u32::MAX;

/// Assigns an ID to each distinct list. ID 0 is the empty list.
#[derive(Debug)]
pub(super) struct SliceInterner {
    elements: Vec<u32>,
    /// Per element: the cached ID of its list without it.
    shorter: Vec<u32>,
    /// The start offset of each list, plus a final end offset.
    starts: Vec<u32>,
    /// Open addressing, at most half full.
    slots: Vec<u32>,
}

impl SliceInterner {
    pub(super) fn new() -> Self {
        let mut slices = SliceInterner {
            elements: Vec::new(),
            shorter: Vec::new(),
            starts: vec![0],
            slots: vec![EMPTY; 64],
        };
        slices.intern(&[]);
        slices
    }

    pub(super) fn len(&self) -> usize {
        self.starts.len() - 1
    }

    /// A list by its number.
    #[inline]
    pub(super) fn get(&self, number: u32) -> &[u32] {
        let number = number as usize;
        &self.elements[self.starts[number] as usize..self.starts[number + 1] as usize]
    }

    /// Returns a list's ID, assigning one if it is new.
    pub(super) fn intern(&mut self, list: &[u32]) -> u32 {
        let mask = self.slots.len() - 1;
        let mut slot = hash(list) as usize & mask;
        while self.slots[slot] != EMPTY {
            if self.get(self.slots[slot]) == list {
                return self.slots[slot];
            }
            slot = (slot + 1) & mask;
        }
        let number = self.len() as u32;
        self.slots[slot] = number;
        self.elements.extend_from_slice(list);
        self.shorter.resize(self.elements.len(), EMPTY);
        self.starts.push(self.elements.len() as u32);
        if self.len() * 2 > self.slots.len() {
            self.grow();
        }
        number
    }

    /// The ID of the list with one element removed.
    #[inline]
    pub(super) fn without(&mut self, number: u32, place: usize) -> u32 {
        let at = self.starts[number as usize] as usize + place;
        if self.shorter[at] == EMPTY {
            let mut list = self.get(number).to_vec();
            list.remove(place);
            self.shorter[at] = self.intern(&list);
        }
        self.shorter[at]
    }

    /// Bytes that are allocated.
    pub(super) fn bytes(&self) -> usize {
        4 * (self.elements.capacity() + self.shorter.capacity() + self.starts.capacity() + self.slots.len())
    }

    fn grow(&mut self) {
        let size = self.slots.len() * 2;
        let mut slots = vec![EMPTY; size];
        for number in 0..self.len() as u32 {
            let mut slot = hash(self.get(number)) as usize & (size - 1);
            while slots[slot] != EMPTY {
                slot = (slot + 1) & (size - 1);
            }
            slots[slot] = number;
        }
        self.slots = slots;
    }
}

fn hash(list: &[u32]) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write_u64(list.len() as u64);
    for element in list {
        hasher.write_u32(*element);
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_distinct_list_has_one_id() {
        let mut slices = SliceInterner::new();
        assert_eq!(slices.intern(&[]), 0);
        let numbers: Vec<u32> = (0..5000)
            .map(|element| slices.intern(&[element, element / 2]))
            .collect();
        for (element, number) in (0..5000).zip(numbers) {
            assert_eq!(slices.intern(&[element, element / 2]), number);
            assert_eq!(slices.get(number), [element, element / 2]);
        }
        assert_eq!(slices.len(), 5001);
        let list = slices.intern(&[7, 8, 9]);
        for _ in 0..2 {
            let shorter = slices.without(list, 1);
            assert_eq!(slices.get(shorter), [7, 9]);
        }
    }
}
