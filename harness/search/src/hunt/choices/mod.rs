//! The test for each seed of a hunt on real clusters: its workload, settings, faults, timing, targets and load.

mod power_failures;

use std::collections::BTreeMap;
use std::time::Duration;

use perjury_engine::{Environment, Error, Events, Result, TestSpec};
use perjury_external::system_file::schema::SystemFile;
use perjury_external::system_file::{data_paths, feasible, load, repertoire, targets};
use perjury_nemesis::faults::failpoint::Effect;
use perjury_nemesis::faults::graceful_restart;
use perjury_nemesis::paced::MIN_PACED_LIMIT_MS;
use perjury_nemesis::{FaultSort, NamedNemesis, Nemesis, TargetClass, catalogue, faults, stream};
use perjury_results::MachineLimits;
use perjury_results::hunt::HuntCoverage;
use perjury_runner::Failover;
use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;

use super::schedule::Schedule;

/// The faults that expose most known bugs. Every run has one of them, unless it has only failpoints.
pub(super) const MAIN_FAULTS: [&str; 3] = ["kill", "partition", "pause"];

/// The other faults that bundled systems have too.
const OTHER_FAULTS: [&str; 6] = [
    "packets",
    "clock",
    "disk-crash",
    "disk-slow",
    "disk-full",
    "membership",
];

/// The length of a run whose faults do not wait for a failover.
const RUN_SECONDS: u64 = 30;

/// Together they give about as many operations as other runs have at most.
const SATURATED_RATE: f64 = 1_500.0;
const SATURATED_SECONDS: u64 = 12;

/// The share of the seeds with kills that get graceful restarts instead.
const GRACEFUL_SHARE: f64 = 0.1;

/// The name of the number of nodes in the coverage. No setting can have it.
const NODES: &str = "--nodes";

/// What the runs of a hunt are chosen from.
#[derive(Debug)]
pub struct Choices {
    /// The options that every run has.
    base: TestSpec,
    pub(super) system_file: SystemFile,
    /// Empty if every run has the default workload.
    pub workloads: Vec<String>,
    settings: BTreeMap<String, Vec<String>>,
    faults: Vec<NamedNemesis>,
    main_faults: Vec<NamedNemesis>,
    fails_over: bool,
    /// Whether the user left the choice of faults to the hunt.
    pub(super) is_free: bool,
    /// Graceful restarts, unless the user named them. They are not in `faults`, so that all other seeds keep their tests.
    pub(super) instead_of_kill: Option<NamedNemesis>,
    /// The faults of [`Schedule::PowerFailures`], unless the user named them. They are not in `faults` either.
    power_failures: Vec<NamedNemesis>,
    /// The faults that it would use on another machine.
    pub machine_limits: MachineLimits,
    /// If the number of nodes varies: the choices for each number below that of `base`. They have no other faults.
    smaller: Vec<Choices>,
    /// The faults that it cannot use, each with the reason.
    pub unavailable: BTreeMap<String, String>,
}

pub(super) fn effect_of(nemesis: &NamedNemesis) -> Option<Effect> {
    nemesis.parts.first()?.failpoint()
}

fn has_failpoint(nemesis: &NamedNemesis) -> bool {
    nemesis.parts.iter().any(|part| part.failpoint().is_some())
}

pub(super) fn has_kind(nemesis: &NamedNemesis, kind: &str) -> bool {
    nemesis.parts.iter().any(|part| part.kind() == kind)
}

/// Whether two nemeses can be in one run. Its faults are attributed to them by kind.
fn are_distinct(one: &NamedNemesis, other: &NamedNemesis) -> bool {
    one != other && !one.parts.iter().any(|part| has_kind(other, part.kind()))
}

/// The workloads that can check the guarantee that `base` expects, including the one that `perjury test` would use.
fn with_expectation(
    environment: &dyn Environment,
    base: &TestSpec,
    names: Vec<String>,
) -> Result<Vec<String>> {
    let plan = |workload| {
        let spec = TestSpec {
            workload,
            settings: base.settings.clone(),
            nodes: base.nodes,
            expect: base.expect,
            isolation: base.isolation,
            ..TestSpec::new(base.target.clone(), 0)
        };
        perjury_engine::plan(environment, &spec).map(|record| record.workload)
    };
    let mut names: Vec<String> = names.into_iter().flat_map(|name| plan(Some(name))).collect();
    match plan(None) {
        Ok(default) if !names.contains(&default) => names.push(default),
        Err(error) if names.is_empty() => return Err(error),
        _ => {}
    }
    Ok(names)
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
        // A fault that the user named may need the default size.
        let may_vary = base.nodes.is_none() && base.plan.is_none() && base.nemesis == catalogue::SWARM;
        let Some((largest, smaller)) = system_file.hunt.nodes.split_last().filter(|_| may_vary) else {
            return Self::of_one_size(environment, base, system_file, None, events);
        };
        let of_size = |nodes: &u16, workloads| {
            let base = TestSpec {
                nodes: Some(*nodes),
                ..base.clone()
            };
            Self::of_one_size(environment, base, system_file, workloads, events).map_err(
                |error| match error {
                    Error::Usage(why) => Error::Usage(format!(
                        "{why}\nnote: --nodes {nodes} comes from `nodes` under [hunt]"
                    )),
                    other => other,
                },
            )
        };
        let largest = of_size(largest, None)?;
        let smaller = smaller
            .iter()
            .map(|nodes| of_size(nodes, Some(largest.workloads.clone())));
        Ok(Choices {
            smaller: smaller.collect::<Result<_>>()?,
            ..largest
        })
    }

    fn of_one_size(
        environment: &dyn Environment,
        base: TestSpec,
        system_file: &SystemFile,
        known_workloads: Option<Vec<String>>,
        events: &Events,
    ) -> Result<Self> {
        let (wildcards, named): (Vec<&str>, Vec<&str>) = base
            .nemesis
            .split(',')
            .map(str::trim)
            .partition(|name| [catalogue::SWARM, "all"].contains(name));
        let is_free = !wildcards.is_empty();
        let spec = TestSpec {
            settings: base.settings.clone(),
            nodes: base.nodes,
            workload: base.workload.clone(),
            nemesis: base.nemesis.clone(),
            failpoints: if is_free {
                Vec::new()
            } else {
                base.failpoints.clone()
            },
            time_limit: base.time_limit,
            ..TestSpec::new(base.target.clone(), 0)
        };
        let planned = perjury_engine::plan(environment, &spec)?;
        let (nodes, skip) = (planned.nodes, &system_file.hunt.skip);
        let file = targets::for_planning(system_file, &base, nodes)?;
        let parse = |names: &str| Nemesis::parse(names, Some(&file)).map_err(Error::usage);
        let nothing_left = |what| {
            Error::Usage(format!(
                "{}: `skip` under [hunt] leaves no {what}",
                system_file.file
            ))
        };

        let all = (MAIN_FAULTS
            .into_iter()
            .chain(OTHER_FAULTS)
            .chain(faults::external_nemeses_in_hunts()))
        .collect::<Vec<&str>>();
        let all = all
            .into_iter()
            .chain(file.defined.iter().map(|fault| &*fault.name));
        let names: Vec<&str> = all.filter(|_| is_free).chain(named.iter().copied()).collect();
        let skipped: Vec<_> = skip
            .iter()
            .flat_map(|name| parse(name))
            .flat_map(|nemesis| nemesis.parts())
            .collect();
        let (mut faults, mut unavailable) = (Vec::new(), BTreeMap::new());
        let wanted = parse(&names.join(","))?;
        let mut unsupported = environment.unsupported_faults(&planned, &wanted)?;
        let outside_user = data_paths::outside_user(system_file);
        for (nemesis, obstacle) in repertoire::nemeses(&unsupported, &planned, &wanted) {
            let is_skipped = !named.contains(&nemesis.name)
                && (nemesis.parts.iter().any(|part| skipped.contains(part))
                    || power_failures::is_ruled_out(&nemesis, &skipped));
            // `disk` has no full disk on any machine.
            let is_unwanted =
                |part: &FaultSort| is_skipped || *part == FaultSort::DiskFull && nemesis.parts.len() > 1;
            unsupported.retain(|part, _| !(nemesis.parts.contains(part) && is_unwanted(part)));
            // No failure of such a run would count.
            let is_useless =
                !named.contains(&nemesis.name) && nemesis.parts.iter().any(|part| feasible::uses_disk(*part));
            let obstacle = obstacle.or_else(|| outside_user.clone().filter(|_| is_useless));
            match is_skipped
                .then(|| "`skip` under [hunt] lists it, or a part of it".to_owned())
                .or(obstacle)
            {
                Some(reason) => drop(unavailable.insert(nemesis.name.to_owned(), reason)),
                None => faults.push(nemesis),
            }
        }
        let graceful = faults
            .iter()
            .position(|fault| fault.parts == [graceful_restart::SORT] && !named.contains(&fault.name));
        let mut instead_of_kill = graceful.map(|position| faults.remove(position));
        // For a node without a handler, SIGTERM is a kill.
        if let Some(fault) = instead_of_kill.take_if(|_| unavailable.contains_key("kill")) {
            unavailable.insert(fault.name.to_owned(), "`skip` under [hunt] lists kill".to_owned());
        }
        let has_own_runs = |fault: &mut NamedNemesis| {
            power_failures::effect_of(fault).is_some() && !named.contains(&fault.name)
        };
        let power_failures = faults.extract_if(.., has_own_runs).collect();
        if faults.is_empty() {
            return Err(nothing_left("fault"));
        }
        let mut main_faults: Vec<NamedNemesis> = faults
            .iter()
            .copied()
            .filter(|fault| effect_of(fault).is_none())
            .collect();
        if is_free && main_faults.iter().any(|fault| MAIN_FAULTS.contains(&fault.name)) {
            main_faults.retain(|fault| MAIN_FAULTS.contains(&fault.name));
        }

        let workloads = match base.workload.clone().map(|name| vec![name]).or(known_workloads) {
            Some(names) => names,
            // A client or a workload in this process does not say which operations it has.
            None if planned.system_file.as_ref().is_some_and(|file| file.embedded) => Vec::new(),
            None => {
                let network = feasible::chosen_network(&planned).map(|kind| kind.name());
                let mut names = repertoire::workloads(system_file, nodes, network, events)?;
                if base.expect.is_some() || base.isolation.is_some() {
                    names = with_expectation(environment, &base, names)?;
                }
                names.retain(|name| !skip.contains(name));
                // If none supports the load options that the user set, planning says why.
                let supports_load = |name: &String| load::validate(&base, system_file, name).is_ok();
                if names.iter().any(supports_load) {
                    names.retain(supports_load);
                }
                Some(names)
                    .filter(|names| !names.is_empty())
                    .ok_or_else(|| nothing_left("workload"))?
            }
        };
        let mut settings = system_file.hunt.settings.clone();
        settings.retain(|name, _| !system_file.settings.contains_key(name));
        Ok(Choices {
            base,
            system_file: system_file.clone(),
            workloads,
            settings,
            faults,
            main_faults,
            fails_over: system_file.failover != Failover::Never && nodes > 1,
            smaller: Vec::new(),
            unavailable,
            is_free,
            instead_of_kill,
            power_failures,
            machine_limits: MachineLimits::of(&unsupported),
        })
    }

    pub(super) fn all_faults(&self) -> impl Iterator<Item = &NamedNemesis> {
        self.faults
            .iter()
            .chain(&self.instead_of_kill)
            .chain(&self.power_failures)
    }

    /// Whether any of its faults is at a failpoint.
    pub fn has_failpoints(&self) -> bool {
        self.faults.iter().any(has_failpoint)
    }

    /// The settings that vary, with the number of nodes if that does.
    fn alternatives(&self) -> BTreeMap<String, Vec<String>> {
        let sizes = self
            .smaller
            .iter()
            .chain([self])
            .filter_map(|one| Some(one.base.nodes?.to_string()));
        let nodes = (!self.smaller.is_empty()).then(|| (NODES.to_owned(), sizes.collect()));
        self.settings.clone().into_iter().chain(nodes).collect()
    }

    /// Lines that name the workloads, the faults and the settings.
    pub fn describe(&self) -> String {
        let faults: Vec<&str> = self.all_faults().map(|fault| fault.name).collect();
        let mut text = format!(
            "workloads: {}\nfaults: {}",
            self.workloads.join(", "),
            faults.join(", ")
        );
        for (name, values) in self.alternatives() {
            text += &format!("\n{name}: {}", values.join(", "));
        }
        text
    }

    /// Everything that can be covered, with a count of 0.
    pub fn scope(&self) -> HuntCoverage {
        let alternatives = self.alternatives();
        let settings = alternatives
            .iter()
            .flat_map(|(name, values)| values.iter().map(move |value| (format!("{name}={value}"), 0)));
        let faults = || self.all_faults().filter(|fault| !fault.parts.is_empty());
        let overlapping = || faults().filter(|fault| !self.power_failures.contains(fault));
        let partners = |one: &NamedNemesis| {
            let others = overlapping()
                .filter(|other| one.name < other.name && are_distinct(one, other))
                .filter(|other| Some(*one) != self.instead_of_kill || other.name != "kill");
            (
                one.name.to_owned(),
                others.map(|other| (other.name.to_owned(), 0)).collect(),
            )
        };
        HuntCoverage {
            workloads: self.workloads.iter().map(|name| (name.clone(), 0)).collect(),
            settings: settings.collect(),
            faults: faults().map(|fault| (fault.name.to_owned(), 0)).collect(),
            overlaps: overlapping().map(partners).collect(),
            ..HuntCoverage::default()
        }
    }

    /// The nemeses of one of its tests.
    pub(super) fn faults_of(&self, test: &TestSpec) -> Vec<NamedNemesis> {
        let find = |name| {
            self.all_faults()
                .copied()
                .find(|fault| fault.name == name && !fault.parts.is_empty())
        };
        test.nemesis.split(',').filter_map(find).collect()
    }

    /// The settings that it chose for a test, as `name=value`.
    pub(super) fn settings_of(&self, test: &TestSpec) -> Vec<String> {
        let chosen = test
            .settings
            .iter()
            .filter(|(name, _)| self.settings.contains_key(name));
        let nodes = test
            .nodes
            .filter(|_| !self.smaller.is_empty())
            .map(|nodes| format!("{NODES}={nodes}"));
        chosen
            .map(|(name, value)| format!("{name}={value}"))
            .chain(nodes)
            .collect()
    }

    /// Whether it is one of the file's own faults, and leaves the node running.
    fn is_online(&self, fault: &NamedNemesis) -> bool {
        self.system_file
            .faults
            .iter()
            .any(|own| *own.name == *fault.name && !own.stopped)
    }

    /// What the first fault of a run is chosen from; empty if the hunt has no such runs.
    fn first_faults(&self, schedule: Schedule) -> Vec<NamedNemesis> {
        let (base, faults) = (&self.base, self.faults.iter().copied());
        let has_time = base
            .time_limit
            .is_none_or(|limit| limit >= Duration::from_millis(MIN_PACED_LIMIT_MS));
        let may_overlap = has_time && self.faults.len() > 1 && base.interval.is_none() && base.plan.is_none();
        match schedule {
            Schedule::Overlap | Schedule::Interruptions if !may_overlap => Vec::new(),
            Schedule::Interruptions if !self.faults.iter().any(|fault| self.is_online(fault)) => Vec::new(),
            Schedule::Interruptions => faults
                .filter(|fault| effect_of(fault).is_some_and(|effect| !effect.is_delay()))
                .collect(),
            Schedule::Plain | Schedule::Overlap => self.main_faults.clone(),
            // Saturation could look like an outage, and a longer run would have a huge history.
            Schedule::Saturated if self.system_file.max_outage.is_some() || base.time_limit.is_some() => {
                Vec::new()
            }
            Schedule::Saturated => faults
                .filter(|fault| fault.name == "pause" || self.is_online(fault))
                .collect(),
            Schedule::PowerFailures => self.power_failures.clone(),
            Schedule::Restarts => faults.filter(|fault| fault.name == "kill").collect(),
            Schedule::FunctionKills | Schedule::Holds | Schedule::FileCrashes | Schedule::FileErrors => {
                faults
                    .filter(|fault| effect_of(fault).map(Schedule::of) == Some(schedule))
                    .collect()
            }
        }
    }

    fn choose_faults(&self, rng: &mut ChaCha8Rng) -> (Schedule, Vec<NamedNemesis>) {
        let all = [
            Schedule::Plain,
            Schedule::Restarts,
            Schedule::Saturated,
            Schedule::Overlap,
            Schedule::FunctionKills,
            Schedule::Holds,
            Schedule::FileCrashes,
            Schedule::FileErrors,
            Schedule::Interruptions,
        ];
        let mut schedules = Vec::from(all.map(|schedule| (schedule, self.first_faults(schedule))));
        schedules.retain(|(_, faults)| !faults.is_empty());
        let (schedule, first) = schedules.choose(rng).expect("every fault has a schedule");
        let mut further = Vec::from_iter(first.choose(rng));
        match schedule {
            Schedule::Plain => {
                further.extend(first.iter().filter(|_| rng.random_bool(0.35)));
                further.extend(
                    self.faults
                        .choose(rng)
                        .filter(|fault| effect_of(fault).is_none() && rng.random_bool(0.5)),
                );
            }
            Schedule::Overlap => further.extend((0..2).filter_map(|_| self.faults.choose(rng))),
            Schedule::Restarts => further.extend(self.main_faults.choose(rng)),
            Schedule::Saturated | Schedule::FunctionKills | Schedule::Holds | Schedule::PowerFailures => {}
            Schedule::Interruptions => further.extend(
                self.faults
                    .iter()
                    .filter(|fault| self.is_online(fault))
                    .choose(rng),
            ),
            Schedule::FileCrashes | Schedule::FileErrors => further.extend(first.choose(rng)),
        }
        let mut faults = Vec::new();
        for fault in further {
            if faults.iter().all(|chosen| are_distinct(chosen, fault)) {
                faults.push(*fault);
            }
        }
        (*schedule, faults)
    }

    /// The test for a seed.
    pub(super) fn test_for(&self, seed: u64) -> (Schedule, TestSpec) {
        let sizes: Vec<&Choices> = self.smaller.iter().chain([self]).collect();
        // A single node runs none of the code for replication.
        let weight = |size: &&Choices| if size.base.nodes == Some(1) { 1 } else { 4 };
        let size = sizes.choose_weighted(&mut stream(seed, "hunt/nodes"), weight);
        size.expect("there is a size").test_of_one_size(seed)
    }

    fn test_of_one_size(&self, seed: u64) -> (Schedule, TestSpec) {
        let rng = &mut stream(seed, "hunt");
        let (schedule, faults) =
            match power_failures::choose(self.first_faults(Schedule::PowerFailures), seed) {
                Some(faults) => (Schedule::PowerFailures, faults),
                None => self.choose_faults(rng),
            };
        let names: Vec<&str> = faults.iter().map(|fault| fault.name).collect();
        let mut test = TestSpec {
            workload: self.workloads.choose(rng).cloned(),
            nemesis: names.join(","),
            overlap: matches!(schedule, Schedule::Overlap | Schedule::Interruptions),
            seed,
            ..self.base.clone()
        };
        for (name, values) in &self.settings {
            test.settings
                .extend(values.choose(rng).map(|value| (name.clone(), value.clone())));
        }
        if !faults.iter().any(has_failpoint) {
            test.failpoints.clear();
        }
        let failover_s = match self.system_file.failover {
            Failover::WithinMs(ms) if self.fails_over => ms.div_ceil(1_000),
            _ => 0,
        };
        let seconds = match schedule {
            // A failover needs long faults.
            Schedule::Plain if self.fails_over && rng.random_bool(0.6) => {
                (RUN_SECONDS + 10).max(4 * failover_s)
            }
            Schedule::Plain | Schedule::Restarts | Schedule::PowerFailures => {
                let intervals = if schedule == Schedule::Plain { 5 } else { 2 };
                test.interval = Some(Duration::from_secs(
                    [1, 2, 2, 3, 5][rng.random_range(0..intervals)],
                ));
                // Other faults keep their own targets: no system survives a wiped disk on every node.
                if names.iter().all(|name| MAIN_FAULTS.contains(name)) && rng.random_bool(0.4) {
                    let classes = [TargetClass::Majority, TargetClass::All, TargetClass::Leader];
                    test.fault_role = None;
                    test.fault_target = Some(
                        classes[rng.random_range(0..2 + usize::from(self.system_file.reports_leader()))],
                    );
                }
                RUN_SECONDS
            }
            Schedule::Saturated => {
                test.interval = Some(Duration::from_secs(1));
                SATURATED_SECONDS
            }
            _ => RUN_SECONDS.max(4 * failover_s),
        };
        test.time_limit = Some(self.base.time_limit.unwrap_or(Duration::from_secs(seconds)));
        // A fault at a failpoint waits for the previous restart, which a high rate slows down.
        let rates = if faults.iter().any(has_failpoint) { 2 } else { 4 };
        test.rate = [50.0, 100.0, 200.0, 400.0][rng.random_range(0..rates)];
        test.concurrency = [5, 10, 20][rng.random_range(0..3)].into();
        if schedule == Schedule::Saturated {
            (test.rate, test.concurrency) = (SATURATED_RATE, 10.into());
        }
        if rng.random_bool(0.5) {
            // Most anomalies of transactions involve two keys.
            let has_transactions = test
                .workload
                .as_ref()
                .is_some_and(|name| name.starts_with("txn-"));
            test.keys = Some(if has_transactions { 3 } else { 1 });
        }
        if let Some(graceful) = self.instead_of_kill
            && stream(seed, "hunt/graceful").random_bool(GRACEFUL_SHARE)
        {
            let replace = |name| if name == "kill" { graceful.name } else { name };
            test.nemesis = Vec::from_iter(names.into_iter().map(replace)).join(",");
        }
        (schedule, test)
    }
}

#[cfg(test)]
pub(super) mod tests;
