//! A link that holds every message until it is explicitly released.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use perjury_nemesis::Link;

use crate::node::FRAME_HEADER_BYTES;

/// Identifies a message on a link: its kind's index, and its 1-based ordinal within that kind.
pub type Nth = (usize, u32);

/// The arrival times of each message, one per delivery.
pub type Arrivals = BTreeMap<Nth, Vec<Instant>>;

/// The schedule that all links share while they hold messages back.
#[derive(Debug)]
pub struct HoldSchedule {
    /// The arrivals on each link.
    pub arrivals: BTreeMap<Link, Arrivals>,
    /// The current time.
    now: Mutex<Instant>,
}

impl HoldSchedule {
    /// Creates a schedule with these arrivals, starting at `now`.
    pub fn new(arrivals: BTreeMap<Link, Arrivals>, now: Instant) -> Arc<Self> {
        let now = Mutex::new(now);
        Arc::new(HoldSchedule { arrivals, now })
    }

    /// Advances the clock that held messages wait for.
    pub fn set_now(&self, now: Instant) {
        *self.now.lock().unwrap_or_else(PoisonError::into_inner) = now;
    }
}

/// The held messages of one link.
#[derive(Debug)]
pub(super) struct HeldMessages {
    holding: Arc<HoldSchedule>,
    link: Link,
    /// How many messages of each kind were sent.
    sent: BTreeMap<usize, u32>,
    /// The frames that are scheduled to arrive.
    frames: BTreeMap<Nth, Vec<u8>>,
}

impl HeldMessages {
    pub fn new(holding: &Arc<HoldSchedule>, link: Link) -> Self {
        HeldMessages {
            holding: Arc::clone(holding),
            link,
            sent: BTreeMap::new(),
            frames: BTreeMap::new(),
        }
    }

    /// Holds a frame, and returns the current time and its arrival times.
    pub fn hold_frame(&mut self, frame: &[u8]) -> (Instant, &[Instant]) {
        // Postcard encodes the variant index first. It takes one byte, since no system has 128 message kinds.
        let kind = frame
            .get(FRAME_HEADER_BYTES)
            .map_or(usize::MAX, |number| usize::from(*number));
        let count = self.sent.entry(kind).or_default();
        *count += 1;
        let nth = (kind, *count);
        let arrivals = self.holding.arrivals.get(&self.link);
        let arrivals = arrivals.and_then(|known| known.get(&nth));
        if arrivals.is_some() {
            self.frames.insert(nth, frame.to_vec());
        }
        let now = *self.holding.now.lock().unwrap_or_else(PoisonError::into_inner);
        (now, arrivals.map_or(&[], Vec::as_slice))
    }

    /// The frame of a message, if it was sent.
    pub fn find_frame(&self, nth: Nth) -> Option<&[u8]> {
        self.frames.get(&nth).map(Vec::as_slice)
    }
}
