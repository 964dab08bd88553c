//! A hash table from the values of a register to the times at which each was written and read.

/// Positions are shifted by one, so that 0 is before everything, and are less than this.
pub(crate) const NEVER: u32 = (1 << 31) - 1;
pub(crate) const NONE: u32 = u32::MAX;

/// The state that is kept for a value: its cluster, with the ends of its zone.
#[derive(Clone, Copy)]
pub(crate) struct ValueSlot {
    pub(crate) value: i64,
    /// The earliest completion; none if nobody wrote or read it.
    pub(crate) first: u32,
    /// The latest and the earliest invocation.
    pub(crate) last: u32,
    pub(crate) begun: u32,
    /// Whether somebody wrote it.
    pub(crate) written: bool,
    /// Whether a read of it completed before its write was invoked.
    pub(crate) read_before_write: bool,
}

pub(crate) const EMPTY: ValueSlot = ValueSlot {
    value: 0,
    first: NONE,
    last: 0,
    begun: NONE,
    written: false,
    read_before_write: false,
};

impl ValueSlot {
    pub(crate) fn is_empty(&self) -> bool {
        self.first == NONE
    }

    /// Whether the value is here, or may come here. Nobody can predict which of the two it is; so there is one branch
    /// for both.
    fn fits_value(&self, value: i64) -> bool {
        let (differs, taken) = (self.value ^ value, i64::from(!self.first));
        // The sign of a number together with that of its opposite tells whether it is not zero.
        (differs | differs.wrapping_neg()) & taken.wrapping_neg() >= 0
    }

    /// Adds an operation. They come in the order of their invocations.
    pub(crate) fn add(&mut self, invoked: u32, returned: u32, writes: bool) {
        self.read_before_write |= writes & (self.first < invoked);
        self.written |= writes;
        self.first = self.first.min(returned);
        self.begun = self.begun.min(invoked);
        self.last = invoked;
    }

    /// Adds reads that were kept elsewhere.
    pub(crate) fn join(&mut self, other: &ValueSlot) {
        self.first = self.first.min(other.first);
        self.begun = self.begun.min(other.begun);
        self.last = self.last.max(other.last);
    }
}

/// Values by open addressing. Values that follow each other have homes that follow each other, so that what was
/// written one after the other lies together; if that crowds, they are scattered.
#[derive(Default)]
pub(crate) struct SlotTable {
    pub(crate) slots: Vec<ValueSlot>,
    pub(crate) used: usize,
    /// How many values there may be before it grows.
    capacity: usize,
    /// How many bits of a value say nothing, since the values of a key are that far apart.
    shift: u32,
    scattered: bool,
}

/// The longest way from a value's home before values are scattered.
const MAX_PROBE_LENGTH: usize = 32;

impl SlotTable {
    fn home_slot(&self, value: i64) -> usize {
        let value = value as u64;
        let hash = if self.scattered {
            (value ^ value >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 24
        } else {
            value >> self.shift
        };
        hash as usize & (self.slots.len() - 1)
    }

    /// The slot of a value, which is there from now on, even if the slot is still empty.
    pub(crate) fn find(&mut self, value: i64) -> &mut ValueSlot {
        let home = if self.used < self.capacity {
            self.home_slot(value)
        } else {
            usize::MAX
        };
        let place = match self.slots.get(home) {
            Some(slot) if slot.fits_value(value) => home,
            _ => self.probe_for(value),
        };
        let slot = &mut self.slots[place];
        self.used += usize::from(slot.is_empty());
        slot.value = value;
        slot
    }

    /// Where a value is that is not at home, or may come.
    #[inline(never)]
    fn probe_for(&mut self, value: i64) -> usize {
        if self.used >= self.capacity {
            self.rebuild((self.slots.len() * 2).max(64));
        }
        loop {
            let mut place = self.home_slot(value);
            let mut steps = 0;
            while self.scattered || steps < MAX_PROBE_LENGTH {
                if self.slots[place].fits_value(value) {
                    return place;
                }
                place = (place + 1) & (self.slots.len() - 1);
                steps += 1;
            }
            self.scattered = true;
            self.rebuild(self.slots.len());
        }
    }

    /// Makes room for about so many values, of which some are there already.
    pub(crate) fn reserve(&mut self, values: usize) {
        let room = (values / 2 * 3).next_power_of_two();
        if room > self.slots.len() {
            self.rebuild(room);
        }
    }

    fn rebuild(&mut self, room: usize) {
        let (low, high) = self.values().fold((i64::MAX, i64::MIN), |(low, high), slot| {
            (low.min(slot.value), high.max(slot.value))
        });
        let apart = high.wrapping_sub(low) as u64 / (self.used as u64).max(1);
        self.shift = apart.max(1).ilog2();
        let old = std::mem::replace(&mut self.slots, vec![EMPTY; room]);
        self.used = 0;
        self.capacity = room / 4 * if self.scattered { 2 } else { 3 };
        for slot in old.into_iter().filter(|slot| !slot.is_empty()) {
            *self.find(slot.value) = slot;
        }
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &ValueSlot> {
        self.slots.iter().filter(|slot| !slot.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_found_again_however_they_crowd() {
        for step in [1, 64, 4096, 1 << 40, -7] {
            let mut table = SlotTable::default();
            for round in 0..2 {
                for number in 0..5000i64 {
                    let slot = table.find(number * step);
                    assert_eq!(slot.is_empty(), round == 0, "{number} × {step}");
                    slot.add(2 * number as u32, 2 * number as u32 + 1, true);
                }
            }
            assert_eq!((table.used, table.values().count()), (5000, 5000));
            assert!(
                table.slots.len() <= 1 << 16,
                "{step} takes {} slots",
                table.slots.len()
            );
        }
    }
}
