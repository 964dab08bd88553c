//! The queue of events, in virtual time.

use std::collections::BTreeMap;

/// The capacity of `near`. When it is full, its later half moves to `far`.
const SORTED_EVENTS: usize = 128;

/// The search in `near` takes steps of this size, then single steps.
const STRIDE: usize = 8;

/// A priority queue by time. Simultaneous events are FIFO.
///
/// A cluster has a few dozen pending events, and a new one usually precedes all but a few. A sorted vector then beats a
/// heap: an insert is a short scan and move, and a pop needs no comparisons.
#[derive(Debug)]
pub(crate) struct EventQueue<T> {
    /// The earliest events, in reverse order of time.
    near: Vec<(u64, T)>,
    /// All later events, by time and sequence number.
    far: BTreeMap<(u64, i64), T>,
    /// Sequence numbers for `far`. `after` counts up for new events. `before` counts down for events evicted from
    /// `near`, which must precede simultaneous ones in `far`.
    after: i64,
    before: i64,
}

impl<T> Default for EventQueue<T> {
    fn default() -> Self {
        EventQueue {
            near: Vec::with_capacity(SORTED_EVENTS),
            far: BTreeMap::new(),
            after: 0,
            before: 0,
        }
    }
}

impl<T> EventQueue<T> {
    /// Schedules an event for `at`, in nanoseconds since the start.
    pub(crate) fn plan(&mut self, at: u64, event: T) {
        if self.near.len() == SORTED_EVENTS {
            self.make_room();
        }
        // `<=` keeps simultaneous events FIFO.
        let after_all = self.near.first().is_none_or(|(last, _)| *last <= at);
        if !after_all {
            self.near.insert(self.insertion_index(at), (at, event));
        } else if self.far.is_empty() {
            self.near.insert(0, (at, event));
        } else {
            self.far.insert((at, self.after), event);
            self.after += 1;
        }
    }

    /// The index in `near` for an event at `at`.
    fn insertion_index(&self, at: u64) -> usize {
        let mut later = &self.near[..];
        while let Some((rest, [(latest, _), ..])) = later.split_last_chunk::<STRIDE>()
            && *latest <= at
        {
            later = rest;
        }
        while let Some(((then, _), rest)) = later.split_last()
            && *then <= at
        {
            later = rest;
        }
        later.len()
    }

    /// Pops the earliest event and its time.
    pub(crate) fn next(&mut self) -> Option<(u64, T)> {
        if self.near.is_empty() {
            self.refill_near();
        }
        self.near.pop()
    }

    #[cold]
    fn make_room(&mut self) {
        let next = self.near.split_off(SORTED_EVENTS / 2);
        for (at, event) in std::mem::replace(&mut self.near, next) {
            self.before -= 1;
            self.far.insert((at, self.before), event);
        }
    }

    /// Moves the earliest events of `far` to `near`.
    #[cold]
    fn refill_near(&mut self) {
        while self.near.len() < SORTED_EVENTS / 2
            && let Some(((at, _), event)) = self.far.pop_first()
        {
            self.near.push((at, event));
        }
        self.near.reverse();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn simultaneous_events_are_fifo() {
        let mut queue = EventQueue::default();
        for (at, what) in [(5, 'c'), (3, 'a'), (5, 'd'), (3, 'b')] {
            queue.plan(at, what);
        }
        assert_eq!(queue.next(), Some((3, 'a')));
        queue.plan(5, 'e');
        let rest: Vec<(u64, char)> = std::iter::from_fn(|| queue.next()).collect();
        assert_eq!(rest, [(3, 'b'), (5, 'c'), (5, 'd'), (5, 'e')]);
    }

    #[test]
    fn events_are_ordered_by_time_then_insertion() {
        let mut queue = EventQueue::default();
        let mut planned = BTreeSet::new();
        let mut random = 1_u64;
        let mut now = 0;
        for round in 0..20_000_usize {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            // Mixes near and distant times, with many ties. The queue alternately drains and grows.
            let at = now
                + if random >> 62 == 0 {
                    random >> 54
                } else {
                    random >> 60
                };
            queue.plan(at, round);
            planned.insert((at, round));
            let pop_weight = 3 - (round as u64 / 2_000) % 2 * 2;
            while random >> 32 & 3 < pop_weight {
                let next = queue.next();
                assert_eq!(next, planned.pop_first());
                now = next.map_or(now, |(at, _)| at);
                random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            }
        }
        assert!(planned.len() > SORTED_EVENTS);
        assert!(std::iter::from_fn(|| queue.next()).eq(planned));
    }
}
