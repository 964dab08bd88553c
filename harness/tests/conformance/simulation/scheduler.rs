//! Runs the threads of the control node and of all processes as coroutines, in virtual time.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::{Duration, Instant, SystemTime};

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use perjury_runtime::TaskId;

/// The thread that began the simulation. It has no coroutine, and runs the others while it waits.
const MAIN: usize = 1;

/// Each reading advances the clock, so that a loop that polls it ends.
const READING_NS: u64 = 100;

/// A simulation that lasts longer hangs.
const WATCHDOG_NS: u64 = 3_600_000_000_000;

const STACK_BYTES: usize = 1 << 20;

/// The control node is 0.
pub type ProcessId = usize;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum State {
    Running,
    Paused,
    Dead,
}

#[derive(Default)]
struct Task {
    process: ProcessId,
    /// `None` while it runs, and after its end.
    coroutine: Option<Coroutine<(), (), ()>>,
    is_ready: bool,
    deadline_ns: Option<u64>,
}

#[derive(Default)]
struct Queues {
    /// By id, which starts at 1.
    tasks: Vec<Task>,
    processes: Vec<State>,
    ready: VecDeque<usize>,
    /// The tasks that became ready while their process was paused.
    deferred: Vec<usize>,
    timers: BinaryHeap<Reverse<(u64, usize)>>,
}

pub struct Scheduler {
    origin: Instant,
    now_ns: Cell<u64>,
    current: Cell<usize>,
    queues: RefCell<Queues>,
    /// The control node needs this many times its processor time.
    slowdown: u32,
}

thread_local! {
    /// That of the running coroutine.
    static YIELDER: Cell<*const Yielder<(), ()>> = const { Cell::new(std::ptr::null()) };
    static SPARE_STACKS: RefCell<Vec<DefaultStack>> = RefCell::default();
}

#[expect(unsafe_code, reason = "the code that waits has no parameter for the yielder")]
fn suspend() {
    let yielder = YIELDER.get();
    // SAFETY: Only a coroutine calls this. Each one sets the pointer when it starts and here, and its yielder lives as long as it does.
    unsafe { (*yielder).suspend(()) };
    YIELDER.set(yielder);
}

impl Scheduler {
    pub fn new(slowdown: u32) -> Self {
        let mut queues = Queues::default();
        queues.tasks.resize_with(MAIN + 1, Task::default);
        queues.processes.push(State::Running);
        Scheduler {
            origin: Instant::now(),
            now_ns: Cell::new(0),
            current: Cell::new(MAIN),
            queues: RefCell::new(queues),
            slowdown,
        }
    }

    pub fn add_process(&self) -> ProcessId {
        let processes = &mut self.queues.borrow_mut().processes;
        processes.push(State::Running);
        processes.len() - 1
    }

    pub fn current_process(&self) -> ProcessId {
        self.queues.borrow().tasks[self.current.get()].process
    }

    pub fn state(&self, process: ProcessId) -> State {
        self.queues.borrow().processes[process]
    }

    pub fn spawn_in(&self, process: ProcessId, run: Box<dyn FnOnce()>) {
        if self.state(process) == State::Dead {
            return;
        }
        let stack = SPARE_STACKS.with_borrow_mut(Vec::pop);
        let stack = stack.unwrap_or_else(|| DefaultStack::new(STACK_BYTES).expect("memory for a stack"));
        let coroutine = Coroutine::with_stack(stack, |yielder: &Yielder<(), ()>, ()| {
            YIELDER.set(yielder);
            run();
        });
        let queues = &mut *self.queues.borrow_mut();
        queues.ready.push_back(queues.tasks.len());
        queues.tasks.push(Task {
            process,
            coroutine: Some(coroutine),
            is_ready: true,
            deadline_ns: None,
        });
    }

    /// Pauses, resumes or kills a process. A task that kills its own process ends when it next waits.
    pub fn set_state(&self, process: ProcessId, state: State) {
        let mut queues = self.queues.borrow_mut();
        if queues.processes[process] == State::Dead {
            return;
        }
        queues.processes[process] = state;
        let deferred = std::mem::take(&mut queues.deferred);
        queues.ready.extend(deferred);
        let tasks = queues.tasks.iter_mut();
        let ended = tasks.filter(|task| task.process == process && state == State::Dead);
        let ended = Vec::from_iter(ended.filter_map(|task| task.coroutine.take()));
        // Unwinding closes their sockets and channels, which wakes other tasks.
        drop(queues);
        ended.into_iter().for_each(end);
    }

    /// Ends every task.
    pub fn shut_down(&self) {
        let processes = self.queues.borrow().processes.len();
        for process in (0..processes).rev() {
            self.set_state(process, State::Dead);
        }
    }

    /// The next task that can run. It advances the time if necessary.
    fn next_task(&self) -> usize {
        let queues = &mut *self.queues.borrow_mut();
        loop {
            while let Some(id) = queues.ready.pop_front() {
                let task = &mut queues.tasks[id];
                if queues.processes[task.process] == State::Paused {
                    queues.deferred.push(id);
                } else {
                    (task.is_ready, task.deadline_ns) = (false, None);
                    return id;
                }
            }
            let Reverse((at_ns, id)) = queues.timers.pop().expect("deadlock: no task has a deadline");
            if queues.tasks[id].deadline_ns == Some(at_ns) {
                assert!(at_ns < WATCHDOG_NS, "the run hangs");
                self.now_ns.set(self.now_ns.get().max(at_ns));
                queues.wake(id);
            }
        }
    }

    fn run_task(&self, id: usize) {
        let Some(mut coroutine) = self.queues.borrow_mut().tasks[id].coroutine.take() else {
            return;
        };
        self.current.set(id);
        let is_waiting = matches!(coroutine.resume(()), CoroutineResult::Yield(()));
        let goes_on = is_waiting && self.state(self.current_process()) != State::Dead;
        self.current.set(MAIN);
        match goes_on {
            true => self.queues.borrow_mut().tasks[id].coroutine = Some(coroutine),
            false => end(coroutine),
        }
    }
}

fn end(mut coroutine: Coroutine<(), (), ()>) {
    coroutine.force_unwind();
    SPARE_STACKS.with_borrow_mut(|stacks| stacks.push(coroutine.into_stack()));
}

impl Queues {
    fn wake(&mut self, id: usize) {
        if !std::mem::replace(&mut self.tasks[id].is_ready, true) {
            self.ready.push_back(id);
        }
    }
}

impl perjury_runtime::Scheduler for Scheduler {
    fn now(&self) -> Instant {
        self.now_ns.set(self.now_ns.get() + READING_NS);
        assert!(self.now_ns.get() < 2 * WATCHDOG_NS, "the run hangs");
        self.origin + Duration::from_nanos(self.now_ns.get())
    }

    fn wall_clock(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + (self.now() - self.origin)
    }

    fn spawn(&self, task: Box<dyn FnOnce()>) {
        self.spawn_in(self.current_process(), task);
    }

    fn current(&self) -> TaskId {
        TaskId::new(self.current.get() as u64).expect("ids start at 1")
    }

    fn park(&self, deadline: Option<Instant>) {
        // During unwinding, `current` and the yielder may belong to another task, or to one that is gone.
        assert!(
            !std::thread::panicking(),
            "a destructor cannot wait in a simulation"
        );
        let id = self.current.get();
        if let Some(deadline) = deadline {
            let at_ns = u64::try_from((deadline - self.origin).as_nanos()).unwrap_or(u64::MAX);
            let mut queues = self.queues.borrow_mut();
            queues.tasks[id].deadline_ns = Some(at_ns);
            queues.timers.push(Reverse((at_ns, id)));
        }
        if id != MAIN {
            return suspend();
        }
        loop {
            match self.next_task() {
                MAIN => return,
                id => self.run_task(id),
            }
        }
    }

    fn unpark(&self, task: TaskId) {
        self.queues.borrow_mut().wake(task.get() as usize);
    }

    fn duration_of(&self, work: Duration) -> Duration {
        work * self.slowdown
    }
}
