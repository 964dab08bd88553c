//! `perjury probe`: partitions a cluster while clients query every node, and reports whether it stayed consistent or available.

mod output;

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use clap::Args;
use perjury_checker::Options as CheckOptions;
use perjury_checker::cap::{self, Kind, Partition, Probed};
use perjury_engine::record::short_name;
use perjury_engine::{Bundled, Guarantee, Rerun, StoredRun, TestSpec, checks};
use perjury_nemesis::{Fault, Link, Node, Plan, PlanStep, ResolvedFault, Shape, StepKind, Target};
use perjury_results::Evidence;
use perjury_runner::{FaultRecord, Phase, exit};
use perjury_systems::registry::{self, System};

use super::args::{ALL_SYSTEMS, EnvironmentArg, NetworkArg};
use super::interrupt::is_interrupted;
use super::listener::{Detail, arm, run_options};
use super::parse::{duration, setting};
use super::store::StoreArg;
use super::{CommandError, Outcome, environments, repeat, spec, systems};

/// The options of `probe`.
#[derive(Clone, Debug, Args)]
pub struct ProbeArgs {
    /// System name, path to a system file, or `all`. See `perjury list systems`. `all` prints a table of the bundled systems,
    /// including settings with other guarantees and mutants that the probe must detect.
    #[arg(long, env = "PERJURY_SYSTEM", default_value = "raft")]
    pub system: String,
    /// Where the nodes run. Default: sim for bundled systems, otherwise process. Latencies in simulation are those of the
    /// simulated network, not of this machine.
    #[arg(long, env = "PERJURY_ENV", value_enum)]
    pub env: Option<EnvironmentArg>,
    /// Number of nodes. Default: 5, or the number in the system file.
    #[arg(long, env = "PERJURY_NODES", value_parser = clap::value_parser!(u16).range(3..=15))]
    pub nodes: Option<u16>,
    /// Isolate every node from all others. By default, the partition leaves the leader in a minority.
    #[arg(long, env = "PERJURY_ISOLATE")]
    pub isolate: bool,
    /// Maximum staleness of a read. It is a violation if a read misses a write that was acknowledged longer ago than this.
    #[arg(long, env = "PERJURY_MAX_STALENESS", value_parser = duration)]
    pub max_staleness: Option<Duration>,
    /// Consistency model to check. One of linearizable, sequential, regular or eventual. Default: the one that the system
    /// declares.
    #[arg(long, env = "PERJURY_EXPECT", value_name = "MODEL")]
    pub expect: Option<Guarantee>,
    /// Where `expect` came from.
    #[arg(skip)]
    pub expected_by: Option<String>,
    /// Network between an external system's nodes.
    #[arg(long, env = "PERJURY_NETWORK", value_enum, default_value = "auto")]
    pub network: NetworkArg,
    /// Duration of each phase. The phases are healthy, partitioned and healed. Use at least 2s, and twice the time that the
    /// system needs to fail over or recover.
    #[arg(long, env = "PERJURY_PHASE", default_value = "5s", value_parser = duration)]
    pub phase: Duration,
    /// Number of clients per node.
    #[arg(long, env = "PERJURY_CLIENTS", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=50))]
    pub clients: u32,
    /// Total operations per second.
    #[arg(long, env = "PERJURY_RATE", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: u32,
    /// Change a system setting. Can be repeated. See `perjury list settings`.
    #[arg(long = "set", env = "PERJURY_SET", value_name = "NAME=VALUE", value_parser = setting)]
    pub settings: Vec<(String, String)>,
    /// Enable a mutant (a deliberate bug). See `perjury list mutants`.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
    /// Random seed. Default: chosen at random and printed.
    #[arg(long, short, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Time limit for checking a history. After it, the remaining properties are reported as unknown.
    #[arg(long, env = "PERJURY_CHECK_LIMIT", default_value = "60s", value_parser = duration)]
    pub check_limit: Duration,
    /// Where runs are stored.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print one JSON object per system.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// What is probed of a system besides its usual settings: settings that promise something else, and planted bugs that have
/// to show.
const ALSO: &[Variant] = &[
    Variant::mutant("ack-before-commit"),
    Variant::mutant("minority-accepts-writes"),
    Variant::mutant("read-local-at-any-node"),
    Variant::mutant("error-as-empty"),
    Variant::mutant("no-readmission-after-heal"),
    Variant::of("zab", None, &[("reads", "local"), ("read-only", "on")]),
    Variant {
        isolate: true,
        ..Variant::of("nwr", Some(3), &[])
    },
    Variant::of("nwr", Some(3), &[("w", "1"), ("r", "1")]),
    Variant::of(
        "nwr",
        Some(5),
        &[("n", "4"), ("w", "2"), ("r", "1"), ("sloppy", "on")],
    ),
];

type Settings = &'static [(&'static str, &'static str)];

struct Variant {
    system: &'static str,
    nodes: Option<u16>,
    settings: Settings,
    isolate: bool,
    mutant: Option<&'static str>,
}

impl Variant {
    const fn of(system: &'static str, nodes: Option<u16>, settings: Settings) -> Self {
        Variant {
            system,
            nodes,
            settings,
            isolate: false,
            mutant: None,
        }
    }

    /// A mutant of Raft.
    const fn mutant(name: &'static str) -> Self {
        Variant {
            mutant: Some(name),
            ..Variant::of("raft", None, &[])
        }
    }
}

const SHORTEST_PHASE: Duration = Duration::from_secs(2);
const LONGEST_PHASE: Duration = Duration::from_secs(3600);

/// One row of the table.
pub(super) struct ProbeRow {
    pub(super) system: String,
    pub(super) settings: BTreeMap<String, String>,
    pub(super) mutant: Option<String>,
    pub(super) nodes: u16,
    pub(super) isolate: bool,
    pub(super) command: String,
    pub(super) folder: std::path::PathBuf,
    pub(super) probed: Probed,
}

/// Probes one system, or all.
pub fn probe_command(args: &ProbeArgs) -> Outcome {
    if !(SHORTEST_PHASE..=LONGEST_PHASE).contains(&args.phase) {
        let why =
            "--phase must be between 2s and 1h; in a shorter phase, even a correct system may not recover";
        return Err(CommandError::Usage(why.to_owned()));
    }
    let seed = args.seed.unwrap_or_else(repeat::draw_seed);
    let all = args.system == ALL_SYSTEMS;
    if all && (args.mutant.is_some() || args.expect.is_some() || !args.settings.is_empty()) {
        let why = "--mutant, --expect and --set need one system\nhint: select it with --system";
        return Err(CommandError::Usage(why.to_owned()));
    }
    let mut rows = Vec::new();
    for candidate in candidates(args) {
        let row = probe_one(&candidate, seed);
        // A run that was cut short shows nothing.
        if is_interrupted() {
            break;
        }
        let row = row?;
        if args.json {
            let mut out = crate::cli::stdout::lock();
            writeln!(out, "{}", output::render_json(&row, seed))?;
        }
        rows.push(row);
    }
    if !args.json {
        let mut out = crate::cli::stdout::lock();
        match rows.as_slice() {
            [] => {}
            [one] if !all => output::render_details(&mut out, one)?,
            rows => output::render_table(&mut out, rows)?,
        }
    }
    if is_interrupted() {
        return Ok(exit::INTERRUPTED);
    }
    Ok(exit::worst(rows.iter().map(|row| exit_code(row, all))))
}

/// A planted bug among all systems is a control: what it breaks is no news, and that it breaks nothing is.
fn exit_code(row: &ProbeRow, all: bool) -> u8 {
    let control = all && row.mutant.is_some();
    match row.probed.kind {
        Kind::Broken if control => exit::VALID,
        _ if control => exit::UNKNOWN,
        Kind::Broken => exit::VIOLATION,
        Kind::Undecided => exit::UNKNOWN,
        _ => exit::VALID,
    }
}

/// What clients of a system do that is probed.
fn choose_workload(system: &System) -> Option<&'static str> {
    system
        .workloads
        .iter()
        .copied()
        .find(|name| name.starts_with("probe"))
}

/// The probes to run: the one that was asked for, or every bundled system with its variants.
fn candidates(args: &ProbeArgs) -> Vec<ProbeArgs> {
    if args.system != ALL_SYSTEMS {
        return vec![args.clone()];
    }
    let mut candidates = Vec::new();
    for system in registry::SYSTEMS {
        if choose_workload(system).is_none() {
            say!("skipping {}, which has no registers", system.name);
            continue;
        }
        let usual = ProbeArgs {
            system: system.name.to_owned(),
            ..args.clone()
        };
        candidates.push(usual.clone());
        for variant in ALSO.iter().filter(|variant| variant.system == system.name) {
            let settings = variant.settings.iter();
            candidates.push(ProbeArgs {
                nodes: variant.nodes.or(args.nodes),
                isolate: variant.isolate || args.isolate,
                settings: settings
                    .map(|&(name, value)| (name.to_owned(), value.to_owned()))
                    .collect(),
                mutant: variant.mutant.map(str::to_owned),
                ..usual.clone()
            });
        }
    }
    candidates
}

fn probe_one(args: &ProbeArgs, seed: u64) -> Result<ProbeRow, CommandError> {
    let spec = test_spec(args, seed)?;
    let options = run_options(&args.store, args.check_limit, Detail::Quiet);
    let _armed = arm(&options)?;
    let mut environment = environments::of_target(&spec.target);
    let mut record = perjury_engine::plan(&*environment, &spec)?;
    record.plan = plan(args, record.nodes);
    record.waits.clear();
    let StoredRun {
        folder,
        summary,
        mut evidence,
    } = perjury_engine::execute(&mut *environment, &record, &options)?;
    let record = environment.redact(&record);
    let promise = checks::promise_of(&*environment, &record);
    if let Some(harness_error) = summary.harness_errors.first() {
        return Err(CommandError::Harness(harness_error.message.clone()));
    }
    if record.workload == "probe-add" {
        evidence.history = perjury_workloads::probe::additions_as_writes(evidence.history);
    }
    let partition = find_partition(&evidence).ok_or_else(|| {
        CommandError::Harness("the partition did not take effect, or was not healed".to_owned())
    })?;
    let options = CheckOptions {
        budget: perjury_engine::checks::budget_within(args.check_limit),
        ..CheckOptions::default()
    };
    let mut probed = cap::probe(&evidence.history, &partition, promise, &options);
    if let Some(bound) = args.max_staleness {
        probed.bound_staleness(u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX));
    }
    // What the run itself proved, such as a broken invariant or a node that died, stands whatever clients saw.
    let violated = summary
        .findings
        .iter()
        .find(|finding| finding.verdict == perjury_checker::Verdict::Invalid);
    let proof = violated
        .map(|finding| finding.sentence.clone())
        .or_else(|| summary.failures.first().map(ToString::to_string));
    if let Some(sentence) = proof.filter(|_| probed.kind != Kind::Broken) {
        (probed.kind, probed.sentence, probed.operations) = (Kind::Broken, sentence, Vec::new());
    }
    Ok(ProbeRow {
        probed,
        nodes: record.nodes,
        isolate: args.isolate,
        system: record.system,
        settings: record.settings,
        mutant: record.mutant,
        command: record.command,
        folder: folder.path().to_owned(),
    })
}

/// The test that a probe is.
fn test_spec(args: &ProbeArgs, seed: u64) -> Result<TestSpec, CommandError> {
    let workload = registry::find_system(&args.system)
        .and_then(choose_workload)
        .unwrap_or("probe");
    let (env, nodes) = match systems::find(&args.system, &args.settings)? {
        Some(system_file) => (EnvironmentArg::Process, system_file.nodes()),
        None => (EnvironmentArg::Sim, perjury_node::testing::DEFAULT_NODES),
    };
    let (env, nodes) = (args.env.unwrap_or(env), args.nodes.unwrap_or(nodes));
    if nodes < 3 {
        return Err(CommandError::Usage(format!(
            "a probe needs 3 nodes or more to form a majority and a minority, but {} has {nodes}",
            args.system
        )));
    }
    let bundled = Bundled {
        system: args.system.clone(),
        simulated: env == EnvironmentArg::Sim,
        mutant: args.mutant.clone(),
        ..Bundled::default()
    };
    Ok(TestSpec {
        workload: Some(workload.to_owned()),
        nemesis: "partition".to_owned(),
        nodes: Some(nodes),
        concurrency: (args.clients * u32::from(nodes)).into(),
        rate: args.rate.into(),
        time_limit: Some(3 * args.phase),
        settings: args.settings.clone(),
        expect: args.expect,
        expected_by: args.expected_by.clone(),
        name: Some(format!("probe-{}", short_name(&args.system))),
        rerun: Rerun::Subcommand(rerun_command(args, nodes, seed)),
        ..TestSpec::new(spec::target(bundled, None, args.network)?, seed)
    })
}

/// One partition, with whoever leads in the minority, or with every node alone.
fn plan(args: &ProbeArgs, nodes: u16) -> Plan {
    let phase_ms = args.phase.as_millis() as u64;
    let minority = Target::LeaderAnd {
        otherwise: Node(1),
        others: (2..=(nodes - 1) / 2).map(Node).collect(),
    };
    let shape = if args.isolate {
        Shape::Groups((1..=nodes).map(|node| [Node(node)].into()).collect())
    } else {
        Shape::Minority(minority)
    };
    let step = |at_ms, what| PlanStep::new(at_ms, 1, what);
    Plan {
        steps: vec![
            step(phase_ms, StepKind::Inject(Fault::partition(shape))),
            step(2 * phase_ms, StepKind::Heal),
        ],
    }
}

/// The command that repeats the probe, without its settings.
fn rerun_command(args: &ProbeArgs, nodes: u16, seed: u64) -> String {
    let mut words = vec![format!(
        "{} --system {}",
        repeat::program_invocation("probe"),
        repeat::shell_quote(&args.system)
    )];
    if let Some(env) = args.env {
        words.push(format!(
            "--env {}",
            perjury_node::testing::environment_name(env == EnvironmentArg::Sim)
        ));
    }
    words.push(format!("--nodes {nodes} --clients {}", args.clients));
    let time = |time| repeat::duration_arg(time);
    words.push(format!("--rate {} --phase {}", args.rate, time(args.phase)));
    words.extend(args.isolate.then(|| "--isolate".to_owned()));
    words.extend(
        args.max_staleness
            .map(|bound| format!("--max-staleness {}", time(bound))),
    );
    words.extend(args.expect.map(|expect| format!("--expect {expect}")));
    words.extend(args.network.name().map(|network| format!("--network {network}")));
    words.extend(args.mutant.iter().map(|mutant| format!("--mutant {mutant}")));
    words.push(format!("--seed {seed}"));
    words.join(" ")
}

/// The partition of a run: its sides, the larger one first, and its times.
fn find_partition(evidence: &Evidence) -> Option<Partition> {
    // It need not have dropped a packet: it also keeps clients from the other side.
    let cut = |fault: &&FaultRecord| matches!(fault.fault, ResolvedFault::Cut { .. });
    let fault = evidence.faults.iter().find(cut)?;
    let links = fault.fault.links()?;
    let mut sides: Vec<Vec<Node>> = Vec::new();
    for node in (1..=evidence.test.nodes).map(Node) {
        let hears = |side: &&mut Vec<Node>| {
            !links.contains(&Link {
                from: side[0],
                to: node,
            })
        };
        match sides.iter_mut().find(hears) {
            Some(side) => side.push(node),
            None => sides.push(vec![node]),
        }
    }
    sides.sort_by_key(|side| std::cmp::Reverse(side.len()));
    let names = |side: Vec<Node>| side.iter().map(|node| node.to_string().into()).collect();
    let healing = evidence.phases().find(|(phase, _)| *phase == Phase::Heal)?;
    Some(Partition {
        sides: sides.into_iter().map(names).collect(),
        from: fault.injected_at?,
        until: fault.healed_at?,
        end: healing.1,
    })
}
