//! `perjury test`: runs a test, judges it, and leaves the run behind.

use std::time::{Duration, Instant};

use perjury_checker::Options as CheckOptions;
use perjury_results::{Evidence, RunFolder, RunStore, TestRecord};
use perjury_runner::{Summary, exit};
use perjury_simulator::Comparison;

use super::args::{ALL_SYSTEMS, MAX_NODES, TestArgs};
use super::execute::PreparedTest;
use super::runs::print_verdict;
use super::store::StoreArg;
use super::{
    CommandError, Outcome, check, checks, full_disk, generals, maelstrom, repeat, run_file, spec, verdict,
};

/// The options for judging and storing a run.
pub struct RunContext<'a> {
    /// Where it is kept.
    pub store: &'a StoreArg,
    /// How long the checker may take.
    pub check_limit: Duration,
    /// Whether to print JSON.
    pub json: bool,
}

/// Maximum size of a cluster of Maelstrom's nodes.
const MAX_MAELSTROM_NODES: u16 = 50;

/// Runs a test as often as it was asked for, of one system or of each.
pub fn test_command(args: &TestArgs) -> Outcome {
    let mut args = args.clone();
    maelstrom::translate_options(&mut args)?;
    let most = match args.maelstrom {
        Some(_) => MAX_MAELSTROM_NODES,
        None if args.system == "gossip" && args.env == super::args::EnvironmentArg::Sim => u16::MAX,
        None => MAX_NODES,
    };
    if args.nodes.is_some_and(|nodes| nodes.count > most) {
        return Err(CommandError::Usage(format!(
            "--nodes is at most {MAX_NODES} without --maelstrom and {MAX_MAELSTROM_NODES} with it; --system gossip --env sim takes more"
        )));
    }
    args.settings = args.quorums.settings().chain(args.settings).collect();
    if let Some(protocol) = generals::find_protocol(&args.system) {
        generals::test_command(&args, protocol)
    } else if args.system == ALL_SYSTEMS {
        test_all(&args)
    } else {
        test_one(&args)
    }
}

/// Tests each bundled system in turn, whatever comes of the others. Those that cannot have this test are left out,
/// which is said.
fn test_all(args: &TestArgs) -> Outcome {
    for (option, given) in [
        ("--mutant", args.mutant.is_some()),
        ("--plan", args.plan.is_some()),
        ("--set", !args.settings.is_empty()),
    ] {
        if given {
            return Err(CommandError::Usage(format!(
                "{option} needs one system: name it with --system"
            )));
        }
    }
    let seed = args.seed.unwrap_or_else(repeat::draw_seed);
    let mut codes = Vec::new();
    for system in spec::bundled_systems(&args.system)? {
        let one = TestArgs {
            system: system.name.to_owned(),
            seed: Some(seed),
            name: args.name.as_ref().map(|name| format!("{name}-{}", system.name)),
            ..args.clone()
        };
        match test_one(&one) {
            Ok(exit::INTERRUPTED) => {
                codes.push(exit::INTERRUPTED);
                break;
            }
            Ok(code) => codes.push(code),
            Err(CommandError::Usage(why)) => say!("skipping {}: {why}", system.name),
            Err(trouble) => return Err(trouble),
        }
    }
    if codes.is_empty() {
        return Err(CommandError::Usage(
            "no bundled system supports this test".to_owned(),
        ));
    }
    Ok(exit::worst(codes))
}

/// Tests one system; stops at the first run that is not a clean pass.
fn test_one(args: &TestArgs) -> Outcome {
    let first = args.seed.unwrap_or_else(repeat::draw_seed);
    let how = RunContext {
        store: &args.store,
        check_limit: args.check_limit,
        json: args.json,
    };
    for run in 0..args.runs {
        let seed = first.wrapping_add(u64::from(run));
        let case = spec::read_planned_case(args)?;
        let record = match &case {
            Some(case) => spec::record_of(args, case)?,
            None => spec::record(args, seed)?,
        };
        if run == 0 && case.is_some() {
            let overruled = spec::overruled_options(args);
            if !overruled.is_empty() {
                say!(
                    "ignored, since the file given to --plan sets them: {}",
                    overruled.join(", ")
                );
            }
        }
        if args.runs > 1 {
            say!("run {} of {}", run + 1, args.runs);
        }
        let ready = match &case {
            Some(case) => PreparedTest::from_case(case, &record)?,
            None => PreparedTest::new(&record)?,
        };
        if run == 0
            && let Some(told) = ready.describe_promise(&record)
        {
            say!("{told}");
        }
        let (code, ..) = run_once(&record, ready, &how)?;
        if code != exit::VALID {
            return Ok(code);
        }
    }
    Ok(exit::VALID)
}

/// Runs a test, judges it, and leaves the run behind. Says how it ended, where it is, and, in simulation, how it
/// compares with what was expected of it.
pub fn run_once(
    record: &TestRecord,
    ready: PreparedTest,
    how: &RunContext<'_>,
) -> Result<(u8, RunFolder, Comparison), CommandError> {
    let run = record_run(record, ready, how.store, how.check_limit, how.json)?;
    print_verdict(&run.folder, &run.evidence, how.json)?;
    Ok((run.summary.exit_code, run.folder, run.comparison))
}

/// A run that was judged and stored.
pub struct StoredRun {
    pub folder: RunFolder,
    pub evidence: Evidence,
    pub summary: Summary,
    /// In simulation, its comparison with the run that it repeats.
    pub comparison: Comparison,
}

/// Runs a test, judges it and stores it, without printing the verdict.
pub fn record_run(
    record: &TestRecord,
    ready: PreparedTest,
    store: &StoreArg,
    check_limit: Duration,
    quiet: bool,
) -> Result<StoredRun, CommandError> {
    let record = &mut super::credentials::redact(record);
    let mut writer = RunStore::at(&store.dir).create(record)?;
    say!("run {}, seed {}", record.id, record.seed);
    let began = Instant::now();
    let never = spec::never_planned(record);
    if !never.is_empty() {
        say!(
            "{} s are too short for all kinds of faults that were asked for: {} will not come; give a longer --time-limit",
            record.time_limit_ms as f64 / 1e3,
            never.join(", ")
        );
    }
    let mut ran = ready.run(record, &mut writer, quiet)?;
    // The time limit may have ended the run while its plan waited.
    let missing = spec::never_planned(record)
        .into_iter()
        .filter(|kind| never.contains(kind) || !(ran.finished.interrupted || record.stop_on_violation))
        .map(|kind| format!("no {kind} fault was planned: the time limit is too short"));
    ran.finished.coverage.missing.extend(missing);
    full_disk::blame_harness(&mut ran.finished, &mut ran.environment_findings);
    let took = began.elapsed();

    let checking = Instant::now();
    let options = CheckOptions {
        budget: check::budget_within(check_limit),
        levels: true,
        ..CheckOptions::default()
    };
    // A simulated run may have a workload that its record does not describe in full.
    let summary = if record.environment != "sim" || record.expected.is_some() || record.isolation.is_some() {
        let mut findings = checks::judge(record, &ran.finished.history, &options)?;
        findings.extend(ran.environment_findings);
        ran.finished.sum_up(findings)
    } else {
        ran.finished.judge_with(&options, ran.environment_findings)
    };
    let mut verdict = verdict::record(record, &summary, ran.mutant, took, checking.elapsed());
    // A full disk may have taken its finding away.
    verdict.breach = ran.breach.filter(|breach| {
        summary
            .findings
            .iter()
            .any(|finding| finding.property == breach.property)
    });
    verdict.elections = ran.elections;
    if let Some((case, _)) = &ran.case {
        verdict.predicted_visibility = run_file::predicted_visibility(&case.setup);
    }
    let keep = || -> Result<(RunFolder, Evidence), CommandError> {
        if let Some(messages) = &ran.messages {
            writer.write_messages(messages, &verdict)?;
        }
        if let Some(gossip) = &ran.gossip {
            writer.folder().write_gossip(gossip)?;
        }
        if let Some((case, _)) = &ran.case {
            run_file::write(&writer.folder().path().join(run_file::PLAN), case)?;
        }
        let folder = writer.finish(&verdict)?;
        let evidence = folder.evidence_with(ran.finished.history)?;
        folder.write_reports(&evidence)?;
        Ok((folder, evidence))
    };
    let (folder, evidence) = keep().map_err(|trouble| storage_failure(&summary, trouble))?;
    let compared = ran.case.map_or(Comparison::Nothing, |(_, comparison)| comparison);
    Ok(StoredRun {
        folder,
        evidence,
        summary,
        comparison: compared,
    })
}

/// What a run proved stays true if it cannot be written down.
fn storage_failure(summary: &Summary, trouble: CommandError) -> CommandError {
    let (CommandError::Usage(why) | CommandError::Harness(why)) = trouble else {
        return trouble;
    };
    let findings = summary.findings.iter().map(|finding| {
        format!(
            "\n{}: {}. {}",
            finding.property, finding.verdict, finding.sentence
        )
    });
    let failures = summary.failures.iter().map(|failure| format!("\n{failure}"));
    let proved: String = findings.chain(failures).collect();
    CommandError::Unkept {
        code: exit::worst([summary.exit_code, exit::HARNESS]),
        problem: format!("the run cannot be kept: {why}{proved}"),
    }
}
