//! The environment of the bundled protocols, as processes or in the simulator.

pub mod choices;
mod processes;
mod quorums;
pub mod setup;
mod simulation;
mod traitors;

use perjury_core::quorum::Promise;
use perjury_engine::{
    Environment, Error, ExecutedTest, Expectation, MAX_NODES, Profile, Result, RunContext, Target, TestSpec,
    UnsupportedFaults, record, reject_kinds,
};
use perjury_nemesis::{Nemesis, TargetClass, kinds};
use perjury_results::TestRecord;
use perjury_simulator::{Comparison, ReplayCase};
use perjury_systems::registry;
use perjury_workloads::Workload;

pub use perjury_sim::stored::{PLAN, new_case, serialize_case};
use setup::to_setup;

/// The size of a cluster if the test names none.
pub const DEFAULT_NODES: u16 = 5;

/// A bundled protocol. Its record says whether it is simulated.
#[derive(Debug, Default)]
pub struct BundledSystem {
    /// A simulated run to replay, which has more detail than a record. Processes follow it in lockstep.
    case: Option<ReplayCase>,
    /// After a simulated run: how it compares with the one that it repeats.
    pub comparison: Option<Comparison>,
}

impl BundledSystem {
    /// A system that replays a simulated run.
    pub fn repeating(case: ReplayCase) -> Self {
        BundledSystem {
            case: Some(case),
            comparison: None,
        }
    }

    /// The run to simulate.
    fn case_of(&self, record: &TestRecord) -> ReplayCase {
        self.case.clone().unwrap_or_else(|| {
            let mut setup = to_setup(record);
            setup.max_events *= u64::from(record.nodes.div_ceil(MAX_NODES));
            perjury_simulator::swarm::draw_failing_transactions(&mut setup);
            new_case(setup, true)
        })
    }
}

/// The name of an environment in records.
pub fn environment_name(simulated: bool) -> &'static str {
    if simulated { "sim" } else { "process" }
}

fn is_simulated(record: &TestRecord) -> bool {
    record.environment == environment_name(true)
}

impl Environment for BundledSystem {
    fn describe(&self, spec: &TestSpec, expected: Expectation, record: &mut TestRecord) -> Result<Profile> {
        let Target::Bundled(target) = &spec.target else {
            return Err(Error::Usage(format!(
                "{} is not a bundled system",
                spec.target.name()
            )));
        };
        let system = &*target.system;
        let is_single = system == "memory";
        record.nodes = spec.nodes.unwrap_or(if is_single { 1 } else { DEFAULT_NODES });
        if is_single && record.nodes > 1 {
            return Err(Error::usage("memory is a single node\nhint: omit --nodes"));
        }
        if record.nodes > MAX_NODES && !(system == "gossip" && target.simulated) {
            return Err(Error::Usage(format!(
                "--nodes is at most {MAX_NODES}, except for --system gossip --env sim"
            )));
        }
        let known = registry::find_system(system);
        if known.is_some_and(|known| known.leaderless)
            && spec.fault_target == Some(TargetClass::Leader)
            && spec.plan.is_none()
        {
            return Err(Error::Usage(format!(
                "{system} has no leader\nhint: choose another --target"
            )));
        }
        (record.mutant, record.settings) =
            choices::resolve_mutant(system, target.mutant.as_deref(), &spec.settings)?;
        let asked = spec
            .workload
            .as_deref()
            .or(expected.isolation.map(|_| "txn-append"));
        record.workload =
            choices::choose_workload(system, asked, &record.settings, expected.registers)?.to_owned();
        quorums::refuse_unsound_sets(system, &record.workload, &record.settings)?;
        let nemesis = spec.nemesis.parse().map_err(Error::usage)?;
        record.traitors = traitors::choose(target, record.nodes, &nemesis, spec.seed)?;
        system.clone_into(&mut record.system);
        environment_name(target.simulated).clone_into(&mut record.environment);
        Ok(Profile {
            short_name: system.to_owned(),
            drift_limit_ppm: known.and_then(|known| (known.drift_limit_ppm)(&record.settings)),
            ..Profile::default()
        })
    }

    fn unsupported_faults(&self, record: &TestRecord, nemesis: &Nemesis) -> Result<UnsupportedFaults> {
        // The in-memory store is in no registry, and has no members.
        let unsupported = registry::find_system(&record.system)
            .map_or(&[kinds::MEMBERSHIP][..], |system| system.unsupported_faults);
        Ok(reject_kinds(nemesis, |kind| {
            unsupported
                .contains(&kind)
                .then(|| format!("{} does not support it", record.system))
        }))
    }

    fn validate(&self, record: &TestRecord) -> Result<()> {
        if record
            .plan
            .faults()
            .any(|(_, fault)| matches!(fault, perjury_nemesis::Fault::External { .. }))
        {
            return Err(Error::usage(format!(
                "the plan has a fault that needs a system file, but {} is a bundled system",
                record.system
            )));
        }
        match is_simulated(record) {
            true => perjury_simulator::validate(&self.case_of(record).setup).map_err(Error::usage),
            false => processes::prepare(self, record).map(drop),
        }
    }

    fn run(&mut self, record: &TestRecord, context: &mut RunContext<'_>) -> Result<ExecutedTest> {
        if !is_simulated(record) {
            return processes::run(self, record, context);
        }
        let (executed, comparison) = simulation::run(self.case_of(record), context)?;
        self.comparison = Some(comparison);
        Ok(executed)
    }

    fn promise(&self, record: &TestRecord) -> Promise {
        perjury_simulator::promise_for(&record.system, &to_setup(record).cluster())
    }

    fn workload(
        &self,
        record: &TestRecord,
        mut options: perjury_workloads::Options,
    ) -> Result<Box<dyn Workload>> {
        options.agrees_within_ms =
            perjury_simulator::agrees_within_ms(&record.system, &to_setup(record).cluster());
        perjury_workloads::build(&record.workload, &options).map_err(Error::usage)
    }

    fn introduce(&self, record: &TestRecord) -> Option<String> {
        record::describe_claim(record)
            .or_else(|| quorums::describe_promise(record, &to_setup(record).cluster()))
    }
}
