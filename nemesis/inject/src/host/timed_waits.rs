//! Waits until a wall-clock deadline, while the wall clock is skewed.
//!
//! `pthread_cond_timedwait` and its relatives take a deadline that the program computed from its skewed clock, and the kernel
//! would compare it with the real one. So the supervisor holds these calls and ends them by the skewed clock.
//!
//! A held thread is not in the kernel's wait queue and misses `FUTEX_WAKE`. It is released when the futex word changes, and at
//! intervals in case the word has changed back. That is a spurious wake-up, which futex(2) requires callers to tolerate.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant, SystemTime};

use nix::errno::Errno;
use nix::libc;

use super::seccomp::{Call, Condition, Reply, Rule};

/// How often held calls are checked.
pub const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The longest time for which a futex wait is held.
const SPURIOUS_WAKE_UP: Duration = Duration::from_millis(50);

/// The numbers of the calls in [`rules`].
pub const CALLS: [libc::c_long; 2] = [libc::SYS_futex, libc::SYS_clock_nanosleep];

/// The calls that wait until a time of `CLOCK_REALTIME`.
pub fn rules() -> Vec<Rule> {
    let operation = libc::FUTEX_WAIT_BITSET | libc::FUTEX_CLOCK_REALTIME;
    let futex = Condition::not_null(3).map(|has_deadline| {
        vec![
            Condition::number(libc::SYS_futex),
            Condition::argument(1, !libc::FUTEX_PRIVATE_FLAG, operation),
            has_deadline,
        ]
    });
    let sleep = vec![
        Condition::number(libc::SYS_clock_nanosleep),
        Condition::argument(0, !0, libc::CLOCK_REALTIME),
        Condition::argument(1, libc::TIMER_ABSTIME, libc::TIMER_ABSTIME),
    ];
    futex.into_iter().chain([sleep]).collect()
}

/// A call that the supervisor holds.
#[derive(Debug)]
pub struct TimedWait {
    pub call: Call,
    memory: File,
    /// The thread's `stat` in `/proc`.
    stat: File,
    /// Nanoseconds since 1970.
    deadline: i128,
    since: Instant,
}

impl TimedWait {
    /// None if the deadline is unreadable or invalid: such a call is left to the kernel.
    pub fn new(call: Call) -> Option<Self> {
        let memory = File::open(format!("/proc/{}/mem", call.thread)).ok()?;
        let stat = File::open(format!("/proc/{0}/task/{0}/stat", call.thread)).ok()?;
        let address = call.arguments[if call.number == libc::SYS_futex { 3 } else { 2 }];
        let mut fields = [[0; 8]; 2];
        memory.read_exact_at(fields.as_flattened_mut(), address).ok()?;
        let [seconds, nanos] = fields.map(|field| i128::from(i64::from_ne_bytes(field)));
        (seconds >= 0 && (0..1_000_000_000).contains(&nanos)).then(|| TimedWait {
            call,
            memory,
            stat,
            deadline: seconds * 1_000_000_000 + nanos,
            since: Instant::now(),
        })
    }

    /// The reply, once the wait is over. `offset_ms` is the clock's current skew, or none after it was healed.
    pub fn poll(&self, offset_ms: Option<i64>) -> Option<Reply> {
        self.result(offset_ms)
            .or_else(|| self.has_signal().then_some(Reply::Interrupt))
    }

    /// Whether a signal, a pause or a tracer waits for the thread. To defer those, the kernel changes its state from `S` to `D`.
    fn has_signal(&self) -> bool {
        // `ID (NAME) STATE`, followed by numbers.
        let mut start = [0; 64];
        self.stat.read_at(&mut start, 0).is_ok()
            && memchr::memrchr(b')', &start).is_some_and(|end| start[end..].starts_with(b") D"))
    }

    fn result(&self, offset_ms: Option<i64>) -> Option<Reply> {
        let Some(offset_ms) = offset_ms else {
            return Some(Reply::Continue);
        };
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as i128;
        let expired = now + i128::from(offset_ms) * 1_000_000 >= self.deadline;
        if self.call.number != libc::SYS_futex {
            return expired.then_some(Reply::Succeed);
        }
        let [address, _, expected, ..] = self.call.arguments;
        let mut word = [0; 4];
        if self.memory.read_exact_at(&mut word, address).is_err() {
            return Some(Reply::Continue);
        }
        if u32::from_ne_bytes(word) != expected as u32 {
            Some(Reply::Succeed)
        } else if expired {
            Some(Reply::Fail(Errno::ETIMEDOUT))
        } else {
            (self.since.elapsed() >= SPURIOUS_WAKE_UP).then_some(Reply::Succeed)
        }
    }
}
