//! `perjury play`: runs a directed schedule against the correct system or a mutant.

use std::io::Write;
use std::path::Path;

use clap::Args;
use perjury_runner::exit;
use perjury_simulator::{SCHEDULES, Schedule};

use super::{CommandError, Outcome};

/// The options of `play`.
#[derive(Debug, Args)]
pub struct PlayArgs {
    /// Name of a bundled schedule, or a file. Omit it to list the bundled schedules.
    pub schedule: Option<String>,
    /// Enable a mutant (a deliberate bug). See `perjury list mutants`.
    #[arg(long, env = "PERJURY_MUTANT")]
    pub mutant: Option<String>,
}

/// Plays a schedule and says what came of it; without one, lists those that there are.
pub fn play_command(args: &PlayArgs) -> Outcome {
    let mut out = super::stdout::lock();
    let Some(name) = &args.schedule else {
        super::ignored::warn(&["mutant"], "no schedule was named");
        for (name, text) in SCHEDULES {
            let schedule = parse(name, text)?;
            let convicts = match schedule.convicts.join(", ") {
                none if none.is_empty() => "control: every system must pass".to_owned(),
                mutants => format!("detects {mutants}"),
            };
            writeln!(out, "{name}: {} ({convicts})", schedule.about)?;
        }
        return Ok(exit::VALID);
    };
    let schedule = match SCHEDULES.iter().find(|(known, _)| known == name) {
        Some((name, text)) => parse(name, text)?,
        None => {
            let text = std::fs::read_to_string(Path::new(name)).map_err(|error| {
                let problem =
                    "not a bundled schedule or a readable file\nhint: `perjury play` lists the schedules";
                CommandError::Usage(format!("{name}: {problem}: {error}"))
            })?;
            parse(name, &text)?
        }
    };
    let mutant = args
        .mutant
        .as_deref()
        .map(|mutant| {
            let mend = |_: &str| format!("{name} is a schedule for {}", schedule.system);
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
