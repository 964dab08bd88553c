//! The cluster of an external system: it starts the programs, performs the runner's actions, and reports events to the runner.
//!
//! One thread owns the runner and the programs. Other threads read the output of drivers and programs, and put it into one queue.

mod addresses;
mod calls;
mod command_disk;
pub(super) mod directories;
mod disk_log;
mod drivers;
mod exits;
mod failpoints;
mod faults;
mod inspection;
mod last_resends;
mod leader;
mod login;
mod logs;
mod manual;
mod mistakes;
mod node_data;
mod objects;
mod old_data;
mod outside_files;
pub(super) mod outside_reads;
pub(super) mod outside_state;
mod ownership;
mod polling;
mod procedures;
mod programs;
mod queries;
mod readiness;
mod relays;
mod responses;
mod restart;
mod run;
mod sessions;
mod setup;
mod shared_disk;
mod start;
mod stray_values;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use perjury_nemesis::Node;
use perjury_results::failpoints::HitsByKind;
use perjury_runner::HarnessErrorKind;
use perjury_runtime::Instant;
use perjury_runtime::mpsc::{self, Receiver, Sender};
use perjury_verdict::DiskConflictKind;
use perjury_verdict::responses::SeenForm;

use super::data_paths;
use super::driver::EmbeddedDriver;
use super::layout::Layout;
use super::load::{Deliveries, Resends};
use crate::{installed, running, simulation};
use directories::Modes;
use drivers::{DriverLaunch, Drivers};
use faults::ActiveFaults;
use leader::Leaders;
pub(super) use outside_files::FRESH_DIRECTORY_HINT;
use perjury_clients::message::Response;
use perjury_clients::protocol::secrets::Secrets;
use perjury_engine::event_loop::Interrupter;
use perjury_engine::{Events, StartError};
use perjury_inject::host::failpoints::Instrumentation;
use perjury_inject::host::guard::Guard;
use perjury_inject::host::supervisor::Report;
use perjury_inject::net::{Address, Net};
use perjury_system_file::{CREATE, SystemFile, required_keys};
use programs::Programs;
use queries::{Querier, Queries};
use readiness::Readiness;
use relays::{ClientRelay, ResponseLosses, StoreRelays, start_relay};

/// The configuration of an external cluster.
#[derive(Debug)]
pub struct ExternalConfig {
    /// The system file.
    pub system_file: SystemFile,
    /// How many nodes there are.
    pub nodes: u16,
    /// How many clients log in before a test.
    pub clients: usize,
    /// The clients' workload.
    pub workload: String,
    /// How the clients' requests vary.
    pub deliveries: Deliveries,
    /// When idempotent operations are sent again.
    pub resends: Resends,
    /// Where the nodes' logs go; created if it is missing.
    pub folder: PathBuf,
    /// Whether the plan has disk faults, which need a separate file system.
    pub disks: bool,
    /// Whether there will be clock faults, for which timed waits have to be intercepted.
    pub clocks: bool,
    /// What the supervisors observe for failpoints and lost directory entries.
    pub instrumentation: Instrumentation,
    /// Whether there will be a rolling upgrade, so that nodes start with their first release.
    pub upgrades: bool,
    /// Whether responses will be dropped, so that clients have to connect through a relay.
    pub relay: bool,
    /// Whether requests are failpoints, so that nodes have to reach their stores through relays.
    pub store_relays: bool,
    /// Whether a program that crashes is restarted.
    pub restart_crashed: bool,
    /// How long replicas have to converge, and a node to pass its integrity check.
    pub recovery_limit: Duration,
    /// The failpoints that earlier runs have tried.
    pub tried_failpoints: HitsByKind,
    /// The program to start as supervisor and driver; `None` for the current executable. Tests set it to the `perjury` binary.
    pub program: Option<PathBuf>,
    /// Where progress is reported.
    pub progress: Events,
    /// A client in this process, instead of the one in the file.
    pub client: Option<Arc<dyn EmbeddedDriver>>,
    /// The paths and addresses to use instead of new ones. Their root exists, and outlives the cluster.
    pub layout: Option<Layout>,
}

impl ExternalConfig {
    /// A cluster for reads and writes, without disk or clock faults.
    pub fn new(system_file: SystemFile, nodes: u16, folder: PathBuf) -> Self {
        ExternalConfig {
            system_file,
            nodes,
            clients: 1,
            workload: "register".to_owned(),
            deliveries: Deliveries::new(Default::default(), 0),
            folder,
            disks: false,
            clocks: false,
            instrumentation: Instrumentation::default(),
            upgrades: false,
            relay: false,
            store_relays: false,
            resends: Resends::new(0, false, false),
            restart_crashed: false,
            recovery_limit: perjury_system_file::DEFAULT_START_TIMEOUT,
            tried_failpoints: HitsByKind::new(),
            program: None,
            progress: Events::default(),
            client: None,
            layout: None,
        }
    }
}

enum LoopEvent {
    /// A driver responded, or a query command finished.
    Answered(Response),
    /// A driver or a host is gone, or a program has exceeded a limit.
    Silent {
        what: &'static str,
        kind: HarnessErrorKind,
        why: String,
    },
    /// A supervisor sent a report about its program.
    Reported {
        index: usize,
        /// The number of the start that the report is about.
        start: u64,
        report: Report,
    },
    /// A procedure's thread needs to run a function on the cluster.
    Call(Box<dyn FnOnce(&mut ExternalCluster) + Send>),
    /// A server that the cluster did not start has one of its addresses.
    AddressTaken(String),
    /// The user interrupted the run.
    Interrupted,
}

/// A running cluster. Dropping it kills all of its programs and removes their data.
pub struct ExternalCluster {
    system_file: Arc<SystemFile>,
    layout: Layout,
    progress: Events,
    // Fields drop in order, and drivers and programs must exit before their network is removed.
    drivers: Drivers,
    relay: Option<ClientRelay>,
    losses: ResponseLosses,
    store_relays: StoreRelays,
    secrets: Arc<Secrets>,
    programs: Programs,
    queries: Queries,
    net: Box<dyn Net>,
    events: Receiver<LoopEvent>,
    event_sender: Sender<LoopEvent>,
    faults: ActiveFaults,
    procedures: procedures::Procedures,
    calls: calls::Calls,
    output: inspection::OutputState,
    exits: exits::Exits,
    data_checks: procedures::RunningChecks,
    leaders: Leaders,
    readiness: Readiness,
    old_data: old_data::OldDataCheck,
    outside_files: outside_files::OutsideFiles,
    login: login::Login,
    /// Unset once an operation has succeeded, or the start is over.
    mistakes: Option<mistakes::Mistakes>,
    /// Set while the disks are recorded.
    outside_watch: Option<outside_state::Watch>,
    /// Set if it starts on an image.
    resumption: Option<restart::Resumption>,
    /// When its event loop began.
    pub(super) began: Instant,
    /// Kills what is left and removes the data, so it is dropped last.
    guard: Option<Guard>,
}

impl ExternalCluster {
    /// Starts everything and waits until it is ready.
    ///
    /// # Errors
    /// If the machine lacks a required resource, or the system does not start. No process is left running.
    pub fn start(config: ExternalConfig, net: Box<dyn Net>) -> Result<Self, StartError> {
        let mut cluster = Self::prepare(config, net)?;
        if let Some(driver) = &cluster.drivers.user {
            check_operations(&driver.operations, &cluster.system_file, &cluster.calls.workload)?;
        }
        cluster.bring_up()?;
        Ok(cluster)
    }

    /// Prepares the cluster without starting its programs.
    ///
    /// # Errors
    /// If the machine lacks a required resource.
    pub fn prepare(config: ExternalConfig, mut net: Box<dyn Net>) -> Result<Self, StartError> {
        let cannot = |what: &str, error: std::io::Error| StartError::new(format!("{what}: {error}"));
        let ExternalConfig {
            system_file,
            nodes,
            clients,
            workload,
            deliveries,
            folder,
            disks,
            clocks,
            instrumentation,
            upgrades,
            relay,
            store_relays,
            resends,
            restart_crashed,
            recovery_limit,
            tried_failpoints,
            program,
            progress,
            client,
            layout,
        } = config;
        if let Some(missing) = installed::missing_programs(&system_file).first() {
            return Err(StartError::new(missing.to_string()));
        }
        let notice =
            running::announce(&system_file).map_err(|problem| StartError::new(problem.to_string()))?;
        perjury_inject::host::processes::raise_descriptor_limit();
        let machine = simulation::machine();
        let mut guard = machine
            .is_none()
            .then(|| Guard::start(program.as_deref()))
            .transpose()
            .map_err(|error| cannot("cannot start the cleanup process", error))?;
        let modes = Modes::of(&system_file);
        std::fs::create_dir_all(&folder).map_err(|error| cannot("cannot create the log directory", error))?;
        let mut layout = match layout {
            Some(layout) => layout,
            None => {
                let root = match &mut guard {
                    Some(guard) => directories::create_root(modes.root, guard)
                        .map_err(|error| cannot("cannot create the data directory", error))?,
                    None => machine.map(|machine| machine.root()).unwrap_or_default(),
                };
                Layout::new(&system_file, nodes, &root, &mut *net)
                    .map_err(|error| cannot("cannot allocate ports", error))?
            }
        };
        if !layout.shared.exists() {
            directories::create(&layout.shared, modes.data)
                .map_err(|error| cannot("cannot create the data directory", error))?;
        }
        if let Some((notice, id)) = notice.zip(layout.run_id) {
            progress.note(format_args!("{notice}, under keys with {id}"));
        }
        if system_file.has_hostnames() {
            net.name_hosts(&layout.hostnames(), layout.root())
                .map_err(|error| cannot("cannot give the nodes host names", error))?;
        }
        let secrets = Arc::new(Secrets::of(&system_file, layout.password.as_deref()));
        for (index, value) in system_file.clients.from_setup.iter().enumerate() {
            if let Some(text) = layout.from_setup.get(&value.name) {
                secrets.add_from_setup(index, text);
            }
        }
        let failed = |why: String| StartError::new(secrets.redact(&why));
        let (sender, events) = mpsc::channel();
        let own_addresses =
            addresses::OwnAddresses::claim(&system_file, &layout, &*net, &sender).map_err(failed)?;
        let mut store_relays = store_relays
            .then(|| StoreRelays::start(&mut *net, program.as_deref(), &system_file, &mut layout))
            .transpose()
            .map_err(|error| cannot("cannot start the relay to a store", error))?
            .unwrap_or_default();
        let mut programs = Programs::new(
            &system_file,
            &layout,
            &folder,
            disks,
            clocks,
            program.clone(),
            &secrets,
        )
        .map_err(failed)?;
        programs.instrumentation = instrumentation;
        if disks && let Some(problem) = data_paths::outside_user(&system_file) {
            progress.note(format_args!(
                "warning: a failure of this run will count as unknown, because {problem}"
            ));
            programs
                .disk_log
                .add_conflict(DiskConflictKind::OutsideDisk, problem);
        }
        programs.failpoints.note_earlier(tried_failpoints);
        for index in (0..layout.processes.len()).filter(|_| upgrades) {
            programs.use_release(&system_file, index, 0).map_err(failed)?;
        }
        let mut client_layout = layout.clone();
        let losses = ResponseLosses::default();
        let relay = relay.then(|| match system_file.is_running_service {
            true => Ok(losses.control()),
            false => start_relay(&mut *net, program.as_deref(), &mut client_layout),
        });
        let relay = relay
            .transpose()
            .map_err(|error| cannot("cannot start the relay", error))?;
        store_relays.forward_reports(&programs.failpoints, &sender);
        for host in (1..=nodes).filter_map(|node| net.remote_host(Node(node))) {
            let sender = sender.clone();
            host.on_loss(Box::new(move |why| {
                drop(sender.send(LoopEvent::Silent {
                    what: "a host",
                    kind: HarnessErrorKind::HostLost,
                    why,
                }))
            }));
        }
        let mut output = inspection::OutputState::default();
        let launch = DriverLaunch {
            system_file: &system_file,
            layout: &client_layout,
            workload: &workload,
            program: program.as_deref(),
            client,
            folder: &folder,
            secrets: &secrets,
            kills: &programs.kills,
            events: &sender,
            own_addresses,
            progress: &progress,
        };
        let drivers = Drivers::start(launch, &mut *net, guard.as_mut(), &mut output)?;
        let system_file = Arc::new(system_file);
        let folders = programs.iter().filter(|program| {
            !program.launch.creates_cwd && !system_file.is_remote() && !system_file.is_running_service
        });
        let folders = folders.map(|program| {
            system_file
                .folder
                .join(program.launch.cwd.clone().unwrap_or_default())
        });
        Ok(ExternalCluster {
            outside_files: outside_files::OutsideFiles::new(folders, &folder),
            old_data: Default::default(),
            calls: calls::Calls::new(
                &system_file,
                &secrets,
                workload,
                deliveries,
                resends,
                drivers.operations(),
            ),
            system_file,
            layout,
            progress,
            drivers,
            relay,
            losses,
            store_relays,
            procedures: Default::default(),
            secrets,
            programs,
            queries: Queries::new(program),
            net,
            events,
            event_sender: sender,
            faults: ActiveFaults::default(),
            output,
            exits: exits::Exits::new(restart_crashed),
            data_checks: procedures::RunningChecks::new(recovery_limit),
            leaders: Leaders::default(),
            readiness: Default::default(),
            login: login::Login::new(clients),
            mistakes: Some(Default::default()),
            outside_watch: None,
            resumption: None,
            began: Instant::now(),
            guard,
        })
    }

    /// The command of each program, for display.
    pub fn commands(&self) -> Vec<(String, String)> {
        let lines = self.programs.lines().into_iter();
        lines
            .map(|(name, line)| (name, self.secrets.redact(&line)))
            .collect()
    }

    /// The forms of the responses to operations so far.
    pub fn forms(&self) -> Vec<SeenForm> {
        self.drivers.forms.all()
    }

    /// The first few files that the nodes seem to write outside their data directories.
    pub fn describe_outside_files(&self) -> Option<String> {
        self.outside_files.describe(&self.programs, self.layout.root())
    }

    /// The credentials of this run.
    pub fn secrets(&self) -> &Arc<Secrets> {
        &self.secrets
    }

    /// Writes the generated password, if there is one, to a file that only this user can read and that is deleted with the data.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write_password(&self) -> std::io::Result<Option<PathBuf>> {
        let Some(password) = &self.layout.password else {
            return Ok(None);
        };
        let path = self.layout.shared.with_file_name("password");
        directories::write_private(&path, password)?;
        Ok(Some(path))
    }

    /// A handle that interrupts the run.
    pub fn interrupter(&self) -> Interrupter {
        Interrupter::from_sender(self.event_sender.clone(), || LoopEvent::Interrupted)
    }

    /// Where the nodes' ports are, as clients reach them.
    pub fn client_addresses(&self) -> BTreeMap<String, BTreeMap<String, String>> {
        addresses_by_node(&self.layout, |address| address.direct.to_string())
    }

    /// The node that is currently known to lead.
    fn known_leader(&self) -> Option<Node> {
        self.leaders.view(&self.programs).leader.map(|(node, _)| node)
    }

    fn querier(&mut self) -> Querier<'_> {
        self.pollers().0
    }

    /// The parts that poll the nodes, borrowed together with their means to do so.
    fn pollers(&mut self) -> (Querier<'_>, &mut Leaders, &mut Readiness) {
        let querier = Querier {
            queries: &mut self.queries,
            driver: &mut self.drivers.built_in,
            user_driver: self.drivers.user.as_mut(),
            own_addresses: &mut self.drivers.own_addresses,
            net: &mut *self.net,
            event_sender: &self.event_sender,
            system_file: &self.system_file,
            layout: &self.layout,
            programs: &self.programs,
            secrets: &self.secrets,
        };
        (querier, &mut self.leaders, &mut self.readiness)
    }
}

impl std::fmt::Debug for ExternalCluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ExternalCluster")
            .field("layout", &self.layout)
            .field("programs", &self.programs)
            .finish_non_exhaustive()
    }
}

impl Drop for ExternalCluster {
    fn drop(&mut self) {
        self.drivers.stop_user(self.guard.as_mut());
        self.programs.kill_all();
    }
}

fn addresses_by_node(
    layout: &Layout,
    show: impl Fn(&Address) -> String,
) -> BTreeMap<String, BTreeMap<String, String>> {
    let mut nodes: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
    for process in &layout.processes {
        let ports = process
            .ports
            .iter()
            .map(|(name, address)| (name.clone(), show(address)));
        nodes.entry(process.node.to_string()).or_default().extend(ports);
    }
    nodes
}

/// The operations of a workload that are not among those of a driver.
pub fn missing_operations<'a>(known: &[String], system_file: &'a SystemFile, workload: &str) -> Vec<&'a str> {
    // Drivers get `read` for both lists and registers.
    let is_built_in = system_file.own_workloads().all(|own| own != workload);
    let asked = system_file
        .operations_of(workload)
        .into_iter()
        .chain(system_file.clients.create.as_ref().map(|_| CREATE));
    asked
        .map(|key| {
            if key == "members" && is_built_in {
                "read"
            } else {
                key
            }
        })
        .filter(|key| !known.iter().any(|known| known == key))
        .collect()
}

/// Checks that a driver supports all operations of the workload.
fn check_operations(known: &[String], system_file: &SystemFile, workload: &str) -> Result<(), StartError> {
    let missing = |workload: &str| missing_operations(known, system_file, workload);
    if missing(workload).is_empty() {
        return Ok(());
    }
    let mut names = perjury_workloads::all().map(|entry| entry.name);
    let served = names.find(|name| !required_keys(name).is_empty() && missing(name).is_empty());
    Err(StartError::new(format!(
        "the driver supports {}, but the workload {workload} also needs {}{}",
        known.join(", "),
        missing(workload).join(", "),
        served
            .map(|name| format!(": try --workload {name}"))
            .unwrap_or_default()
    )))
}
