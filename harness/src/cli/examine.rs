//! `perjury try`: validates a system file against a running cluster.

use std::io::Write;

use clap::Args;
use perjury_runner::exit;

use super::interrupt::{InterruptGuard, is_interrupted};
use super::listener::{self, Detail};
use super::parse::setting;
use super::{CommandError, Outcome};
use perjury_external::foreign::environment::{ForeignCluster, ForeignConfig};
use perjury_external::foreign::examine::{self, Examination};
use perjury_external::foreign::{feasible, targets};
use perjury_nemesis::FaultSort;

/// The options of `try`.
#[derive(Debug, Args)]
pub struct TryArgs {
    /// Path to a system file. Also accepts the name of an external system from `perjury list systems`.
    pub system: String,
    /// Number of nodes. Default: the number in the system file, or 3.
    #[arg(long, env = "PERJURY_NODES", value_parser = clap::value_parser!(u16).range(1..=15))]
    pub nodes: Option<u16>,
    /// Set a variable of the system file. Replaces {{ NAME }} in the file. Can be repeated.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
}

/// Shows what would be run, runs it, asks everything once, and names mistakes. Exits 0 if there are none.
pub fn examine_command(args: &TryArgs) -> Outcome {
    let description = super::systems::find(&args.system, &args.settings)?.ok_or_else(|| {
        CommandError::Usage(format!(
            "{} is a bundled system and has no system file\nhint: give the path to a system file, such as ./mykv.toml",
            args.system
        ))
    })?;
    let logs = tempfile::Builder::new().prefix("perjury-logs-").tempdir()?;
    let nodes = args
        .nodes
        .filter(|_| !description.has_roles)
        .unwrap_or(description.nodes());
    let mut out = super::stdout::lock();
    let mut mistakes = 0;
    for problem in description.direct_calls() {
        mistakes += 1;
        writeln!(out, "MISTAKE  {problem}\n")?;
    }
    let progress = listener::events(Detail::Quiet);
    let net = feasible::direct_network(&description, nodes, &progress)?;
    let config = ForeignConfig {
        progress,
        upgrades: targets::obstacle(&description, nodes, FaultSort::Upgrade).is_none(),
        ..ForeignConfig::new(description.clone(), nodes, logs.path().to_owned())
    };
    let failed = |error: perjury_engine::StartError| CommandError::Usage(error.to_string());
    let mut cluster = ForeignCluster::prepare(config, net).map_err(failed)?;
    writeln!(out, "these commands run as your user:")?;
    for (name, line) in cluster.commands() {
        writeln!(out, "  {name}: {line}")?;
    }
    for (file, content) in cluster.first_files().map_err(failed)? {
        writeln!(out, "with {}:", file.display())?;
        for line in content.lines().filter(|line| !line.trim().is_empty()) {
            writeln!(out, "    {line}")?;
        }
    }
    out.flush()?;
    let began = std::time::Instant::now();
    cluster.bring_up().map_err(failed)?;
    writeln!(
        out,
        "ok       the cluster is ready after {:.1} s",
        began.elapsed().as_secs_f64()
    )?;
    let interrupter = cluster.interrupter();
    let _armed = InterruptGuard::new(move || interrupter.interrupt())?;
    let examined = Examination::new(&description, cluster, nodes, &mut out).carry_out();
    if is_interrupted() {
        return Ok(exit::INTERRUPTED);
    }
    mistakes += examined.map_err(|trouble| match trouble {
        examine::ExaminationError::Cluster(error) => CommandError::Usage(error.to_string()),
        examine::ExaminationError::Output(error) => error.into(),
    })?;
    if mistakes > 0 {
        writeln!(
            out,
            "\n{mistakes} mistake{} in {}",
            if mistakes == 1 { "" } else { "s" },
            description.file
        )?;
        return Ok(exit::USAGE);
    }
    writeln!(
        out,
        "\nno mistake found; next: {} --system {} --nemesis kill,pause",
        super::repeat::program_invocation("test"),
        super::repeat::shell_quote(&args.system)
    )?;
    Ok(exit::VALID)
}
