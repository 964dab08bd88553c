//! One node: its process, its disk, its clock.

use std::any::Any;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use perjury_systems::driver::{Clocks, Driver};
use perjury_systems::marks::Marks;
use perjury_systems::replica::{MutantCounts, Output, Replica};
use rand_chacha::ChaCha8Rng;

use super::clock::Clock;
use super::disk::Disk;

/// A simulated machine. `driver` is `None` while its process is down.
#[derive(Debug)]
pub(crate) struct SimulatedNode<R: Replica> {
    pub(crate) driver: Option<Driver<R>>,
    pub(crate) disk: Disk<R>,
    pub(crate) clock: Clock,
    /// The machine's RNG, for boot times and crashes.
    pub(crate) rng: ChaCha8Rng,
    /// How often it was started.
    pub(crate) incarnation: u32,
    /// The number of fsyncs begun in this incarnation.
    pub(crate) syncs: u64,
    pub(crate) paused: bool,
    /// The node crashed on its own and is never restarted.
    pub(crate) dead: bool,
    /// Its disk was emptied.
    pub(crate) wiped: bool,
    /// The node must stay down for now.
    pub(crate) barred: bool,
    /// It is to be killed in the middle of its next step.
    pub(crate) kill_in_next_step: bool,
    /// The time of the next timer poll, or `u64::MAX` for none.
    pub(crate) timer_poll_at: u64,
    /// The tickets of pending requests, by request ID.
    pub(crate) waiting: BTreeMap<u64, u64>,
    pub(crate) next_request: u64,
    /// The term that it claims to lead; kept up to date with its steps.
    pub(crate) claim: Option<u64>,
    /// Steps since a clock fault was last injected or healed.
    pub(crate) steps_on_clock: u64,
    /// The mutant's counters from earlier incarnations.
    pub(crate) counts: MutantCounts,
    /// The marks that earlier incarnations reached.
    marks: Marks,
}

impl<R: Replica> SimulatedNode<R> {
    pub(crate) fn new(clock: Clock, segment: usize, rng: ChaCha8Rng) -> Self {
        SimulatedNode {
            driver: None,
            disk: Disk::new(segment),
            clock,
            rng,
            incarnation: 0,
            syncs: 0,
            paused: false,
            dead: false,
            wiped: false,
            barred: false,
            kill_in_next_step: false,
            timer_poll_at: u64::MAX,
            waiting: BTreeMap::new(),
            next_request: 0,
            claim: None,
            steps_on_clock: 0,
            counts: MutantCounts::default(),
            marks: Marks::default(),
        }
    }

    /// Calls the driver. If the protocol panics, returns the panic message, and the process counts as dead.
    pub(crate) fn run_driver(
        &mut self,
        now: u64,
        out: &mut Vec<Output<R>>,
        what: impl FnOnce(&mut Driver<R>, Clocks, &mut Vec<Output<R>>),
    ) -> Result<(), String> {
        let Some(driver) = &mut self.driver else {
            return Ok(());
        };
        let clocks = self.clock.read(now);
        self.steps_on_clock += 1;
        // Unwind safe: after a panic, the driver is dropped and the outputs are cleared.
        catch_unwind(AssertUnwindSafe(|| what(driver, clocks, out))).map_err(|panic| panic_message(&*panic))
    }

    /// Refreshes the leadership claim. Returns whether it changed.
    pub(crate) fn update_claim(&mut self) -> bool {
        let claim = self
            .driver
            .as_ref()
            .and_then(|driver| driver.replica().led_term());
        std::mem::replace(&mut self.claim, claim) != claim
    }

    /// Stops the process. Returns the tickets of its pending requests.
    pub(crate) fn stop(&mut self) -> Vec<u64> {
        if let Some(driver) = self.driver.take() {
            let counts = driver.replica().mutant_counts();
            self.counts.reached += counts.reached;
            self.counts.differed += counts.differed;
            self.marks = self.marks.and(driver.replica().marks());
        }
        self.paused = false;
        self.kill_in_next_step = false;
        self.timer_poll_at = u64::MAX;
        if !R::USER_DEFINED {
            self.next_request = 0;
        }
        self.syncs = 0;
        std::mem::take(&mut self.waiting).into_values().collect()
    }

    /// The marks that were reached so far.
    pub(crate) fn marks(&self) -> Marks {
        let now = self.driver.as_ref().map(|driver| driver.replica().marks());
        self.marks.and(now.unwrap_or_default())
    }

    /// The mutant's counters over all incarnations.
    pub(crate) fn mutant_counts(&self) -> MutantCounts {
        let now = self
            .driver
            .as_ref()
            .map(|driver| driver.replica().mutant_counts())
            .unwrap_or_default();
        MutantCounts {
            reached: self.counts.reached + now.reached,
            differed: self.counts.differed + now.differed,
        }
    }
}

pub(super) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    format!("panicked: {}", text.unwrap_or("without words"))
}
