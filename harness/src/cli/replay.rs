//! `perjury replay`: reruns a stored run, a run file or a seed.

use std::time::Duration;

use perjury_engine::{RunOptions, SavedImage, TestSpec, execute, replay_image};
use perjury_external::credentials;
use perjury_node::BundledSystem;
use perjury_simulator::{Comparison, ExpectedOutcome, ReplayCase};

use super::args::DrawArgs;
use super::listener::{Detail, arm, run_options};
use super::parse::duration;
use super::run_file::{self, RunSource};
use super::runs::OutputArgs;
use super::store::StoreArg;
use super::test::conclude;
use super::{CommandError, Outcome, environments, hunt, ignored};

/// The options of `replay`.
#[derive(Debug, clap::Args)]
pub struct ReplayArgs {
    /// Run or seed to replay. A run ID or ID prefix, a run directory, a file from `shrink`, `latest`, or a seed from `hunt`.
    /// A run on real processes uses its stored system file, with any settings that --set changes. A failure on a crash state
    /// restarts on its image.
    #[arg(default_value = "latest")]
    pub run: String,
    /// For a seed: the options that were given to `hunt`.
    #[command(flatten)]
    pub drawn: DrawArgs,
    /// Expected trace hash, as printed by `hunt`. Applies when replaying a seed.
    #[arg(long, value_name = "HASH", value_parser = hash)]
    pub hash: Option<String>,
    /// The store.
    #[command(flatten)]
    pub store: StoreArg,
    /// Time limit for checking a history. After it, the remaining properties are reported as unknown.
    #[arg(long, env = "PERJURY_CHECK_LIMIT", default_value = "60s", value_parser = duration)]
    pub check_limit: Duration,
    #[command(flatten)]
    pub output: OutputArgs,
}

fn hash(text: &str) -> Result<String, String> {
    match u64::from_str_radix(text, 16) {
        Ok(_) if text.len() == 16 => Ok(text.to_lowercase()),
        _ => Err(format!(
            "invalid trace hash {text:?}; expected 16 hexadecimal digits"
        )),
    }
}

/// Runs a stored run, a file or a seed again; in simulation, says whether it is the same bit for bit.
pub fn replay(args: &ReplayArgs) -> Outcome {
    let options = run_options(&args.store, args.check_limit, Detail::of_test(args.output.json));
    let _armed = arm(&options)?;
    let source = run_file::find(&args.store, &args.run)?;
    if !matches!(source, RunSource::Seed(_)) {
        ignored::warn_except(
            &["set", "store", "check-limit", "json", "verbose"],
            "a stored run has its own system and options\nhint: to change them, edit the rerun command that `perjury show` prints",
        );
    }
    match source {
        RunSource::Run(folder) => {
            let mut record = folder.read_test()?;
            credentials::restore(&mut record, &args.drawn.settings)?;
            let given = &args.drawn.settings;
            for (name, value) in given {
                if record.settings.insert(name.clone(), value.clone()).as_ref() != Some(value) {
                    say!("the setting {name} differs from that of the stored run");
                }
            }
            if let Some(mut spec) =
                TestSpec::of_record(&record).filter(|_| record.spec.is_none() || !given.is_empty())
            {
                run_file::override_settings(&mut spec.settings, given);
                spec.store_in(&mut record);
            }
            version_warning(&record.version);
            perjury_engine::record::renew(&mut record);
            if let Some(image) = SavedImage::of(&folder)? {
                let run = replay_image(&mut *environments::of_record(&record), &record, image, &options)?;
                return conclude(&run, args.output);
            }
            if record.environment != "sim" {
                say!(
                    "replaying the same faults and operations; runs on real processes are not deterministic"
                );
            }
            conclude(
                &execute(&mut *environments::of_record(&record), &record, &options)?,
                args.output,
            )
        }
        RunSource::Case(case, path) => {
            let stored =
                perjury_node::testing::setup::from_setup(&case.setup, "replay", "sim", String::new())
                    .settings;
            if let Some((name, _)) = args
                .drawn
                .settings
                .iter()
                .find(|(name, value)| stored.get(name) != Some(value))
            {
                return Err(CommandError::Usage(format!(
                    "--set cannot change {name}, because a simulated run is replayed exactly\nhint: use `perjury test --env sim --set …`"
                )));
            }
            let command = run_file::replay_command(&path);
            replay_case(*case, command, &options, args.output)
        }
        RunSource::Seed(seed) => {
            let swarm = hunt::build_swarm(&args.drawn)?;
            let setup = swarm
                .draw_setup(seed)
                .map_err(|error| CommandError::Usage(error.to_string()))?;
            perjury_simulator::validate(&setup).map_err(|error| CommandError::Usage(error.to_string()))?;
            let mut case = perjury_node::testing::new_case(setup, !args.drawn.black_box);
            case.expected = args.hash.clone().map(|hash| ExpectedOutcome {
                property: None,
                hash,
                events: None,
                steps: String::new(),
            });
            let command = hunt::rerun_command(&args.drawn, seed, args.hash.as_deref());
            replay_case(case, command, &options, args.output)
        }
    }
}

/// What another version may do otherwise.
fn version_warning(version: &str) {
    let now = env!("CARGO_PKG_VERSION");
    if version != now {
        say!(
            "this run is from version {version}, but this is {now}: the same seed may generate a different run"
        );
    }
}

fn replay_case(case: ReplayCase, command: String, options: &RunOptions, output: OutputArgs) -> Outcome {
    version_warning(&case.version);
    let record = perjury_node::testing::setup::from_setup(&case.setup, "replay", "sim", command);
    let mut system = BundledSystem::repeating(case);
    let code = conclude(&execute(&mut system, &record, options)?, output)?;
    match system.comparison.unwrap_or(Comparison::Nothing) {
        Comparison::Nothing => {}
        Comparison::Identical => say!("bit-identical: same trace hash"),
        Comparison::Different { event, now } => {
            match event {
                Some(event) => {
                    say!("NOT the same run: the first difference is at event {event}, which is now:")
                }
                None => say!("NOT the same run: the trace hash differs"),
            }
            for line in now {
                say!("  {line}");
            }
            // Whatever it proves, it is not what was to be replayed.
            return Ok(code.max(perjury_runner::exit::VIOLATION));
        }
    }
    Ok(code)
}
