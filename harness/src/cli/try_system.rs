//! `perjury try`: validates a system file against a running cluster.

use clap::Args;
use perjury_engine::Expectation;
use perjury_engine::limits::LimitWatcher;
use perjury_results::plural;
use perjury_runner::exit;

use super::args::NetworkArg;
use super::interrupt::{InterruptGuard, is_interrupted};
use super::listener::{self, Detail};
use super::parse::setting;
use super::repeat::{program_invocation, shell_quote};
use super::{CommandError, Outcome};
use perjury_external::environment::{ExternalCluster, ExternalConfig};
use perjury_external::try_system::{Report, Trial, TrialError, try_partition_network};
use perjury_external::{feasible, repertoire, targets};
use perjury_nemesis::faults::{lost_response, upgrade};
use perjury_system_file::SystemFile;

/// The options of `try`.
#[derive(Debug, Args)]
pub struct TryArgs {
    /// Path to a system file. Also accepts the name of an external system from `perjury list systems`.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = "", hide_default_value = true)]
    pub system: String,
    /// The same as --system.
    #[arg(value_name = "SYSTEM")]
    pub file: Option<String>,
    /// Stop after this time, but not before the cluster has started.
    #[arg(long, short, visible_alias = "for", value_name = "TIME", value_parser = super::parse::seconds_or_duration)]
    pub time_limit: Option<std::time::Duration>,
    /// Number of nodes. Default: the number in the system file, or 3.
    #[arg(long, env = "PERJURY_NODES", value_parser = clap::value_parser!(u16).range(1..=15))]
    pub nodes: Option<u16>,
    /// Network between an external system's nodes.
    #[arg(long, env = "PERJURY_NETWORK", value_enum, default_value = "auto")]
    pub network: NetworkArg,
    /// Set a variable of the system file. Replaces {{ NAME }} in the file. Can be repeated.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
}

/// Shows what would be run, runs it, asks everything once, and names mistakes. Exits 0 if there are none.
pub fn try_command(args: &TryArgs) -> Outcome {
    if args.system.is_empty() {
        return Err(CommandError::usage(
            "name a system file, as in: perjury try mykv.toml",
        ));
    }
    let system_file = super::systems::find(&args.system, &args.settings)?.ok_or_else(|| {
        CommandError::Usage(format!(
            "{} is a bundled system and has no system file\nhint: give the path to a system file, such as ./mykv.toml",
            args.system
        ))
    })?;
    if let Some(mistake) = perjury_clients::preview::find_mistake(&system_file, None) {
        return Err(CommandError::usage(mistake));
    }
    let logs = tempfile::Builder::new().prefix("perjury-logs-").tempdir()?;
    let nodes = system_file
        .cluster_size(args.nodes)
        .map_err(CommandError::usage)?;
    let network = args.network.name();
    // A file without a complete workload can still be tried.
    let workload = repertoire::default_workload(&system_file, nodes, network, Expectation::default());
    let progress = listener::events(Detail::Quiet);
    let net = feasible::network_without_faults(&system_file, nodes, network, &progress)?;
    let config = || ExternalConfig {
        progress: progress.clone(),
        workload: workload.as_deref().unwrap_or("register").to_owned(),
        upgrades: targets::obstacle(&system_file, nodes, upgrade::SORT).is_none(),
        ..ExternalConfig::new(system_file.clone(), nodes, logs.path().to_owned())
    };
    let mut cluster = ExternalCluster::prepare(config(), net).map_err(CommandError::usage)?;
    let mut out = super::stdout::lock();
    let mut report = Report::new(&mut out, cluster.secrets().clone());
    for problem in system_file.direct_calls() {
        report.mistake(&problem.to_string())?;
    }
    if !system_file.is_running_service {
        show_commands(&cluster, &mut report)?;
    }
    let began = std::time::Instant::now();
    cluster.bring_up().map_err(CommandError::usage)?;
    report.ok(&format!(
        "the cluster is ready after {:.1} s",
        began.elapsed().as_secs_f64()
    ))?;
    let interrupter = cluster.interrupter();
    let (timer, at_limit) = (interrupter.clone(), interrupter.clone());
    let limits = LimitWatcher::start(logs.path().to_owned(), move || at_limit.interrupt());
    super::interrupt::after(
        args.time_limit.map(|limit| limit.saturating_sub(began.elapsed())),
        move || timer.interrupt(),
    );
    let armed = InterruptGuard::new(move || interrupter.interrupt())?;
    let tried = Trial::new(&system_file, cluster, nodes, &mut report).run();
    if let Some(error) = limits.finish() {
        return Err(CommandError::harness(error));
    }
    match tried {
        _ if is_interrupted() => return Ok(exit::INTERRUPTED),
        Err(TrialError::Cluster(_)) if args.time_limit.is_some_and(|limit| began.elapsed() >= limit) => {
            report.line("\nthe time limit ended the checks early")?;
            return Ok(if report.mistakes() > 0 {
                exit::USAGE
            } else {
                exit::UNKNOWN
            });
        }
        Ok(()) | Err(TrialError::Unresponsive) => {}
        Err(TrialError::Cluster(error)) => return Err(CommandError::usage(error)),
        Err(TrialError::Output(error)) => return Err(error.into()),
    }
    drop(armed);
    let skipped = match report.skipped() {
        0 => String::new(),
        count => format!(", {} skipped", plural(count as u64, "check")),
    };
    if report.mistakes() > 0 {
        let mistakes = plural(report.mistakes() as u64, "mistake");
        report.line(&format!("\n{mistakes} in {}{skipped}", system_file.file))?;
        return Ok(exit::USAGE);
    }
    let tries_partitions = network.is_none() && nodes > 1 && !system_file.is_remote();
    let partitions = tries_partitions && try_partition_network(config(), &mut report)?;
    let loss = if report.has_loss() {
        " in the file, but a write was lost"
    } else {
        ""
    };
    report.line(&format!(
        "\nno mistake found{loss}{skipped}; next: {}",
        next_command(args, &system_file, partitions)
    ))?;
    Ok(exit::VALID)
}

fn show_commands(cluster: &ExternalCluster, report: &mut Report<'_>) -> Result<(), CommandError> {
    report.line("the file's commands run as your user; these start the nodes:")?;
    for (name, line) in cluster.commands() {
        report.line(&format!("  {name}: {line}"))?;
    }
    for (file, content) in cluster.first_files().map_err(CommandError::usage)? {
        report.line(&format!("with {}:", file.display()))?;
        for line in content.lines().filter(|line| !line.trim().is_empty()) {
            report.line(&format!("    {line}"))?;
        }
    }
    Ok(())
}

/// A test of the same cluster.
fn next_command(args: &TryArgs, system_file: &SystemFile, partitions: bool) -> String {
    let mut words = vec![
        program_invocation("test"),
        format!("--system {}", shell_quote(&args.system)),
    ];
    words.extend(args.nodes.map(|nodes| format!("--nodes {nodes}")));
    words.extend(args.network.name().map(|network| format!("--network {network}")));
    for (name, value) in &args.settings {
        words.push(format!("--set {}", shell_quote(&format!("{name}={value}"))));
    }
    let nemesis = match (system_file.has_stores() && !system_file.is_remote(), partitions) {
        _ if system_file.is_running_service => lost_response::KIND,
        (true, _) => "requests",
        (_, true) => "kill,pause,partition",
        _ => "kill,pause",
    };
    words.push(format!("--nemesis {nemesis}"));
    words.join(" ")
}
