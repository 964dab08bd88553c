//! Turns a spec into a test record, which has everything needed to run and replay the test.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use perjury_nemesis::{FaultSort, Nemesis, Plan, TargetClass};
use perjury_results::crash_states::CrashFocus;
use perjury_results::{MachineLimits, TestRecord};

use crate::environment::{Environment, UnsupportedFaults};
use crate::error::{Error, Result};
use crate::expect::Expectation;
use crate::spec::{Target, TestSpec};
use crate::timing::{self, Timing};
use crate::{checks, record};

/// The size of the largest plan file.
const MAX_PLAN_BYTES: u64 = 128 << 20;

/// Plans the test that a spec asks for.
///
/// # Errors
/// If the spec is invalid, or asks for something that the system or this machine cannot do.
pub fn plan(environment: &dyn Environment, spec: &TestSpec) -> Result<TestRecord> {
    let has_time_limit = spec.time_limit.is_some();
    let spec = &timing::with_recording_defaults(spec);
    let expected = Expectation::new(spec.expect, spec.isolation)?;
    let mut record = record::of_spec(spec)?;
    // Planning takes time and memory in proportion to the time limit.
    perjury_runner::Options::validate_limit("time limit", record.time_limit_ms).map_err(Error::usage)?;
    record.expected = expected.registers;
    record.isolation = expected.isolation.map(|level| level.to_string());
    let external = matches!(spec.target, Target::External { .. });
    if let Some(role) = spec.fault_role.as_ref().filter(|_| !external) {
        role.parse::<TargetClass>().map_err(Error::usage)?;
    }
    let profile = environment.describe(spec, expected, &mut record)?;
    let least = profile.least_recording;
    if spec.crash_states.is_some() && spec.time_limit.is_some_and(|limit| limit < least) {
        return match has_time_limit {
            true => Err(Error::Usage(format!(
                "the recording is too short to check max_loss\nhint: use --time-limit {}s",
                least.as_secs_f64().ceil()
            ))),
            false => plan(
                environment,
                &TestSpec {
                    time_limit: Some(least),
                    ..spec.clone()
                },
            ),
        };
    }
    let nemesis = Nemesis::parse(&spec.nemesis, profile.file.as_ref()).map_err(Error::usage)?;
    expected.validate(&record.workload, external)?;
    if nemesis.has_traitors() && record.traitors.is_empty() {
        return Err(Error::Usage(format!(
            "--nemesis traitors is for bundled systems only, not for {}",
            record.system
        )));
    }
    let chooses_failpoints =
        spec.plan.is_none() && nemesis.parts().iter().any(|part| part.failpoint().is_some());
    if !spec.failpoints.is_empty() && !chooses_failpoints {
        return Err(Error::usage(
            "--failpoints needs a nemesis such as hold, hold-kill or file-kill, and no --plan",
        ));
    }
    validate_external_options(spec, &nemesis, external)?;
    record.tried_failpoints.clone_from(&spec.tried_failpoints);
    let nodes = record.nodes;
    let mut needs_leader = spec.fault_target == Some(TargetClass::Leader);
    let Timing { paced, time_limit_ms } = match &spec.plan {
        Some(file) => {
            let plan;
            (plan, needs_leader) = read_plan(file, &mut record)?;
            Timing::of_file(plan, spec, external)
        }
        None => {
            let mut options = perjury_nemesis::Options::new(nodes, record.time_limit_ms);
            let unsupported = environment.unsupported_faults(&record, &nemesis)?;
            if let Some(file) = &mut record.system_file {
                // `disk` and `all` leave out a full disk on any machine.
                file.machine_limits = MachineLimits::of(
                    unsupported
                        .iter()
                        .filter(|(sort, _)| **sort != FaultSort::DiskFull),
                );
            }
            options.unsupported_parts = left_out(&nemesis, unsupported, external)?;
            options.drift_limit_ppm = profile.drift_limit_ppm.unwrap_or(options.drift_limit_ppm);
            options.file.clone_from(&profile.file);
            options.interval_ms = spec.interval.map(|interval| interval.as_millis() as u64);
            options.targets = spec.fault_target.into_iter().collect();
            let mut timing = Timing::generate(&nemesis, &options, spec, &profile).map_err(Error::usage)?;
            if let Some(file) = &profile.file {
                timing.paced.plan.reach_roles(&file.roles);
            }
            let faults = timing.paced.plan.faults().filter(|_| external);
            record.spare_targets = faults
                .map(|(id, fault)| (id, options.spare_targets(fault)))
                .collect();
            timing
        }
    };
    record.nemesis = match nemesis.to_string().as_str() {
        "none" => Vec::new(),
        _ if spec.plan.is_some() => paced.plan.kinds().into_iter().map(str::to_owned).collect(),
        names => names.split(',').map(str::to_owned).collect(),
    };
    if record.name.is_empty() {
        let faults = if record.nemesis.is_empty() {
            "none".to_owned()
        } else {
            record.nemesis.join("+")
        };
        record.name = format!("{}-{}-{faults}", profile.short_name, record.workload);
    }
    let election_ms = timing::failover_of(&profile, nodes).map_or(0, |failover| failover.wait_limit_ms(true));
    record.recovery_limit_ms =
        timing::recovery_limit_ms(spec, election_ms.max(timing::redelivery_ms(&record)))
            .max(profile.least_recovery_limit_ms);
    record.concurrency = spec.concurrency.total(nodes);
    record.time_limit_ms = time_limit_ms;
    record.awaits_leader = needs_leader && external && !profile.reports_leader;
    (record.plan, record.waits) = (paced.plan, paced.waits);
    resolve(spec, &record).store_in(&mut record);
    Ok(record)
}

fn validate_external_options(spec: &TestSpec, nemesis: &Nemesis, external: bool) -> Result<()> {
    let options = [
        ("--overlap", spec.overlap),
        ("--combine", !spec.ingredients.is_empty()),
        ("--crash-states", spec.crash_states.is_some()),
        ("--restart-crashed", spec.restart_crashed),
        (
            "--keep-data",
            spec.keep_data_mb.is_some_and(|megabytes| megabytes > 0),
        ),
    ];
    if let Some((option, _)) = options.into_iter().find(|(_, is_set)| *is_set && !external) {
        return Err(Error::Usage(format!("{option} needs a system file")));
    }
    if spec.overlap && (spec.plan.is_some() || spec.interval.is_some() || nemesis.parts().is_empty()) {
        return Err(Error::usage(
            "--overlap needs a nemesis, and neither --interval nor --plan",
        ));
    }
    let has_other_timing =
        spec.overlap || spec.interval.is_some() || spec.plan.is_some() || spec.crash_states.is_some();
    match (&*spec.ingredients, spec.election_time) {
        ([_, ..], _) if has_other_timing => Err(Error::usage(
            "--combine cannot be used with --overlap, --interval, --plan or --crash-states",
        )),
        ([], Some(_)) => Err(Error::usage("--election-time needs --combine")),
        (_, Some(time)) if !timing::ELECTION_TIMES.contains(&time) => {
            Err(Error::usage("--election-time must be between 50ms and 1h"))
        }
        _ => Ok(()),
    }
}

/// The faults to leave out of the plan. A nemesis that was requested by name must keep at least one fault. When it is
/// combined with `all` or `swarm`, that is required only for external systems, whose faults depend on the machine.
fn left_out(
    nemesis: &Nemesis,
    unsupported: UnsupportedFaults,
    external: bool,
) -> Result<BTreeSet<FaultSort>> {
    let is_required = external || !nemesis.skips_unsupported();
    for entry in nemesis.entries().iter().filter(|_| is_required) {
        if let Some(reason) = entry.parts.first().and_then(|sort| unsupported.get(sort))
            && entry.parts.iter().all(|sort| unsupported.contains_key(sort))
        {
            return Err(Error::Usage(format!(
                "the nemesis {} is not possible here: {reason}",
                entry.name
            )));
        }
    }
    Ok(unsupported.into_keys().collect())
}

/// The fault kinds that were requested by name but do not occur in the plan.
pub fn never_planned(record: &TestRecord) -> Vec<&str> {
    let planned = record.plan.kinds();
    let mut never = BTreeSet::new();
    for name in &record.nemesis {
        let kinds: Vec<&str> = match name.parse::<Nemesis>() {
            Ok(nemesis) if nemesis.skips_unsupported() => return Vec::new(),
            Ok(nemesis) => nemesis.parts().iter().map(|part| part.kind()).collect(),
            // A fault that the system file defines.
            Err(_) => vec![name],
        };
        never.extend(
            kinds
                .first()
                .filter(|_| !kinds.iter().any(|kind| planned.contains(kind))),
        );
    }
    never.into_iter().collect()
}

/// Reads a plan, or the plan in a run's `test.json`. Also returns whether it needs to know the leader. What else the file has goes
/// into the record.
fn read_plan(file: &Path, record: &mut TestRecord) -> Result<(Plan, bool)> {
    let usage = |problem: String| Error::Usage(format!("{}: {problem}", file.display()));
    let text = File::open(file)
        .and_then(|file| std::io::read_to_string(file.take(MAX_PLAN_BYTES + 1)))
        .map_err(|error| usage(error.to_string()))?;
    if text.len() as u64 > MAX_PLAN_BYTES {
        return Err(usage(format!("a plan has at most {} MiB", MAX_PLAN_BYTES >> 20)));
    }
    let text = text.trim_start_matches('\u{feff}');
    let mut json: serde_json::Value = serde_json::from_str(text).map_err(|error| usage(error.to_string()))?;
    let [program, focus] = ["program", "crash_focus"].map(|key| json.as_object_mut()?.remove(key));
    record.crash_focus = focus.as_ref().map(CrashFocus::parse).transpose().map_err(usage)?;
    if focus.is_some() && record.crash_states_ms.is_none() {
        return Err(usage(
            "the plan is for crash states\nhint: add --crash-states".to_owned(),
        ));
    }
    let plan = match json.get("plan") {
        Some(plan) => plan.to_string(),
        None if program.is_some() || focus.is_some() => json.to_string(),
        None => text.to_owned(),
    };
    let plan = Plan::parse(&plan, record.nodes).map_err(|error| usage(error.to_string()))?;
    let needs_leader = match json.get("schema") {
        // A generated plan names the leader even if the system has none.
        Some(_) => json["awaits_leader"] == true,
        None => plan.faults().any(|(_, fault)| fault.targets_leader()),
    };
    record.program = program;
    Ok((plan, needs_leader))
}

/// The spec with the defaults that planning chose, which could be different on another day or in another version.
fn resolve(spec: &TestSpec, record: &TestRecord) -> TestSpec {
    // For an external system, a time limit changes the plan.
    let default_limit = record.system_file.is_none().then_some(timing::DEFAULT_TIME_LIMIT);
    TestSpec {
        workload: Some(record.workload.clone()),
        nodes: Some(record.nodes),
        time_limit: spec.time_limit.or(default_limit),
        recovery_limit: Some(Duration::from_millis(record.recovery_limit_ms)),
        default_load: Some(spec.default_load)
            .filter(|_| record.system_file.is_some() && spec.crash_states.is_none())
            .unwrap_or_default(),
        tried_failpoints: Default::default(),
        earlier_crashes: Default::default(),
        ..spec.clone()
    }
}

/// A warning if the test asks to stop at the first violation, but its history can be checked only at the end.
pub(crate) fn stop_warning(environment: &dyn Environment, record: &TestRecord) -> Option<String> {
    if !record.stop_on_violation {
        return None;
    }
    // The simulator's online checker uses the system's declared guarantee.
    let is_overridden = record.environment == "sim"
        && record
            .expected
            .is_some_and(|expected| expected != environment.promise(record));
    let workload = checks::workload_of(environment, record).ok()?;
    (is_overridden || workload.online_checker().is_none()).then(|| {
        format!(
            "warning: --stop-on-violation cannot end this test early: with this guarantee, the workload {} is checked only \
             after the run",
            record.workload
        )
    })
}
