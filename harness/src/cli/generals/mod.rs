//! `perjury test --system om|sm`: Byzantine agreement with adversarial traitors.

mod campaigns;

pub use campaigns::{hunt, matrix_command};

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use perjury_checker::{Finding, Verdict, Witness};
use perjury_engine::{Bundled, MAX_NODES, Target, TestSpec};
use perjury_generals::mutants::{MUTANTS, Mutant};
use perjury_generals::rules::Mutation;
use perjury_generals::{
    Agreement, AgreementOutcome as Agreed, AgreementTally, Campaign, Condition, Counterexample, MessageKind,
    Strategy,
};
use perjury_nemesis::catalogue::TRAITORS;
use perjury_results::{AgreementRecord, MutantSeen, RunStore, SCHEMA, TestRecord, TriedRecord, plural};
use perjury_systems::skeleton::settings::Setting;
use perjury_verdict::{Observations, decide, exit};

use super::args::TestArgs;
use super::interrupt::InterruptGuard;
use super::runs::{OutputArgs, print_verdict};
use super::store::StoreArg;
use super::{CommandError, Outcome, ignored, repeat, spec};

/// A protocol for generals.
#[derive(Debug)]
pub struct Protocol {
    /// Its name on the command line.
    pub name: &'static str,
    /// What it is, in a sentence.
    pub about: &'static str,
    /// What it promises, in a few words.
    pub promise: &'static str,
    messages: MessageKind,
}

/// The protocols for generals.
pub const PROTOCOLS: [Protocol; 2] = [
    Protocol {
        name: "om",
        about: "Byzantine generals with oral messages, OM(m): m + 1 synchronous rounds",
        promise: "agreement if fewer than a third are traitors",
        messages: MessageKind::Oral,
    },
    Protocol {
        name: "sm",
        about: "Byzantine generals with signed messages, SM(m): signatures cannot be forged",
        promise: "agreement with any number of traitors",
        messages: MessageKind::Signed,
    },
];

/// Their options.
pub const SETTINGS: [Setting; 4] = [
    Setting {
        name: "traitors",
        values: "1 to the number of nodes",
        default: "as many as are tolerated, at most 2",
        help: "the maximum number of traitors, which the protocol is configured to tolerate",
    },
    Setting {
        name: "strategy",
        values: "a strategy's name",
        default: "each in turn",
        help: "how traitors behave",
    },
    Setting {
        name: "vector",
        values: "on, off",
        default: "off",
        help: "each general is the commander once, and all must learn the same vector (interactive consistency)",
    },
    Setting {
        name: "agreements",
        values: "1 to 1000000000",
        default: "2000",
        help: "the minimum number of agreements to run",
    },
];

const AGREEMENTS: u64 = 2_000;

/// The options of `test` and `hunt` that apply to generals, or are rejected.
const OPTIONS: &[&str] = &[
    "system", "nemesis", "nodes", "mutant", "set", "traitor", "unsafe", "seed", "runs", "for", "name",
    "store", "json", "verbose",
];

const ONLY_ROUNDS: &str = "the generals only exchange messages in rounds, without clients, processes or time";

/// The protocol of this name.
pub fn find_protocol(name: &str) -> Option<&'static Protocol> {
    PROTOCOLS.iter().find(|protocol| protocol.name == name)
}

/// A test of generals. They have no clients or history, so the engine does not run it.
struct GeneralsTest<'a> {
    target: Bundled,
    spec: TestSpec,
    store: &'a StoreArg,
    output: OutputArgs,
}

/// Runs the test that these options ask for.
pub fn test_command(args: &TestArgs, protocol: &'static Protocol) -> Outcome {
    ignored::warn_except(OPTIONS, ONLY_ROUNDS);
    let first = args.seed.unwrap_or_else(repeat::draw_seed);
    for run in 0..args.runs {
        let seed = first.wrapping_add(u64::from(run));
        let target = spec::bundled(args);
        let test = GeneralsTest {
            spec: spec::with_target(args, Target::Bundled(target.clone()), seed),
            target,
            store: &args.store,
            output: args.output,
        };
        let (campaign, mutant) = campaign(&test, protocol)?;
        let code = run_once(&test, protocol, &campaign, mutant, &|| false, &|_, _| ())?;
        if code != exit::VALID {
            return Ok(code);
        }
    }
    Ok(exit::VALID)
}

fn campaign(
    test: &GeneralsTest<'_>,
    protocol: &Protocol,
) -> Result<(Campaign, Option<&'static Mutant>), CommandError> {
    let usage = |problem: String| CommandError::Usage(problem);
    if !test.target.traitors.is_empty() {
        return Err(usage(format!(
            "--traitor does not apply: {} tries every set of traitors\nhint: use --set traitors=N and --set strategy=NAME",
            protocol.name
        )));
    }
    let mutant = find_mutant(test, protocol)?;
    let mut settings: BTreeMap<&str, &str> = test
        .spec
        .settings
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect();
    let generals = test
        .spec
        .nodes
        .unwrap_or(mutant.map_or(perjury_node::testing::DEFAULT_NODES, |mutant| mutant.generals));
    if generals > MAX_NODES {
        return Err(usage(format!(
            "--nodes is at most {MAX_NODES} for {}",
            protocol.name
        )));
    }
    let bears = match protocol.messages {
        MessageKind::Oral => (usize::from(generals) - 1) / 3,
        MessageKind::Signed => usize::from(generals).saturating_sub(2),
    };
    let number = |name: &str, value: &str, most: u64| match value.parse::<u64>() {
        Ok(number) if (1..=most).contains(&number) => Ok(number),
        _ => Err(usage(format!(
            "invalid value {value:?} for {name}; expected a number from 1 to {most}"
        ))),
    };
    let given = settings.remove("traitors");
    let given = given
        .map(|value| number("traitors", value, u64::from(generals)))
        .transpose()?;
    let traitors = match test.spec.nemesis.split(',').map(str::trim).collect::<Vec<_>>()[..] {
        ["none"] => 0,
        [TRAITORS] => given.map_or_else(
            || mutant.map_or(bears.clamp(1, 2), |mutant| mutant.traitors),
            |given| given as usize,
        ),
        _ => {
            return Err(usage(format!(
                "{} models only generals and messages, so its only nemesis is {TRAITORS}",
                protocol.name
            )));
        }
    };
    if traitors == 0 && (given.is_some() || settings.contains_key("strategy")) {
        say!("warning: ignoring --set traitors and --set strategy: they need --nemesis {TRAITORS}");
    }
    let strategies = match settings.remove("strategy") {
        Some(name) => vec![parse_strategy(name, protocol)?],
        None => Vec::new(),
    };
    let vector = match settings.remove("vector") {
        None | Some("off") => false,
        Some("on") => true,
        Some(value) => {
            return Err(usage(format!(
                "invalid value {value:?} for vector; expected on or off"
            )));
        }
    };
    let agreements = match settings.remove("agreements") {
        Some(value) => number("agreements", value, 1_000_000_000)?,
        None => AGREEMENTS,
    };
    if let Some(name) = settings.keys().next() {
        let names: Vec<&str> = SETTINGS.iter().map(|setting| setting.name).collect();
        return Err(usage(format!(
            "{} has no setting {name:?}; expected one of: {}",
            protocol.name,
            names.join(", ")
        )));
    }
    let campaign = Campaign {
        messages: protocol.messages,
        generals,
        traitors,
        vector,
        strategies,
        agreements,
        mutation: mutant.map(|mutant| mutant.mutation),
        seed: test.spec.seed,
    };
    match campaign.too_few() {
        Some(why) if !test.target.exceeds_tolerance && campaign.mutation != Some(Mutation::GuardMissing) => {
            Err(usage(format!("{why}\nhint: --unsafe runs the test anyway")))
        }
        _ => Ok((campaign, mutant)),
    }
}

fn find_mutant(
    test: &GeneralsTest<'_>,
    protocol: &Protocol,
) -> Result<Option<&'static Mutant>, CommandError> {
    let Some(name) = &test.target.mutant else {
        return Ok(None);
    };
    let name =
        perjury_node::testing::choices::mutant_of(protocol.name, name, |of| format!("add --system {of}"))?;
    let mutant = MUTANTS.iter().find(|mutant| mutant.info.name == name);
    mutant.map(Some).ok_or_else(|| {
        CommandError::Usage(format!("unknown mutant {name}\nhint: see `perjury list mutants`"))
    })
}

fn parse_strategy(name: &str, protocol: &Protocol) -> Result<Strategy, CommandError> {
    let strategy: Strategy = name.parse().map_err(CommandError::Usage)?;
    let signed = protocol.messages == MessageKind::Signed;
    if Strategy::applicable_to(signed).any(|works| works == strategy) {
        return Ok(strategy);
    }
    let others: Vec<String> = Strategy::applicable_to(signed)
        .map(|works| works.to_string())
        .collect();
    Err(CommandError::Usage(format!(
        "the strategy {name} is not available in {}; expected one of: {}",
        protocol.name,
        others.join(", ")
    )))
}

/// Runs the campaign until it ends or `over` holds, and stores it as one run. `summarize` precedes the verdict.
fn run_once(
    test: &GeneralsTest<'_>,
    protocol: &Protocol,
    campaign: &Campaign,
    mutant: Option<&Mutant>,
    over: &dyn Fn() -> bool,
    summarize: &dyn Fn(&AgreementTally, Duration),
) -> Outcome {
    let record = record(test, protocol, campaign, mutant)?;
    let mut writer = RunStore::at(&test.store.dir).create(&record)?;
    say!("run {}, seed {}", record.id, record.seed);
    let stopped = Arc::new(AtomicBool::new(false));
    let stop = Arc::clone(&stopped);
    let _armed = InterruptGuard::new(move || stop.store(true, Ordering::SeqCst))?;
    let began = Instant::now();
    let tally = campaign.run(&|| stopped.load(Ordering::SeqCst) || over());
    let took = began.elapsed();
    summarize(&tally, took);
    let run = Observations {
        interrupted: stopped.load(Ordering::SeqCst),
        ran_ns: took.as_nanos() as u64,
        checked: build_findings(&tally).into(),
        mutant: mutant.map(|_| MutantSeen {
            reached: tally.agreements,
            differed: tally.failed,
        }),
        ..Observations::default()
    };
    writer.write_observations(&run)?;
    let verdict = decide(&run, Default::default()).to_record(&run, &record.id, Duration::ZERO);
    if let Some(shown) = agreement_to_show(&tally) {
        writer.folder().write_agreement(&shown)?;
    }
    let folder = writer.finish(&verdict)?;
    let evidence = folder.read_evidence()?;
    folder.write_reports(&evidence)?;
    print_verdict(&folder, &evidence, test.output)?;
    Ok(verdict.exit_code)
}

fn record(
    test: &GeneralsTest<'_>,
    protocol: &Protocol,
    campaign: &Campaign,
    mutant: Option<&Mutant>,
) -> Result<TestRecord, CommandError> {
    let mut record = perjury_engine::record::of_spec(&test.spec)?;
    record.concurrency = test.spec.concurrency.total(campaign.generals);
    let nemesis = if campaign.traitors > 0 { TRAITORS } else { "none" };
    record.system = protocol.name.to_owned();
    record.workload = "order".to_owned();
    record.nemesis = (campaign.traitors > 0)
        .then(|| TRAITORS.to_owned())
        .into_iter()
        .collect();
    record.nodes = campaign.generals;
    record.environment = "rounds".to_owned();
    record.mutant = mutant.map(|mutant| mutant.info.name.to_owned());
    if test.spec.name.is_none() {
        record.name = format!("{}-order-{nemesis}", protocol.name);
    }
    let mut line = format!(
        "{} --system {} --nemesis {nemesis} --nodes {}",
        repeat::program_invocation("test"),
        protocol.name,
        campaign.generals
    );
    if let Some(mutant) = &record.mutant {
        line += &format!(" --mutant {mutant}");
    }
    for (name, value) in &record.settings {
        line += &format!(" {}", repeat::setting_arg(name, value));
    }
    line += &format!(
        " --seed {}{}",
        campaign.seed,
        if test.target.exceeds_tolerance {
            " --unsafe"
        } else {
            ""
        }
    );
    record.command = line;
    Ok(record)
}

fn build_findings(tally: &AgreementTally) -> Vec<Finding> {
    let finding = |condition: Condition| {
        let broken = tally.broken.iter().find(|broken| broken.condition == condition);
        let verdict = if broken.is_some() {
            Verdict::Invalid
        } else {
            Verdict::Valid
        };
        let sentence = broken.map_or_else(
            || format!("It held in {}.", plural(tally.agreements, "agreement")),
            Counterexample::sentence,
        );
        let method = broken.map_or_else(String::new, |broken| {
            format!("violated in {} of {} agreements", broken.times, tally.agreements)
        });
        Finding::new(condition.name().to_owned(), verdict, sentence, method)
            .with_evidence(0, broken.map(build_witness).into_iter().collect())
    };
    Condition::ALL.map(finding).into()
}

fn build_witness(broken: &Counterexample) -> Witness {
    Witness::from_story(broken.story())
}

/// The agreement that the report shows: the smallest that failed, or one that held.
fn agreement_to_show(tally: &AgreementTally) -> Option<AgreementRecord> {
    let (agreement, strategy, outcome): (&Agreement, Option<Strategy>, &Agreed) = match tally.broken.first() {
        Some(broken) => (&broken.agreement, broken.strategy, &broken.outcome),
        None => tally
            .example
            .as_ref()
            .map(|held| (&held.agreement, held.strategy, &held.outcome))?,
    };
    let strategies = tally.strategies.iter();
    Some(AgreementRecord {
        schema: SCHEMA,
        messages: agreement.messages,
        bears: agreement.bears,
        commander: agreement.commander,
        order: agreement.order,
        traitors: agreement.traitors.clone(),
        strategy: strategy.map(|strategy| strategy.to_string()),
        told: outcome.told.clone(),
        decisions: outcome.decisions.clone(),
        tried: TriedRecord {
            agreements: tally.agreements,
            exhausted: tally.exhausted,
            failed: tally.failed,
            lies: tally.lies,
            strategies: strategies
                .map(|(strategy, times)| (strategy.to_string(), *times))
                .collect(),
        },
    })
}
