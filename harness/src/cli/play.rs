//! `perjury play`: plays a directed schedule, to the correct system or with a bug planted.

use std::io::Write;
use std::path::Path;

use clap::Args;
use perjury_runner::exit;
use perjury_simulator::{SCHEDULES, Schedule};

use super::{CommandError, Outcome};

/// The options of `play`.
#[derive(Debug, Args)]
pub struct PlayArgs {
    /// Schedule: the name of a bundled one, or a file; without it, the bundled ones are listed.
    pub schedule: Option<String>,
    /// Planted bug to test with; `perjury list mutants` names them.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
}

/// Plays a schedule and says what came of it; without one, lists those that there are.
pub fn play_command(args: &PlayArgs) -> Outcome {
    let mut out = super::stdout::lock();
    let Some(name) = &args.schedule else {
        for (name, text) in SCHEDULES {
            let schedule = parse(name, text)?;
            let convicts = match schedule.convicts.join(", ") {
                none if none.is_empty() => "a control: no system may fail it".to_owned(),
                mutants => format!("convicts {mutants}"),
            };
            writeln!(out, "{name}: {} ({convicts})", schedule.about)?;
        }
        return Ok(exit::VALID);
    };
    let schedule = match SCHEDULES.iter().find(|(known, _)| known == name) {
        Some((name, text)) => parse(name, text)?,
        None => {
            let text = std::fs::read_to_string(Path::new(name)).map_err(|error| {
                let problem = "neither a schedule that `perjury play` lists nor a readable file";
                CommandError::Usage(format!("{name}: {problem}: {error}"))
            })?;
            parse(name, &text)?
        }
    };
    let mutant = args
        .mutant
        .as_deref()
        .map(|mutant| {
            let mend = |_: &str| format!("{name} is a schedule of {}", schedule.system);
            perjury_node::testing::choices::mutant_of(&schedule.system, mutant, mend)
        })
        .transpose()?;
    let played = schedule
        .play(mutant.as_deref())
        .map_err(|error| CommandError::Usage(format!("{name}: {error}")))?;
    writeln!(out, "{}", schedule.about)?;
    for sentence in &played.story {
        writeln!(out, "  {sentence}")?;
    }
    for violation in &played.violations {
        writeln!(out, "violation: {violation}")?;
    }
    if played.violations.is_empty() {
        writeln!(out, "no violation")?;
        return Ok(exit::VALID);
    }
    Ok(exit::VIOLATION)
}

fn parse(name: &str, text: &str) -> Result<Schedule, CommandError> {
    text.parse()
        .map_err(|error| CommandError::Usage(format!("{name}: {error}")))
}
