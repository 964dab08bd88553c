//! `--model FILE.toml`: checks a history against a `[model.NAME]` table.

use std::sync::Arc;
use std::time::Instant;

use perjury_checker::formats::{FileFormat, ReadContext};
use perjury_checker::judging::{self, ReadAs};
use perjury_checker::words::abridge;
use perjury_model::Model;

use super::args::CheckArgs;
use super::source::{CheckError, HistorySource};
use super::{CheckSettings, FileResult, model, truncation, undecided};
use crate::cli::CommandError;

/// The file that a value of `--model` names, and the model in it.
pub fn split(name: &str) -> Option<(&str, Option<&str>)> {
    let is_file = |file: &str| file.to_ascii_lowercase().ends_with(".toml");
    match name.rsplit_once(':') {
        Some((file, model)) if is_file(file) => Some((file, Some(model))),
        _ => (is_file(name) || name.contains('/')).then_some((name, None)),
    }
}

/// The model that `--model` names, if it is in a file.
pub fn load(args: &CheckArgs) -> Result<Option<Arc<Model>>, CommandError> {
    let Some((file, name)) = args.model.as_deref().and_then(split) else {
        return Ok(None);
    };
    let invalid = |why: String| CommandError::Usage(Vec::from_iter(why.lines().map(abridge)).join("\n"));
    if let Some(option) = model::model_options(args).find(|option| *option != "--keys") {
        return Err(invalid(format!("{option} does not apply to a model in a file")));
    }
    let text = std::fs::read_to_string(file).map_err(|error| invalid(format!("{file}: {error}")))?;
    let mut models = perjury_model::parse(file, &text)
        .map_err(|one| invalid(format!("{file}:{}: {}", one.line, one.message)))?;
    let names = Vec::from_iter(models.iter().map(|model| format!("{file}:{}", model.name))).join(", ");
    models.retain(|model| name.is_none_or(|name| model.name == name));
    match models.len() {
        1 => Ok(models.pop().map(Arc::new)),
        _ if names.is_empty() => Err(invalid(format!("{file} has no [model.NAME] table"))),
        _ => Err(invalid(format!(
            "--model has to name one model; expected one of: {names}"
        ))),
    }
}

impl CheckSettings<'_> {
    pub(super) fn check_own(
        &self,
        model: &Arc<Model>,
        source: &HistorySource,
        context: &mut ReadContext,
    ) -> Result<FileResult, CheckError> {
        let run = match source {
            HistorySource::Run(run) => Some(run),
            _ => None,
        };
        let (mut reading, mut notes) = source.read(&self.read_options, context, &self.memory)?;
        if let Some(result) = truncation(&reading) {
            return Ok(result);
        }
        if let Some(in_order) = reading.in_order.take_if(|_| self.args.in_order) {
            reading = *in_order;
        }
        let completed = reading
            .in_order
            .iter_mut()
            .map(|other| &mut other.history)
            .chain([&mut reading.history])
            .try_for_each(|history| model.complete_arguments(history));
        if let Err(why) = completed {
            return Ok(undecided(reading, &why));
        }
        let (began, options) = (Instant::now(), self.build_options());
        let observations = run
            .map(|run| run.observations())
            .transpose()
            .map_err(CommandError::from)?
            .flatten();
        let found = match observations {
            Some(seen) => seen
                .responses
                .check(&reading.history, &|history| vec![model.check(history, &options)]),
            None => vec![judging::check_reading(&reading, |reading| {
                model.check(&reading.history, &options)
            })]
            .into(),
        };
        if let Some(gap) = found.gaps.first() {
            return Ok(undecided(reading, &gap.message));
        }
        notes.header = Some(perjury_engine::header_of_model(model));
        Ok(FileResult {
            findings: found.findings,
            anomalies: found.anomalies,
            read_as: ReadAs {
                format: reading.format.map(FileFormat::name),
                ..ReadAs::default()
            },
            notes,
            reading,
            took: began.elapsed(),
            ..FileResult::default()
        })
    }
}
