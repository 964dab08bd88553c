//! `perjury cluster`: starts a cluster and keeps it running for manual testing.

use std::io::Write;
use std::path::Path;

use perjury_engine::limits::LimitWatcher;
use perjury_external::environment::{ExternalCluster, ExternalConfig};
use perjury_external::feasible;
use perjury_runner::{Action, Input, exit};
use perjury_system_file::SystemFile;

use super::args::NetworkArg;
use super::interrupt::InterruptGuard;
use super::listener::{self, Detail};
use super::parse::setting;
use super::{CommandError, Outcome};
use perjury_node::cluster::RunningCluster;
use perjury_node::environment::ClusterConfig;

/// The options of `cluster`.
#[derive(Debug, clap::Args)]
pub struct ClusterArgs {
    /// System name, or path to a system file. See `perjury list systems`.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = "raft")]
    pub system: String,
    /// The same as --system.
    #[arg(value_name = "SYSTEM")]
    pub file: Option<String>,
    /// Stop after this time.
    #[arg(long, short, visible_alias = "for", value_name = "TIME", value_parser = super::parse::seconds_or_duration)]
    pub time_limit: Option<std::time::Duration>,
    /// Number of nodes. Default: the number in the system file, or 3.
    #[arg(long, env = "PERJURY_NODES", value_parser = clap::value_parser!(u16).range(1..=15))]
    pub nodes: Option<u16>,
    /// Network between an external system's nodes.
    #[arg(long, env = "PERJURY_NETWORK", value_enum, default_value = "auto")]
    pub network: NetworkArg,
    /// Enable a mutant (a deliberate bug). See `perjury list mutants`.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
    /// Change a system setting. Can be repeated. See `perjury list settings`.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
}

/// Nodes of a bundled system, if nobody says.
const DEFAULT_NODES: u16 = 3;

/// Starts a cluster, prints where it is, and keeps it up until Ctrl-C.
pub fn cluster_command(args: &ClusterArgs) -> Outcome {
    let logs = tempfile::Builder::new().prefix("perjury-logs-").tempdir()?;
    if let Some(system_file) = super::systems::find(&args.system, &args.settings)? {
        if args.mutant.is_some() {
            return Err(CommandError::Usage(
                "--mutant applies to bundled systems only".to_owned(),
            ));
        }
        return keep_up(system_file, args, logs.path());
    }
    if args.network != NetworkArg::Auto {
        return Err(CommandError::Usage(
            "--network applies to external systems only".to_owned(),
        ));
    }
    let nodes = args.nodes.unwrap_or(DEFAULT_NODES);
    let mut config = ClusterConfig::new(&args.system, nodes, logs.path().to_owned());
    let (mutant, settings) =
        perjury_node::testing::choices::resolve_mutant(&args.system, args.mutant.as_deref(), &args.settings)?;
    config.setup.settings = settings;
    config.setup.mutant = mutant.and_then(|name| Some(name.split_once('/')?.1.to_owned()));
    config.setup.options.seed = super::repeat::draw_seed();
    config
        .validate()
        .map_err(|error| CommandError::Usage(error.to_string()))?;
    let cluster = RunningCluster::start(config).map_err(|error| CommandError::Harness(error.to_string()))?;
    let interrupter = cluster.interrupter();
    let timer = interrupter.clone();
    super::interrupt::after(args.time_limit, move || timer.interrupt());
    ctrlc::set_handler(move || interrupter.interrupt())
        .map_err(|error| CommandError::Harness(format!("cannot install the Ctrl-C handler: {error}")))?;

    let addresses = cluster.addresses();
    let mut out = super::stdout::lock();
    for (node, address) in &addresses {
        writeln!(out, "{node} http://{address}")?;
    }
    out.flush()?;
    drop(out);
    if let Some((_, address)) = addresses.first() {
        say!("\nlogs are in {}; try:", logs.path().display());
        say!("  curl -L -X PUT http://{address}/kv/x -d 1");
        say!("  curl http://{address}/kv/x");
        say!("  curl http://{address}/status");
        say!("\nCtrl-C stops the cluster and removes its data");
    }
    let mut led = None;
    cluster.run_until_interrupted(&mut |input| match input {
        Input::View(view) if view.leader != led => {
            led = view.leader;
            if let Some((node, term)) = led {
                say!("{node} is the leader in term {term}");
            }
        }
        Input::NodeDied { node, reason } => say!("{node} crashed: {reason}"),
        Input::HarnessError(problem) => say!("harness error: {problem}"),
        _ => {}
    });
    Ok(exit::VALID)
}

/// Starts a cluster without a test, prints where it is, and keeps it up until Ctrl-C.
fn keep_up(system_file: SystemFile, args: &ClusterArgs, logs: &Path) -> Outcome {
    if system_file.is_running_service {
        return Err(CommandError::Usage(format!(
            "{} has no [node], so there is nothing to start",
            system_file.file
        )));
    }
    let nodes = system_file
        .cluster_size(args.nodes)
        .map_err(CommandError::usage)?;
    let progress = listener::events(Detail::Quiet);
    let net = feasible::network_without_faults(&system_file, nodes, args.network.name(), &progress)?;
    let config = ExternalConfig {
        progress,
        ..ExternalConfig::new(system_file, nodes, logs.to_owned())
    };
    let mut cluster = ExternalCluster::prepare(config, net).map_err(CommandError::harness)?;
    cluster.bring_up().map_err(CommandError::harness)?;
    let interrupter = cluster.interrupter();
    let (timer, at_limit) = (interrupter.clone(), interrupter.clone());
    let limits = LimitWatcher::start(logs.to_owned(), move || at_limit.interrupt());
    super::interrupt::after(args.time_limit, move || timer.interrupt());
    let _armed = InterruptGuard::new(move || interrupter.interrupt())?;
    let mut out = super::stdout::lock();
    for (node, ports) in cluster.client_addresses() {
        let ports: Vec<String> = ports
            .iter()
            .map(|(name, address)| format!("{name}={address}"))
            .collect();
        writeln!(out, "{node} {}", ports.join(" "))?;
    }
    out.flush()?;
    drop(out);
    say!(
        "\nlogs are in {}\nCtrl-C stops the cluster and removes its data",
        logs.display()
    );
    if let Some(prefix) = cluster.client_shell() {
        say!("the nodes are in network namespaces; to reach them, run a client as:\n  {prefix} COMMAND");
    }
    if let Some(path) = cluster.write_password()? {
        say!("the generated password is in {}", path.display());
    }
    let mut led = None;
    let mut step = |_: u64, input: Input, actions: &mut Vec<Action>| match input {
        Input::Interrupt => actions.push(Action::Finish),
        Input::View(view) if view.leader != led => {
            led = view.leader;
            if let Some((node, _)) = led {
                say!("{node} is the leader");
            }
        }
        Input::NodeDied { node, reason } => say!("{node} crashed unexpectedly: {reason}"),
        Input::HarnessError(problem) => say!("harness error: {problem}"),
        _ => {}
    };
    cluster.run(&mut step, &mut |_| {});
    limits
        .finish()
        .map_or(Ok(exit::VALID), |error| Err(CommandError::harness(error)))
}
