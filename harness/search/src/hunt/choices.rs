//! Chooses the test for each seed of a hunt on real clusters: its workload, faults, timing, targets and load.

use std::time::Duration;

use perjury_engine::{Environment, Events, Result, TestSpec};
use perjury_external::system_file::schema::SystemFile;
use perjury_external::system_file::{repertoire, targets};
use perjury_nemesis::{Nemesis, TargetClass, catalogue, faults, stream};
use perjury_runner::Failover;
use rand::RngExt;
use rand::seq::IndexedRandom;

/// The faults that expose most known bugs. Every run has at least one of them.
const MAIN_FAULTS: [&str; 3] = ["kill", "partition", "pause"];

/// The next faults to choose from. The remaining ones of `--nemesis all` follow.
const OTHER_FAULTS: [&str; 6] = [
    "packets",
    "clock",
    "disk-crash",
    "disk-slow",
    "disk-corrupt",
    "membership",
];

/// The length of a run whose faults do not wait for a failover.
const RUN_SECONDS: u64 = 30;

/// What the runs of a hunt are chosen from.
#[derive(Debug)]
pub struct Choices {
    /// The options that every run has.
    base: TestSpec,
    /// Empty if every run has the default workload.
    workloads: Vec<String>,
    main_faults: Vec<String>,
    other_faults: Vec<String>,
    reports_leader: bool,
    failover: Failover,
}

impl Choices {
    /// Finds what the system and this machine support. What `base` names has to be supported.
    ///
    /// # Errors
    /// If it is not.
    pub fn new(
        environment: &dyn Environment,
        base: TestSpec,
        system_file: &SystemFile,
        events: &Events,
    ) -> Result<Self> {
        let nemeses: Vec<String> = base
            .nemesis
            .split(',')
            .map(|name| name.trim().to_owned())
            .collect();
        let is_free = nemeses
            .iter()
            .any(|name| [catalogue::SWARM, "all"].contains(&name.as_str()));
        let spec = TestSpec {
            settings: base.settings.clone(),
            nodes: base.nodes,
            workload: base.workload.clone(),
            nemesis: base.nemesis.clone(),
            failpoints: base.failpoints.clone(),
            time_limit: base.time_limit,
            ..TestSpec::new(base.target.clone(), 0)
        };
        let planned = perjury_engine::plan(environment, &spec)?;
        let nodes = planned.nodes;
        let workloads = match &base.workload {
            Some(name) => vec![name.clone()],
            // A client or a workload in this process does not say which operations it has.
            None if planned.system_file.is_some_and(|file| file.embedded) => Vec::new(),
            None => repertoire::workloads(system_file, nodes, events)?,
        };
        let (mut main_faults, mut other_faults) = (nemeses.clone(), Vec::new());
        if is_free {
            let file = targets::for_planning(system_file, &spec, nodes)?;
            let own = file.defined.iter().map(|fault| &*fault.name);
            let named = nemeses
                .iter()
                .map(String::as_str)
                .filter(|name| ![catalogue::SWARM, "all"].contains(name));
            let names: Vec<&str> = MAIN_FAULTS
                .into_iter()
                .chain(OTHER_FAULTS)
                .chain(faults::external_nemeses_in_all().map(|nemesis| nemesis.name))
                .chain(own)
                .chain(named)
                .collect();
            let possible = repertoire::nemeses(system_file, &file, nodes, &names)?;
            (main_faults, other_faults) = possible
                .into_iter()
                .partition(|name| MAIN_FAULTS.contains(&name.as_str()));
        }
        Ok(Choices {
            base,
            workloads,
            main_faults,
            other_faults,
            reports_leader: system_file.reports_leader(),
            failover: system_file.failover,
        })
    }

    /// Two lines that name the workloads and the faults.
    pub fn describe(&self) -> String {
        let faults = [self.main_faults.as_slice(), &self.other_faults].concat();
        format!(
            "workloads: {}\nfaults: {}",
            self.workloads.join(", "),
            faults.join(", ")
        )
    }

    /// The test for a seed.
    pub fn test_for(&self, seed: u64) -> TestSpec {
        let rng = &mut stream(seed, "hunt");
        // A hunt has only dozens of runs, so consecutive seeds go through all pairs of a workload and a main fault.
        let (workloads, mains) = (self.workloads.len().max(1) as u64, self.main_faults.len() as u64);
        let workload = seed % workloads;
        let first = &self.main_faults[((seed / workloads % mains + workload) % mains) as usize];
        let further = self
            .main_faults
            .iter()
            .filter(|name| *name != first && rng.random_bool(0.35));
        let mut faults: Vec<&str> = [first].into_iter().chain(further).map(String::as_str).collect();
        faults.extend(
            self.other_faults
                .choose(rng)
                .filter(|_| rng.random_bool(0.4))
                .map(String::as_str),
        );

        let mut test = TestSpec {
            workload: self.workloads.get(workload as usize).cloned(),
            nemesis: faults.join(","),
            seed,
            ..self.base.clone()
        };
        if !faults.iter().any(|name| {
            name.parse()
                .is_ok_and(|nemesis: Nemesis| nemesis.has_only_failpoints())
        }) {
            test.failpoints.clear();
        }
        // Crash recovery needs many restarts, and failover needs long faults.
        let has_long_faults =
            self.failover != Failover::Never && rng.random_bool(if first == "kill" { 0.2 } else { 0.6 });
        let mut seconds = RUN_SECONDS;
        if has_long_faults {
            let failover_s = match self.failover {
                Failover::WithinMs(ms) => ms.div_ceil(1_000),
                _ => 0,
            };
            seconds = (RUN_SECONDS + 10).max(4 * failover_s);
        } else {
            test.interval = Some(Duration::from_secs([1, 2, 2, 3, 5][rng.random_range(0..5)]));
            // Other faults keep their own targets: no system survives a wiped disk on every node.
            if faults.iter().all(|name| MAIN_FAULTS.contains(name)) && rng.random_bool(0.4) {
                let classes = [TargetClass::Majority, TargetClass::All, TargetClass::Leader];
                test.fault_role = None;
                test.fault_target = Some(classes[rng.random_range(0..2 + usize::from(self.reports_leader))]);
            }
        }
        test.time_limit = Some(self.base.time_limit.unwrap_or(Duration::from_secs(seconds)));
        test.rate = [50.0, 100.0, 200.0, 400.0][rng.random_range(0..4)];
        test.concurrency = [5, 10, 20][rng.random_range(0..3)].into();
        if rng.random_bool(0.5) {
            test.keys = Some(1);
        }
        test
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use perjury_engine::{Bundled, Target};

    use super::*;

    fn choices(workloads: &[&str]) -> Choices {
        let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        Choices {
            base: TestSpec::new(Target::Bundled(Bundled::default()), 0),
            workloads: owned(workloads),
            main_faults: owned(&MAIN_FAULTS),
            other_faults: owned(&["wipe"]),
            reports_leader: false,
            failover: Failover::WithinMs(30_000),
        }
    }

    #[test]
    fn consecutive_seeds_pair_every_workload_with_every_main_fault() {
        for count in 1..=4 {
            let choices = choices(&["cas", "set", "watch", "lock"][..count]);
            let pair = |seed| {
                let test = choices.test_for(seed);
                (test.workload, test.nemesis.split(',').next().map(str::to_owned))
            };
            let pairs: BTreeSet<_> = (1_000..1_000 + 3 * count as u64).map(pair).collect();
            assert_eq!(pairs.len(), 3 * count);
        }
    }

    #[test]
    fn a_target_is_never_forced_on_the_files_own_faults_or_an_unknown_leader() {
        let choices = choices(&["cas"]);
        let aimed: Vec<_> = (0..500)
            .map(|seed| choices.test_for(seed))
            .filter(|test| test.fault_target.is_some())
            .collect();
        assert!(aimed.len() > 20);
        for test in aimed {
            assert!(
                !test.nemesis.contains("wipe") && test.fault_target != Some(TargetClass::Leader),
                "{test:?}"
            );
        }
    }
}
