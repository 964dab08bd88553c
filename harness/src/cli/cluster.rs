//! `perjury cluster`: starts a cluster and keeps it up, to be poked by hand.

use std::io::Write;

use perjury_runner::{Input, exit};

use super::parse::setting;
use super::{CommandError, Outcome, foreign};
use perjury_node::cluster::RunningCluster;
use perjury_node::environment::ClusterConfig;

/// The options of `cluster`.
#[derive(Debug, clap::Args)]
pub struct ClusterArgs {
    /// System under test; `perjury list systems` names them. For your own system, the file that describes it.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = "raft")]
    pub system: String,
    /// Number of nodes in the cluster; 3 if not given, or as many as a system's file says.
    #[arg(long, env = "PERJURY_NODES", value_parser = clap::value_parser!(u16).range(1..=15))]
    pub nodes: Option<u16>,
    /// Planted bug to test with; `perjury list mutants` names them.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
    /// Setting of the system, as NAME=VALUE; may be repeated. `perjury list settings` names them.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_delimiter = ',', value_parser = setting)]
    pub settings: Vec<(String, String)>,
}

/// Nodes of a bundled system, if nobody says.
const DEFAULT_NODES: u16 = 3;

/// Starts a cluster, prints where it is, and keeps it up until Ctrl-C.
pub fn cluster_command(args: &ClusterArgs) -> Outcome {
    let logs = tempfile::Builder::new().prefix("perjury-logs-").tempdir()?;
    if let Some(description) = foreign::find(&args.system, &args.settings)? {
        if args.mutant.is_some() {
            return Err(CommandError::Usage(
                "bugs are planted in bundled systems only".to_owned(),
            ));
        }
        return foreign::keep_up(description, args.nodes, logs.path());
    }
    let nodes = args.nodes.unwrap_or(DEFAULT_NODES);
    let mut config = ClusterConfig::new(&args.system, nodes, logs.path().to_owned());
    let (mutant, settings) =
        super::spec::resolve_mutant(&args.system, args.mutant.as_deref(), &args.settings)?;
    config.setup.settings = settings;
    config.setup.mutant = mutant.and_then(|name| Some(name.split_once('/')?.1.to_owned()));
    config.setup.options.seed = super::repeat::draw_seed();
    config
        .validate()
        .map_err(|error| CommandError::Usage(error.to_string()))?;
    let cluster = RunningCluster::start(config).map_err(|error| CommandError::Harness(error.to_string()))?;
    let interrupter = cluster.interrupter();
    ctrlc::set_handler(move || interrupter.interrupt())
        .map_err(|error| CommandError::Harness(format!("cannot watch for Ctrl-C: {error}")))?;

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
                say!("{node} leads in term {term}");
            }
        }
        Input::NodeDied { node, reason } => say!("{node} crashed: {reason}"),
        Input::Trouble(problem) => say!("trouble: {problem}"),
        _ => {}
    });
    Ok(exit::VALID)
}
