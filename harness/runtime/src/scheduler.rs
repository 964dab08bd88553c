//! The interface of a test's scheduler.

use std::cell::RefCell;
use std::num::NonZeroU64;
use std::rc::Rc;
use std::time::{Duration, Instant, SystemTime};

/// Identifies a task of a [`Scheduler`].
pub type TaskId = NonZeroU64;

/// Runs tasks one at a time on the current thread, and advances the time when all of them wait.
pub trait Scheduler {
    /// The monotonic clock.
    fn now(&self) -> Instant;

    /// The wall clock.
    fn wall_clock(&self) -> SystemTime;

    /// Adds a task, which starts once the current one waits.
    fn spawn(&self, task: Box<dyn FnOnce()>);

    /// The task that is running.
    fn current(&self) -> TaskId;

    /// Suspends the current task until it is woken, or until the deadline. It may return earlier.
    fn park(&self, deadline: Option<Instant>);

    /// Wakes a task, if it still exists.
    fn unpark(&self, task: TaskId);

    /// How long the control node needs for this much processor time.
    fn duration_of(&self, work: Duration) -> Duration;
}

thread_local! {
    static SCHEDULER: RefCell<Option<Rc<dyn Scheduler>>> = const { RefCell::new(None) };
}

pub(crate) fn installed() -> Option<Rc<dyn Scheduler>> {
    // A channel may be dropped while its thread's locals are destroyed.
    SCHEDULER.try_with(|slot| slot.borrow().clone()).ok().flatten()
}

/// Runs a function with a scheduler.
pub fn simulate<T>(scheduler: Rc<dyn Scheduler>, run: impl FnOnce() -> T) -> T {
    struct Restore(Option<Rc<dyn Scheduler>>);

    impl Drop for Restore {
        fn drop(&mut self) {
            drop(SCHEDULER.replace(self.0.take()));
        }
    }

    let _restore = Restore(SCHEDULER.replace(Some(scheduler)));
    run()
}

/// Whether time is virtual.
pub fn is_simulated() -> bool {
    installed().is_some()
}

/// In virtual time, spends this much processor time, and returns how long that took.
pub fn simulate_work(work: Duration) -> Option<Duration> {
    let scheduler = installed()?;
    let took = scheduler.duration_of(work);
    sleep(&*scheduler, took);
    Some(took)
}

pub(crate) fn sleep(scheduler: &dyn Scheduler, time: Duration) {
    let deadline = scheduler.now().checked_add(time);
    while deadline.is_none_or(|deadline| scheduler.now() < deadline) {
        scheduler.park(deadline);
    }
}
