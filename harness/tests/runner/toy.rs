//! The toy cluster's event loop in virtual time. Each group of tests supplies a [`Behaviour`].

use std::collections::BTreeMap;
use std::ops::Range;

use perjury_core::Event;
use perjury_nemesis::ResolvedFault;
use perjury_runner::{
    Action, Answer, Attempt, FaultEffect, FinishedTest, Input, Notice, Phase, Receipt, Runner, Summary,
};

use super::store::Store;

pub const MS: u64 = 1_000_000;
const HOUR: u64 = 3_600_000 * MS;

/// How the nodes and the network behave. A closure defines only `serve`.
pub trait Behaviour {
    /// Handles a request that has reached its node.
    fn serve(&mut self, toy: &mut Toy, attempt: Attempt);

    /// Handles a request that has left its client.
    fn send(&mut self, toy: &mut Toy, attempt: Attempt) {
        self.serve(toy, attempt);
    }

    /// Called when a fault has been injected or healed, with the input that confirms it.
    fn on_fault(&mut self, toy: &mut Toy, confirmation: Input) {
        toy.deliver(0, confirmation);
    }

    /// Called before each event.
    fn tick(&mut self, _: &mut Toy) {}
}

impl<F: FnMut(&mut Toy, Attempt)> Behaviour for F {
    fn serve(&mut self, toy: &mut Toy, attempt: Attempt) {
        self(toy, attempt);
    }
}

enum Message {
    ToRunner(Input),
    ToNode(Attempt),
}

/// What the runner did with one input.
#[derive(Debug)]
pub struct Step {
    pub at_ns: u64,
    pub phase: Phase,
    pub actions: Vec<Action>,
}

#[derive(Default)]
pub struct Toy {
    pub now_ns: u64,
    pub store: Store,
    /// The active faults, with the times of their injection.
    pub faults: BTreeMap<u32, (ResolvedFault, u64)>,
    /// The interval in which the control node is stalled.
    pub stall_ms: Range<u64>,
    pub steps: Vec<Step>,
    /// Ordered by time, then by the order of scheduling.
    queue: BTreeMap<(u64, u64), Message>,
    scheduled: u64,
    wake: Option<(u64, u64)>,
}

impl Toy {
    fn schedule(&mut self, delay_ns: u64, message: Message) -> (u64, u64) {
        self.scheduled += 1;
        let position = (self.now_ns + delay_ns, self.scheduled);
        self.queue.insert(position, message);
        position
    }

    pub fn deliver(&mut self, delay_ns: u64, input: Input) {
        self.schedule(delay_ns, Message::ToRunner(input));
    }

    /// Lets a request reach its node.
    pub fn transmit(&mut self, delay_ns: u64, attempt: Attempt) {
        self.schedule(delay_ns, Message::ToNode(attempt));
    }

    pub fn reply(&mut self, delay_ns: u64, attempt: &Attempt, answer: Answer) {
        let attempt = attempt.id;
        self.deliver(delay_ns, Input::Answer { attempt, answer });
    }

    /// Replies as a driver does.
    pub fn report(&mut self, delay_ns: u64, attempt: &Attempt, answer: Answer, receipt: Receipt) {
        let input = Input::Reported {
            attempt: attempt.id,
            answer,
            receipt,
        };
        self.deliver(delay_ns, input);
    }

    /// Runs a test to its end. `inputs` have their times in milliseconds since the start.
    pub fn run(
        &mut self,
        mut runner: Runner,
        inputs: impl IntoIterator<Item = (u64, Input)>,
        behaviour: &mut impl Behaviour,
    ) -> FinishedTest {
        self.now_ns = runner.start_ns();
        for (at_ms, input) in [(0, Input::Started)].into_iter().chain(inputs) {
            self.deliver(at_ms * MS, input);
        }
        while !runner.is_done() {
            let Some(((at_ns, _), message)) = self.queue.pop_first() else {
                panic!("the runner is not done, but no event is pending: {runner:?}");
            };
            assert!(at_ns < HOUR, "the test does not end");
            let is_stalled = self.stall_ms.contains(&(at_ns / MS));
            self.now_ns = if is_stalled { self.stall_ms.end * MS } else { at_ns };
            behaviour.tick(self);
            match message {
                Message::ToRunner(input) => self.step(&mut runner, input, behaviour),
                Message::ToNode(attempt) => behaviour.serve(self, attempt),
            }
        }
        runner.finish()
    }

    fn step(&mut self, runner: &mut Runner, input: Input, behaviour: &mut impl Behaviour) {
        let mut actions = Vec::new();
        runner.step(self.now_ns, input, &mut actions);
        let is_over = actions.iter().any(|action| matches!(action, Action::Finish));
        assert_eq!(is_over, runner.is_done());
        self.steps.push(Step {
            at_ns: self.now_ns,
            phase: runner.phase(),
            actions: actions.clone(),
        });
        for action in actions {
            let result = Ok(FaultEffect::new(true, String::new()));
            match action {
                Action::Send(attempt) => behaviour.send(self, attempt),
                Action::Inject { id, fault } => {
                    self.faults.insert(id, (fault, self.now_ns));
                    behaviour.on_fault(self, Input::Injected { id, result });
                }
                Action::Heal { id } => {
                    self.faults.remove(&id);
                    behaviour.on_fault(self, Input::Healed { id, result });
                }
                Action::Wake(at_ns) => {
                    let wake =
                        self.schedule(at_ns.saturating_sub(self.now_ns), Message::ToRunner(Input::Woke));
                    if let Some(replaced) = self.wake.replace(wake) {
                        self.queue.remove(&replaced);
                    }
                }
                Action::Notice(_) | Action::Finish => {}
            }
        }
    }

    /// The history's events, as the runner reported them in notices.
    pub fn events(&self) -> Vec<Event> {
        let actions = self.steps.iter().flat_map(|step| &step.actions);
        let events = actions.filter_map(|action| match action {
            Action::Notice(Notice::Event(event)) => Some(event.clone()),
            _ => None,
        });
        events.collect()
    }
}

/// Checks a finished test on one thread, because tests run in parallel.
pub fn verdict(test: &FinishedTest) -> Summary {
    test.summarize(&perjury_core::Options {
        threads: std::num::NonZero::<usize>::MIN,
        ..Default::default()
    })
}
