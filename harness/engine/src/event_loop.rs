//! The event loop of every test but those of the simulator. It passes inputs to the runner, and the runner's actions to a cluster.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use perjury_nemesis::ResolvedFault;
use perjury_runner::{Action, Answer, Attempt, ClusterView, Input, Notice, Phase};
use perjury_runtime::Instant;
use perjury_runtime::mpsc::Sender;
use perjury_workloads::Call;

/// The most events handled in a row, so that busy nodes cannot starve timers, faults and Ctrl-C.
const BATCH: usize = 256;

const LONGEST_WAIT: Duration = Duration::from_secs(1);

/// One step of the runner: time in nanoseconds since the start, an input, and where to put the actions.
pub type Step<'a> = &'a mut dyn FnMut(u64, Input, &mut Vec<Action>);

/// A handle that interrupts a run from another thread.
#[derive(Clone)]
pub struct Interrupter(Arc<dyn Fn() + Send + Sync>);

impl Interrupter {
    /// A handle that calls `interrupt`.
    pub fn new(interrupt: impl Fn() + Send + Sync + 'static) -> Self {
        Interrupter(Arc::new(interrupt))
    }

    /// A handle that sends an event to a cluster's queue.
    pub fn from_sender<E: Send + 'static>(events: Sender<E>, event: fn() -> E) -> Self {
        // Sending fails only if the run is over.
        Interrupter(Arc::new(move || drop(events.send(event()))))
    }

    /// Makes the runner heal all faults and stop, so that the history so far is checked.
    pub fn interrupt(&self) {
        (self.0)();
    }
}

/// A cluster as the loop sees it. Results go into the inbox, at once or later.
pub trait Cluster {
    /// Sends a client's request.
    fn send(&mut self, attempt: Attempt, inbox: &mut Inbox);

    /// Injects a fault.
    fn inject_fault(&mut self, id: u32, fault: ResolvedFault, inbox: &mut Inbox);

    /// Heals a fault.
    fn heal_fault(&mut self, id: u32, inbox: &mut Inbox);

    /// Handles the next events, if any come in time. Returns whether more may be waiting.
    fn receive(&mut self, wait: Duration, inbox: &mut Inbox) -> bool;

    /// Does the work that is due, and returns when more will be due.
    fn tick(&mut self, inbox: &mut Inbox) -> Option<std::time::Instant>;

    /// Which nodes are running, and which one is the leader.
    fn current_view(&mut self) -> ClusterView;

    /// Called when a phase begins, before its first request.
    fn begin_phase(&mut self, _phase: Phase, _inbox: &mut Inbox) {}

    /// The error of an attempt that is still pending at its deadline.
    fn timeout_error(&self) -> &'static str {
        "timeout"
    }
}

/// The runner's queued inputs, and the attempts that await a response.
pub struct Inbox {
    begin: Instant,
    inputs: VecDeque<Input>,
    pending: HashMap<u64, (Call, Instant)>,
    deadlines: BTreeSet<(Instant, u64)>,
}

impl Inbox {
    /// Nanoseconds since the start of the run.
    pub fn now_ns(&self) -> u64 {
        self.begin.elapsed().as_nanos() as u64
    }

    /// The instant `at_ns` nanoseconds after the start.
    pub fn instant_at(&self, at_ns: u64) -> Instant {
        self.begin + Duration::from_nanos(at_ns)
    }

    /// Queues an input for the runner.
    pub fn push(&mut self, input: Input) {
        self.inputs.push_back(input);
    }

    /// Queues the outcome of an attempt.
    pub fn answer(&mut self, attempt: u64, answer: Answer) {
        self.push(Input::Answer { attempt, answer });
    }

    /// Registers an attempt. Its outcome is indeterminate unless it is taken before its deadline.
    pub fn await_answer(&mut self, attempt: u64, call: Call, limit: Duration) {
        let deadline = Instant::now() + limit;
        self.pending.insert(attempt, (call, deadline));
        self.deadlines.insert((deadline, attempt));
    }

    /// Takes the call of a pending attempt.
    pub fn take_pending(&mut self, attempt: u64) -> Option<Call> {
        let (call, deadline) = self.pending.remove(&attempt)?;
        self.deadlines.remove(&(deadline, attempt));
        Some(call)
    }

    fn expire_attempts(&mut self, error: &str) {
        while let Some(&(deadline, attempt)) = self.deadlines.first()
            && deadline <= Instant::now()
        {
            self.take_pending(attempt);
            self.answer(attempt, Answer::Unknown { error: error.into() });
        }
    }
}

/// Runs a test to its end. Returns the instant from which the runner's times count.
pub fn run(cluster: &mut dyn Cluster, step: Step<'_>, listener: &mut dyn FnMut(&Notice)) -> Instant {
    let mut inbox = Inbox {
        begin: Instant::now(),
        inputs: VecDeque::from([Input::Started]),
        pending: HashMap::new(),
        deadlines: BTreeSet::new(),
    };
    let (mut actions, mut wake, mut known_view) = (Vec::new(), None, None);
    loop {
        // Only the inputs queued so far: immediate responses could otherwise keep this loop running forever.
        for input in std::mem::take(&mut inbox.inputs) {
            step(inbox.now_ns(), input, &mut actions);
            let mut finished = false;
            for action in actions.drain(..) {
                match action {
                    Action::Send(attempt) => cluster.send(attempt, &mut inbox),
                    Action::Inject { id, fault } => cluster.inject_fault(id, fault, &mut inbox),
                    Action::Heal { id } => cluster.heal_fault(id, &mut inbox),
                    Action::Wake(at_ns) => wake = Some(inbox.instant_at(at_ns)),
                    Action::Notice(notice) => {
                        if let Notice::Phase { phase, .. } = notice {
                            cluster.begin_phase(phase, &mut inbox);
                        }
                        listener(&notice);
                    }
                    Action::Finish => finished = true,
                }
            }
            if finished {
                return inbox.begin;
            }
        }
        let due = cluster.tick(&mut inbox).map(Instant::from);
        let view = cluster.current_view();
        if known_view.as_ref() != Some(&view) {
            known_view = Some(view.clone());
            inbox.push(Input::View(view));
        }
        let deadline = inbox.deadlines.first().map(|(deadline, _)| *deadline);
        let mut wait = match [due, wake, deadline].into_iter().flatten().min() {
            _ if !inbox.inputs.is_empty() => Duration::ZERO,
            Some(next) => next.saturating_duration_since(Instant::now()),
            None => LONGEST_WAIT,
        };
        for _ in 0..BATCH {
            if !cluster.receive(std::mem::take(&mut wait), &mut inbox) {
                break;
            }
        }
        inbox.expire_attempts(cluster.timeout_error());
        if wake.take_if(|at| *at <= Instant::now()).is_some() {
            inbox.push(Input::Woke);
        }
    }
}
