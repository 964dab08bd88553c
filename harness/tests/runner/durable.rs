//! An external cluster that can be restarted from the image of any instant.

use std::collections::BTreeSet;
use std::time::Duration;

use perjury_core::Event;
use perjury_nemesis::faults::custom::{Defined, FaultName};
use perjury_nemesis::{
    Crash, ExternalFault, Fault, Node, Plan, PlanStep, ResolvedFault, StepKind, Target, stream,
};
use perjury_runner::{
    Answer, Attempt, Checkpoint, External, FaultEffect, FinishedTest, Input, Options, Resume, Runner,
};
use perjury_workloads::Workload;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::answers::{success, unavailable};
use super::store::Store;
use super::toy::{Behaviour, MS, Toy};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    CannotStart,
    NeverServes,
    NeverServesAfterKill,
    ReadErrors,
    /// Until it is restarted again.
    ReadOnly,
    /// A kill loses what was written since the run began.
    LosesNewWrites,
    MaintenanceLosesData,
    MaintenanceFails,
    /// Until it is restarted again, n2 has no data.
    EmptyReplica,
}

#[derive(Clone)]
pub struct Cluster {
    pub workload: &'static str,
    pub settings: perjury_workloads::Options,
    pub options: Options,
    pub followers_reject: bool,
    /// How the plan stops the nodes. A power failure loses the last three writes.
    pub crash: Crash,
    pub defect: Option<Defect>,
    pub store: Store,
    /// The events that the last run reported.
    pub events: Vec<Event>,
    /// The ids of all requests, which must not repeat after a restart.
    ids: BTreeSet<u64>,
    is_down: bool,
    was_killed: bool,
    writes_at_start: usize,
    rng: ChaCha8Rng,
}

impl Cluster {
    pub fn new(workload: &'static str, nodes: u16, seed: u64) -> Self {
        let external = External {
            keeps_checkpoints: true,
            fresh_keys: ["register", "cas", "delete"].contains(&workload),
            probes_with_writes: workload == "queue",
            convergence_ms: 2_000,
            ..External::default()
        };
        Cluster {
            workload,
            settings: perjury_workloads::Options {
                convergence: Some(Duration::from_millis(external.convergence_ms)),
                ops_per_key: Some(8),
                reads_all_keys: true,
                ..Default::default()
            },
            options: Options {
                nodes,
                concurrency: 3,
                rate: 1_000.0,
                time_limit_ms: 40,
                recovery_limit_ms: 3_000,
                once: true,
                checks_writes: true,
                seed,
                external: Some(external),
                ..Options::default()
            },
            followers_reject: false,
            crash: Crash::Kill,
            defect: None,
            store: Store {
                workload,
                ..Store::default()
            },
            events: Vec::new(),
            ids: BTreeSet::new(),
            is_down: false,
            was_killed: false,
            writes_at_start: 0,
            rng: stream(seed, "durable"),
        }
    }

    pub fn build_workload(&self) -> Box<dyn Workload> {
        match self.workload {
            "kafka" => Box::new(perjury_workloads::kafka::LogWorkload::kafka(&self.settings)),
            name => perjury_workloads::build(name, &self.settings).unwrap(),
        }
    }

    /// A runner whose plan kills all nodes once.
    pub fn runner(&self, workload: Box<dyn Workload>) -> Runner {
        let kill = StepKind::Inject(Fault::Kill {
            target: Target::Nodes((1..=self.options.nodes).map(Node).collect()),
            crash: self.crash,
        });
        let steps = [(20, kill), (22, StepKind::Heal)].map(|(at_ms, what)| PlanStep::new(at_ms, 1, what));
        Runner::new(self.options.clone(), workload, Plan { steps: steps.into() }).unwrap()
    }

    pub fn record(&mut self) -> FinishedTest {
        self.run(self.runner(self.build_workload()))
    }

    /// The stopped cluster with the writes that it had applied at an instant.
    pub fn image(&self, at_ns: u64) -> Cluster {
        let mut image = self.clone();
        image.store.truncate(self.store.writes_until(at_ns));
        (image.is_down, image.was_killed) = (true, false);
        image
    }

    pub fn run(&mut self, runner: Runner) -> FinishedTest {
        self.rng = stream(self.options.seed, "durable");
        self.writes_at_start = self
            .store
            .times_ns
            .partition_point(|at_ns| *at_ns < runner.start_ns());
        let mut toy = Toy::default();
        toy.store = std::mem::take(&mut self.store);
        let finished = toy.run(runner, [], self);
        (self.events, self.store) = (toy.events(), toy.store);
        finished
    }

    pub fn restart(&mut self, checkpoint: &Checkpoint) -> FinishedTest {
        self.resume(self.build_workload(), checkpoint, power_failure(7))
    }

    pub fn resume(
        &mut self,
        workload: Box<dyn Workload>,
        checkpoint: &Checkpoint,
        how: Resume,
    ) -> FinishedTest {
        self.run(self.runner(workload).resume(checkpoint, how).unwrap())
    }

    fn has(&self, defect: Defect) -> bool {
        self.defect == Some(defect)
    }

    fn latency_ns(&mut self) -> u64 {
        self.rng.random_range(MS / 10..MS)
    }

    fn respond(&self, toy: &mut Toy, Attempt { node, call, .. }: &Attempt) -> Answer {
        if self.is_down
            || self.has(Defect::NeverServes)
            || self.has(Defect::NeverServesAfterKill) && self.was_killed
        {
            return unavailable("connection-refused");
        } else if self.followers_reject && *node != Node(1) {
            return unavailable("not the leader");
        } else if self.has(Defect::ReadErrors) && &*call.key == "k0" {
            return unavailable("bad checksum");
        } else if self.has(Defect::ReadOnly) && call.writes() && !self.was_killed {
            return unavailable("read-only");
        }
        let is_empty = self.has(Defect::EmptyReplica) && *node == Node(2) && !self.was_killed;
        match toy.store.apply(toy.now_ns, call) {
            Answer::Ok { .. } if is_empty => success(),
            answer => answer,
        }
    }

    fn inject(&mut self, fault: &ResolvedFault, store: &mut Store) -> Result<(), String> {
        if let ResolvedFault::Kill { crash, .. } = fault {
            if *crash != Crash::Kill {
                store.truncate(store.writes().saturating_sub(3));
            }
            (self.is_down, self.was_killed) = (true, true);
            if self.has(Defect::LosesNewWrites) {
                store.truncate(self.writes_at_start);
            }
        } else if self.has(Defect::MaintenanceLosesData) {
            store.truncate(0);
        } else if self.has(Defect::MaintenanceFails) {
            return Err("no such command".to_owned());
        }
        Ok(())
    }
}

impl Behaviour for Cluster {
    fn send(&mut self, toy: &mut Toy, attempt: Attempt) {
        assert!(self.ids.insert(attempt.id));
        toy.transmit(self.latency_ns(), attempt);
    }

    fn serve(&mut self, toy: &mut Toy, attempt: Attempt) {
        let answer = self.respond(toy, &attempt);
        toy.reply(self.latency_ns(), &attempt, answer);
    }

    fn on_fault(&mut self, toy: &mut Toy, mut confirmation: Input) {
        match &mut confirmation {
            Input::Injected { id, result } => {
                if let Err(error) = self.inject(&toy.faults[&*id].0, &mut toy.store) {
                    *result = Err(error);
                }
            }
            Input::Healed { result, .. } if !self.has(Defect::CannotStart) => {
                self.is_down = false;
                *result = Ok(FaultEffect::default());
            }
            _ => {
                let (node, reason) = (Node(1), "corrupt log".to_owned());
                confirmation = Input::NodeDied { node, reason };
            }
        }
        toy.deliver(self.latency_ns(), confirmation);
    }
}

pub fn power_failure(seed: u64) -> Resume {
    let compact = Defined {
        name: FaultName::new("compact").unwrap(),
        stopped: false,
    };
    Resume {
        description: "power failure".to_owned(),
        is_power_failure: true,
        seed,
        maintenance: vec![Fault::External {
            target: Target::Nodes([Node(1)].into()),
            action: ExternalFault::Defined(compact),
        }],
    }
}
