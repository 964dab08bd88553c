//! The environment of an external system: it validates a test against the system file, and runs it on a [`ExternalCluster`].

mod restarts;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use perjury_core::quorum::Promise;
use perjury_core::transactions::Order;
use perjury_core::{Finding, History};
use perjury_disk::CrashState;
use perjury_engine::record::{runner_options, short_name};
use perjury_engine::repeat::duration_arg;
use perjury_engine::{
    Environment, Error, ExecutedTest, Expectation, MAX_NODES, Profile, Recording, Restart, Result,
    RunContext, StartError, Target, TestSpec, UnsupportedFaults, checks, timing,
};
use perjury_inject::net::NetworkKind;
use perjury_inject::remote::LEASE;
use perjury_model::Model;
use perjury_nemesis::faults::{graceful_restart, lost_response, upgrade};
use perjury_nemesis::paced::Until;
use perjury_nemesis::{Nemesis, kinds, list_nodes};
use perjury_results::{SystemFileRecord, TestRecord, failpoints};
use perjury_runner::{External, Failover, FinishedTest, Runner};
use perjury_verdict::{Circumstance, Incident};
use perjury_workloads::{Workload, guarantees_of};

use super::crash_states::{self, Site};
use super::driver::EmbeddedDriver;
use super::environment::{ExternalCluster, ExternalConfig};
use super::{
    checker, credentials, declared, durability, failed_writes, feasible, load, repertoire, running, systems,
    targets, workloads,
};
use crate::installed;
use perjury_system_file::{DEFAULT_SCRIPT_TIMEOUT, DEFAULT_START_TIMEOUT, SystemFile};

/// Builds a workload that is not in the catalogue.
pub type CustomWorkload = Box<dyn Fn() -> Box<dyn Workload>>;

/// The name of every such workload in a record.
pub const CUSTOM_WORKLOAD: &str = "custom";

/// The folder of a run that has the logs of a cluster that only saw the trial of fresh keys.
const TRIAL_LOGS: &str = "trial-logs";

const HEALING_MARGIN: Duration = Duration::from_secs(5);

/// A system that a system file describes.
#[derive(Default)]
pub struct ExternalSystem {
    client: Option<Arc<dyn EmbeddedDriver>>,
    workload: Option<CustomWorkload>,
    /// Where the latest recording ran, and where its restarts do.
    site: Option<Site>,
}

impl ExternalSystem {
    /// A system with a client in this process instead of the file's, or with a workload instead of a named one.
    pub fn new(client: Option<Arc<dyn EmbeddedDriver>>, workload: Option<CustomWorkload>) -> Self {
        ExternalSystem {
            client,
            workload,
            site: None,
        }
    }

    /// The system file of a record.
    fn system_file(&self, record: &TestRecord) -> Result<SystemFile> {
        let is_embedded = record.system_file.as_ref().is_some_and(|stored| stored.embedded);
        if is_embedded && self.client.is_none() && self.workload.is_none() {
            return Err(needs_its_program(record));
        }
        let mut system_file = parse_stored(record)?;
        system_file.clients.embedded = self.client.is_some();
        Ok(system_file)
    }

    fn runner(&self, record: &TestRecord, system_file: &SystemFile, skips_key_trial: bool) -> Result<Runner> {
        let mut options = runner_options(record);
        options.external = Some(External {
            skips_key_trial,
            ..runner_knowledge(record, system_file)
        });
        options.checks_writes = true;
        options.start_limit_ms = options.start_limit_ms.max(start_timeout_ms(system_file));
        checks::runner_of(self, record, options)
    }

    /// Starts over with a new cluster, because the trial may have changed other keys. The new run keeps the trial's failures.
    fn start_over(
        &mut self,
        record: &TestRecord,
        trial: &FinishedTest,
        problem: &str,
        context: &mut RunContext<'_>,
    ) -> Result<ExecutedTest> {
        context.events.note(format_args!(
            "warning: starting again without fresh keys, so an overwrite can hide a lost write: {problem}\n\
             hint: if the store holds only a limited set of keys, add `fixed_keys = true` under [node]"
        ));
        context.set_logs_aside(TRIAL_LOGS)?;
        let summary = trial.summarize(&checks::options_within(context.check_limit));
        let failures = Incident::all_of(
            Circumstance::FixedKeys,
            &summary.to_record(trial, &record.id, Duration::ZERO),
        );
        let mut record = record.clone();
        record.load.fresh_keys = None;
        let mut executed = self.run_cluster(&record, context)?;
        executed.finished.incidents.extend(failures);
        executed.finished.coverage.no_fresh_keys = problem.lines().next().map(str::to_owned);
        Ok(executed)
    }

    fn run_cluster(&mut self, record: &TestRecord, context: &mut RunContext<'_>) -> Result<ExecutedTest> {
        let system_file = self.system_file(record)?;
        let runner = self.runner(record, &system_file, false)?;
        if let Some(timing) = describe_timing(record, &system_file) {
            context.events.note(timing);
        }
        if let Some(limit) = workloads::describe_key_limit(&system_file, &record.workload) {
            context.events.note(format_args!("warning: {limit}"));
        }
        let plural = if record.nodes == 1 { "" } else { "s" };
        if !system_file.is_running_service {
            context.events.note(format_args!(
                "starting {}, {} node{plural}{}",
                system_file.name,
                record.nodes,
                describe_roles(&system_file)
            ));
        }
        let started = self.start(record, system_file.clone(), context);
        let (version, cluster) = match started.and_then(|mut cluster| Ok((cluster.query_version()?, cluster)))
        {
            Ok(started) => started,
            Err(error) => {
                let mut ran = ExecutedTest::not_started(runner, &error);
                ran.finished.output.reports = perjury_engine::log_reports::read_folder(&context.logs);
                return Ok(ran);
            }
        };
        let system_version = version.unwrap_or_else(|problem| {
            context.events.note(format_args!("warning: {problem}"));
            None
        });
        let (mut finished, mut cluster) = context.drive(runner, cluster.interrupter(), |step, listener| {
            cluster.run(step, listener)
        });
        if let Some(problem) = finished.fixed_keys.clone()
            && cluster.disk_error().is_none()
        {
            finished.output = cluster.finish(&mut finished).output;
            drop(cluster);
            return self.start_over(record, &finished, &problem, context);
        }
        Ok(ExecutedTest {
            system_version,
            ..self.conclude(record, &system_file, (finished, cluster), context)?
        })
    }

    /// Stops a cluster, and collects what it has observed and recorded.
    fn conclude(
        &mut self,
        record: &TestRecord,
        system_file: &SystemFile,
        (mut finished, mut cluster): (FinishedTest, ExternalCluster),
        context: &mut RunContext<'_>,
    ) -> Result<ExecutedTest> {
        let inspection = cluster.finish(&mut finished);
        let keep_mb = perjury_engine::data_limit_mb(record, true);
        let node_data = cluster.keep_data(keep_mb, self.site.as_ref().map(|site| &site.guard));
        let recording = match &mut self.site {
            Some(site) => site.take_back(cluster, &mut finished),
            None => {
                drop(cluster);
                None
            }
        };
        finished.coverage.failpoints = failpoints::counts(&inspection.failpoints);
        let listing = serde_json::to_vec_pretty(&inspection.failpoints).map_err(Error::harness)?;
        let files = Vec::from_iter(finished.coverage.failpoints.map(|_| (failpoints::FILE, listing)));
        let own = checker::run_own_checker(system_file, &record.workload, &mut finished, context);
        finished
            .checked
            .anomalies
            .extend(own.as_ref().and_then(checker::anomaly));
        finished
            .checked
            .findings
            .extend(own.map(|finding| credentials::redact_finding(finding, system_file)));
        (finished.output, finished.data) = (inspection.output, inspection.data);
        Ok(ExecutedTest {
            system_version: inspection.version,
            recording,
            files,
            node_data,
            ..ExecutedTest::of(finished)
        })
    }

    /// The configuration of a cluster without faults that need preparation.
    fn config(
        &self,
        record: &TestRecord,
        system_file: SystemFile,
        context: &RunContext<'_>,
    ) -> ExternalConfig {
        perjury_clients::protocol::limit::allow_values(record.load.value_size.unwrap_or(0));
        let pins_clients = runner_knowledge(record, &system_file).pins_clients
            || perjury_workloads::build(&record.workload, &Default::default())
                .is_ok_and(|one| one.pins_clients());
        ExternalConfig {
            // Each node's probes have a client too.
            clients: record.concurrency + usize::from(record.nodes),
            workload: record.workload.clone(),
            deliveries: load::Deliveries::new(record.load, record.seed),
            resends: load::Resends::new(record.seed, pins_clients, system_file.has_prefix_durability),
            restart_crashed: TestSpec::of_record(record).is_some_and(|spec| spec.restart_crashed),
            recovery_limit: Duration::from_millis(record.recovery_limit_ms),
            client: self.client.clone(),
            progress: context.events.clone(),
            layout: self.site.as_ref().map(|site| site.layout.clone()),
            ..ExternalConfig::new(system_file, record.nodes, context.logs.clone())
        }
    }

    fn start(
        &mut self,
        record: &TestRecord,
        system_file: SystemFile,
        context: &RunContext<'_>,
    ) -> Result<ExternalCluster, StartError> {
        let cannot = |error: std::io::Error| StartError::new(error.to_string());
        let records = record.crash_states_ms.is_some();
        self.site = None;
        let mut net = feasible::start_network(record, &system_file, context.events).map_err(cannot)?;
        if records {
            let site = Site::create(&system_file, record.nodes, net).map_err(cannot)?;
            net = self.site.insert(site).take_net().map_err(cannot)?;
        }
        let mut instrumentation = feasible::instrumentation(&record.plan);
        instrumentation.page_cache = system_file.losses.keeps_page_cache;
        instrumentation.recording =
            records.then(|| crash_states::recording_options(record.seed, record.load));
        let remedy = match system_file.is_remote() || self.client.is_some() {
            true => "",
            false => ", or use --network namespaces",
        };
        let config = ExternalConfig {
            disks: records || feasible::breaks_disks(&record.plan),
            instrumentation,
            clocks: record.plan.kinds().contains(kinds::CLOCK),
            upgrades: record.plan.kinds().contains(upgrade::KIND),
            relay: record.plan.kinds().contains(lost_response::KIND),
            store_relays: feasible::breaks_requests(&record.plan),
            tried_failpoints: record.tried_failpoints.clone(),
            ..self.config(record, system_file, context)
        };
        let mut cluster = ExternalCluster::start(config, net)?;
        cluster.validate_data_checks()?;
        if let Some(site) = &mut self.site {
            (site.layout.from_setup, site.integrity_baseline) = cluster.setup_results();
        }
        let leaks = match feasible::breaks_links(&record.plan) {
            true => cluster.leaking_connections(),
            false => Vec::new(),
        };
        if leaks.is_empty() {
            return Ok(cluster);
        }
        Err(StartError::new(format!(
            "cannot inject partitions, because nodes connect to each other without going through the proxies: {}\n\
             hint: use {{{{ port }}}} as the peer address{remedy}",
            leaks.join("; ")
        )))
    }
}

impl Environment for ExternalSystem {
    fn describe(&self, spec: &TestSpec, expected: Expectation, record: &mut TestRecord) -> Result<Profile> {
        let system = spec.target.name();
        let mut system_file = systems::open(system, &record.settings, self.client.is_none())?;
        system_file.clients.embedded = self.client.is_some();
        let mut network = match spec.target {
            Target::External { network, .. } => network,
            _ => None,
        };
        reject_impossible(spec, &system_file, network.is_some())?;
        if system_file.clients.embedded && !system_file.is_remote() {
            // This process cannot enter the nodes' network namespaces.
            network = Some(match system_file.has_fixed_addresses() {
                true => NetworkKind::Loopback.name(),
                false => NetworkKind::Proxies.name(),
            });
        }
        record.nodes = system_file.cluster_size(spec.nodes).map_err(Error::usage)?;
        record.workload = match (&self.workload, spec.workload.as_deref()) {
            (Some(_), _) => CUSTOM_WORKLOAD,
            (None, None) => repertoire::default_workload(&system_file, record.nodes, network, expected)?,
            (None, given) => workloads::choose_workload(&system_file, given, expected)?,
        }
        .to_owned();
        if load::depends_on_driver(spec.load) {
            repertoire::ask_driver(&mut system_file, record.nodes, network)?;
        }
        if spec.crash_states.is_some()
            && let Some(obstacle) = crash_states::obstacle(&system_file, Some(&record.workload))
        {
            return Err(Error::Usage(format!(
                "--crash-states is not possible for {system}: {obstacle}"
            )));
        }
        load::validate(spec, &system_file, &record.workload)?;
        record.load.fresh_keys =
            load::fresh_keys::choose(spec, &system_file, &record.workload)?.then_some(true);
        system.clone_into(&mut record.system);
        "process".clone_into(&mut record.environment);
        record.system_file = Some(SystemFileRecord {
            file: system_file.file.clone(),
            folder: system_file.folder.display().to_string(),
            text: system_file.text.clone(),
            build: None,
            promise: system_file.promise,
            isolation: system_file.isolation.map(|level| level.to_string()),
            properties: match expected.property {
                Some(property) => vec![property],
                None => system_file.properties.clone(),
            },
            version: None,
            machine_limits: Default::default(),
            network: network.map(str::to_owned),
            embedded: self.client.is_some() || self.workload.is_some(),
        });
        // A lost host has to be noticed before its node is blamed for not serving.
        let lease_ms = if system_file.is_remote() {
            2 * LEASE.as_millis() as u64
        } else {
            0
        };
        Ok(Profile {
            short_name: short_name(system),
            failover: Some(system_file.failover),
            max_outage_ms: system_file.max_outage.unwrap_or_default().as_millis() as u64,
            reports_leader: system_file.reports_leader(),
            least_recovery_limit_ms: start_timeout_ms(&system_file).max(lease_ms),
            file: Some(targets::for_planning(&system_file, spec, record.nodes)?),
            drift_limit_ppm: None,
            least_recording: system_file.least_recording(),
        })
    }

    fn unsupported_faults(&self, record: &TestRecord, nemesis: &Nemesis) -> Result<UnsupportedFaults> {
        let (system_file, network) = (self.system_file(record)?, feasible::chosen_network(record));
        let mut unsupported = feasible::unsupported_faults(nemesis, network, &system_file, record.nodes)?;
        unsupported.extend(durability::unsupported_faults(&system_file, record, nemesis));
        if record.crash_states_ms.is_some() {
            let sorts = nemesis.parts().into_iter();
            crash_states::faults::validate_sorts(
                &system_file,
                sorts.filter(|sort| !unsupported.contains_key(sort)),
            )?;
        }
        Ok(unsupported)
    }

    fn validate(&self, record: &TestRecord) -> Result<()> {
        let system_file = self.system_file(record)?;
        targets::validate_plan(&system_file, record.nodes, &record.plan)?;
        durability::validate(&system_file, record)?;
        declared::validate(&system_file, record)?;
        if let Some(mistake) = perjury_clients::preview::find_mistake(&system_file, Some(&record.workload)) {
            return Err(Error::usage(mistake));
        }
        targets::validate_programs(&system_file, &record.plan)?;
        if record.crash_states_ms.is_some() {
            crash_states::faults::validate_plan(&system_file, &record.plan)?;
        }
        checker::validate(&system_file, &record.workload).map_err(Error::Usage)?;
        self.runner(record, &system_file, false).map(drop)
    }

    fn run(&mut self, record: &TestRecord, context: &mut RunContext<'_>) -> Result<ExecutedTest> {
        self.run_cluster(record, context)
    }

    fn restart(
        &mut self,
        record: &TestRecord,
        restart: &Restart<'_>,
        context: &mut RunContext<'_>,
    ) -> Result<ExecutedTest> {
        self.run_restart(record, restart, context)
    }

    fn start_alone(
        &mut self,
        record: &TestRecord,
        recording: &Recording,
        state: &CrashState,
        disk: usize,
        logs: &Path,
    ) -> Result<Vec<Incident>> {
        self.start_disk(record, (recording, state), disk, logs)
    }

    fn find_outside_state(&mut self) -> Option<String> {
        self.site.as_mut()?.find_outside_state()
    }

    fn promise(&self, record: &TestRecord) -> Promise {
        let declared = record.system_file.as_ref().and_then(|file| file.promise);
        declared.unwrap_or_default()
    }

    fn workload(
        &self,
        record: &TestRecord,
        options: perjury_workloads::Options,
    ) -> Result<Box<dyn Workload>> {
        let is_embedded = record.system_file.as_ref().is_some_and(|file| file.embedded);
        match &self.workload {
            Some(build) => Ok(build()),
            None if is_embedded && record.workload == CUSTOM_WORKLOAD => Err(needs_its_program(record)),
            None => match parse_stored(record) {
                Ok(system_file) => workloads::build(&system_file, record, options),
                // Redaction may have damaged the stored text, which the check of a built-in workload does not need.
                Err(error) => perjury_workloads::build(&record.workload, &options).map_err(|_| error),
            },
        }
    }

    fn adjust_workload(
        &self,
        record: &TestRecord,
        mut options: perjury_workloads::Options,
    ) -> Result<perjury_workloads::Options> {
        if record.workload == perjury_workloads::scan::SCAN {
            options.has_atomic_scans = parse_stored(record)?.scan.is_some_and(|scan| scan.is_atomic);
        }
        Ok(options)
    }

    fn model(&self, record: &TestRecord) -> Option<Arc<Model>> {
        parse_stored(record).ok()?.model(&record.workload).cloned()
    }

    fn explain(&self, record: &TestRecord, history: &History) -> Option<Finding> {
        // The explanation relies on the unique values of the named workloads.
        let stored = record
            .system_file
            .as_ref()
            .filter(|_| self.workload.is_none() && perjury_workloads::find(&record.workload).is_some())?;
        failed_writes::find(history, &stored.file)
            .filter(|_| !parse_stored(record).is_ok_and(|file| file.own_workload(&record.workload).is_some()))
    }

    fn build_id(&self, record: &TestRecord) -> Option<String> {
        perjury_results::build_id(&crate::build_files::started_files(
            &self.system_file(record).ok()?,
        ))
    }

    fn redact(&self, record: &TestRecord) -> TestRecord {
        credentials::redact(record)
    }
}

fn parse_stored(record: &TestRecord) -> Result<SystemFile> {
    let stored = record
        .system_file
        .as_ref()
        .ok_or_else(|| Error::usage("the run has no system file"))?;
    SystemFile::parse_cluster(
        &stored.file,
        Path::new(&stored.folder),
        &stored.text,
        &record.settings,
    )
    .map_err(Error::usage)
}

fn needs_its_program(record: &TestRecord) -> Error {
    Error::Usage(format!(
        "this run used a client or workload that is part of a Rust test\nhint: repeat it with: {}",
        record.command
    ))
}

fn start_timeout_ms(system_file: &SystemFile) -> u64 {
    system_file.start_timeout.unwrap_or_default().as_millis() as u64
}

/// How long the last faults may take to heal. It outlasts a restart, so that a node that never listens again fails to recover.
fn healing_ms(record: &TestRecord, system_file: &SystemFile) -> u64 {
    let faults = system_file
        .faults
        .iter()
        .map(|fault| fault.timeout * (fault.action.len() + 2 * fault.undo.len()) as u32);
    let membership = system_file.membership.iter().map(|_| 3 * DEFAULT_SCRIPT_TIMEOUT);
    let restarts = system_file
        .groups
        .iter()
        .filter(|group| !group.corrupt.is_empty() || !group.releases.is_empty());
    let shuts_down = record.plan.kinds().contains(graceful_restart::KIND);
    let longest = faults
        .chain(shuts_down.then_some(graceful_restart::SHUTDOWN_LIMIT))
        .chain(membership)
        .chain(restarts.map(|_| DEFAULT_SCRIPT_TIMEOUT))
        .max();
    (longest.unwrap_or_default()
        + system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT)
        + HEALING_MARGIN)
        .as_millis() as u64
}

/// ` (storage: n1, n2; gateway: n3)`, or nothing for a file without roles.
fn describe_roles(system_file: &SystemFile) -> String {
    let roles = system_file.groups.iter().map(|role| {
        format!(
            "{}: {}",
            role.name,
            list_nodes(&role.nodes(system_file.nodes()).collect())
        )
    });
    match system_file.has_roles {
        true => format!(" ({})", roles.collect::<Vec<_>>().join("; ")),
        false => String::new(),
    }
}

/// Rejects what this system or machine cannot do.
fn reject_impossible(spec: &TestSpec, system_file: &SystemFile, names_network: bool) -> Result<()> {
    let system = spec.target.name();
    let problem = if let Some(missing) = installed::missing_programs(system_file).first() {
        missing.to_string()
    } else if let Err(problem) = running::announce(system_file) {
        problem.to_string()
    } else if system_file.is_running_service && (names_network || system_file.clients.embedded) {
        format!(
            "--network and a client in Rust need [node], but {system} is for a service that is already running"
        )
    } else if system_file.clients.embedded && system_file.has_hostnames() {
        "`hostname` needs network namespaces, which a client in Rust cannot enter".to_owned()
    } else if spec.nodes.is_some_and(|nodes| nodes > MAX_NODES) {
        format!("--nodes is at most {MAX_NODES} for an external system")
    } else if system_file.clients.embedded && !system_file.clients.idempotent.is_empty() {
        "`idempotent` does not apply to a client in Rust, which can resend its requests itself".to_owned()
    } else if system_file.is_remote() && system_file.shared_disk {
        format!("`shared_disk` does not apply to {system}: its nodes are on other hosts")
    } else if system_file.is_remote() && names_network {
        format!(
            "--network does not apply to {system}: its nodes are on other hosts, whose links get proxies when faults need them"
        )
    } else {
        return Ok(());
    };
    Err(Error::Usage(problem))
}

/// What the runner has to know of an external system.
fn runner_knowledge(record: &TestRecord, system_file: &SystemFile) -> External {
    let promise = record.external_promise().unwrap_or_default();
    let level = record
        .isolation_level()
        .filter(|_| guarantees_of(&record.workload).transactional);
    External {
        reports_leader: system_file.reports_leader(),
        skips_key_trial: false,
        awaits_leader: record.awaits_leader,
        requires_leader: TestSpec::of_record(record)
            .is_some_and(|spec| spec.fault_target == Some(perjury_nemesis::TargetClass::Leader)),
        // A probe has a partition of its own length, and measures what happens in that time.
        failover: if record.workload.starts_with("probe") {
            Failover::Never
        } else {
            system_file.failover
        },
        always_available: promise == Promise::Eventual,
        pins_clients: level.map_or(promise == Promise::Sequential, |level| {
            level.order() == Order::Session
        }),
        reads_may_lag: !matches!(promise, Promise::Linearizable | Promise::Regular)
            || level.is_some_and(|level| level.order() != Order::Realtime),
        convergence_ms: timing::convergence(record).unwrap_or_default().as_millis() as u64,
        healing_ms: healing_ms(record, system_file),
        waits: record.waits.clone(),
        spare_targets: record.spare_targets.clone(),
        has_ready_check: system_file.groups.iter().any(|group| group.ready.is_some()),
        probes_with_writes: perjury_workloads::find(&record.workload)
            .and_then(|row| row.messaging)
            .is_some_and(|messaging| messaging.reads_consume),
        has_own_operations: perjury_workloads::find(&record.workload).is_none()
            || system_file.own_workload(&record.workload).is_some(),
        fresh_keys: record.load.fresh_keys == Some(true),
        requires_fresh_keys: record.load.requires_fresh_keys,
        restarts_crashed: TestSpec::of_record(record).is_some_and(|spec| spec.restart_crashed),
        traffic: load::traffic(record, system_file),
        default_load: TestSpec::of_record(record)
            .map(|spec| spec.default_load)
            .unwrap_or_default(),
        variants: system_file
            .clients
            .operations
            .values()
            .map(|request| request.variants().count())
            .max()
            .unwrap_or(1),
        roles: system_file
            .groups
            .iter()
            .filter(|_| system_file.has_roles)
            .map(|role| role.nodes(record.nodes).collect())
            .collect(),
        has_stores: system_file.has_stores(),
        // A single client that waits for a lock or a node would look like an outage.
        max_outage_ms: system_file
            .max_outage
            .filter(|_| !system_file.is_table(&record.workload))
            .map(|limit| limit.as_millis() as u64),
        has_prefix_durability: system_file.has_prefix_durability,
        losses: durability::permitted_loss(system_file),
        keeps_checkpoints: record.crash_states_ms.is_some(),
    }
}

/// Why the test may take as long as its time limit, if its faults wait for the system.
fn describe_timing(record: &TestRecord, system_file: &SystemFile) -> Option<String> {
    record.waits.first().filter(|wait| wait.until != Until::Service)?;
    let time = |ms: u64| duration_arg(Duration::from_secs(ms.div_ceil(1_000)));
    if system_file.is_running_service {
        return None;
    }
    let basis = match (system_file.failover, system_file.reports_leader()) {
        (Failover::WithinMs(ms), _) => format!("the file says that it takes {}", time(ms)),
        (_, true) => "set `failover` under [node] if it takes longer".to_owned(),
        (_, false) => "`leader` or `failover` under [node] shortens the wait".to_owned(),
    };
    Some(format!(
        "timing: at most {}; within that, a long fault waits up to {} for a failover ({basis})",
        time(record.time_limit_ms),
        time(system_file.failover.wait_limit_ms(system_file.reports_leader())),
    ))
}
