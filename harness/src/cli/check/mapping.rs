//! The options that describe a history's layout, their file, and the advice for a history that needs them.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Parser};
use perjury_checker::formats::{FileFormat, FormatError, OwnOperation, ReadContext, ReadOptions};
use perjury_checker::words::abridge;
use perjury_results::OutputFile;
use perjury_results::file_kinds::{FileKind, head};
use serde::Deserialize;

use super::args::{CheckArgs, KeysArg, NilReadArg, ResultsArg};
use super::questionnaire::{caveat, comment, position};
use super::{own_model, printable};
use crate::cli::repeat::shell_quote;
use crate::cli::{CommandError, outputs};

#[derive(Clone, Debug, Args)]
pub struct MappingArgs {
    #[command(flatten)]
    given: Mapping,
    /// The contents of the file of `--mapping`.
    #[arg(skip)]
    saved: Mapping,
    /// Read a saved mapping. It is a TOML file with the lists records, field, mark, ignore-field and options.
    #[arg(long, value_name = "FILE")]
    mapping: Option<PathBuf>,
    /// Write the mapping to this file. It has the options that were given, the fields that were inferred, and any open questions.
    #[arg(long, value_name = "FILE", value_parser = outputs::file(MAPPING))]
    pub save_mapping: Option<OutputFile>,
}

#[derive(Clone, Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Mapping {
    /// Map a field or column to a role. For example value=val, or read.output=result.value for a nested field of one function. Can be
    /// repeated. Roles: process, type, f, key, value, output, expected, time, index, start, end, duration, status, error, node, observed,
    /// version. For steps that are objects: step.f, step.key, step.value, step.output. For scans: range.start, range.end, range.limit,
    /// range.descending, entry.key, entry.value.
    #[arg(long, value_name = "ROLE=NAME")]
    field: Vec<String>,
    /// Ignore a field or column. Can be repeated.
    #[arg(long, value_name = "NAME")]
    ignore_field: Vec<String>,
    /// Say what a field's value means. For example absent:found=false, info:result=timeout or read:op=0. Can be repeated. Meanings: ok,
    /// fail, info, absent, mismatch, invoke, skip, or a function.
    #[arg(long, value_name = "MEANING:NAME=VALUE")]
    mark: Vec<String>,
    /// Path of the list of records inside an object. For example run.ops or clients.*.ops. Can be repeated.
    #[arg(long, value_name = "PATH")]
    records: Vec<String>,
    /// The answers to questions, each as on a command line.
    #[arg(skip)]
    options: Vec<String>,
}

/// An entry of `options`.
#[derive(Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct Answer {
    #[command(flatten)]
    mapping: Mapping,
    #[arg(long)]
    model: Option<String>,
    #[arg(long)]
    format: Option<String>,
    #[arg(long, allow_negative_numbers = true)]
    initial: Option<String>,
    #[arg(long)]
    nil_read: Option<NilReadArg>,
    #[arg(long)]
    results: Option<ResultsArg>,
    #[arg(long)]
    keys: Option<KeysArg>,
}

impl Answer {
    fn parse(line: &str) -> Result<Self, String> {
        let words =
            shlex::split(line).ok_or_else(|| format!("options {line}: a quotation mark is not closed"))?;
        let answer = Self::try_parse_from(words).map_err(|error| {
            let text = error.to_string();
            format!(
                "options {line}: {}",
                text.lines()
                    .next()
                    .unwrap_or_default()
                    .trim_start_matches("error: ")
            )
        })?;
        match answer.initial.as_deref() {
            Some("VALUE") => Err(format!("options {line}: replace VALUE")),
            _ => Ok(answer),
        }
    }
}

fn invalid(path: &Path, why: &str) -> CommandError {
    CommandError::Usage(format!("{}: {}", printable(path), abridge(why)))
}

/// Reads the file of `--mapping`, and adds its answers that the command line does not override.
pub fn read_saved(args: &mut CheckArgs) -> Result<(), CommandError> {
    let Some(path) = &args.mapping.mapping else {
        return Ok(());
    };
    let text = std::fs::read_to_string(path).map_err(|error| invalid(path, &error.to_string()))?;
    args.mapping.saved = toml::from_str(&text).map_err(|error| {
        let before = error
            .span()
            .and_then(|span| text.get(..span.start))
            .unwrap_or_default();
        invalid(
            path,
            &format!("line {}: {}", before.matches('\n').count() + 1, error.message()),
        )
    })?;
    let lines = &args.mapping.saved.options;
    let mut answers: Vec<_> = lines
        .iter()
        .map(|line| Answer::parse(line))
        .collect::<Result<_, _>>()
        .map_err(|why| invalid(path, &why))?;
    let folder = path.parent().unwrap_or(Path::new(""));
    let is_saved_there = args
        .mapping
        .save_mapping
        .as_ref()
        .is_some_and(|other| other.path().parent() == Some(folder));
    for (line, answer) in args.mapping.saved.options.iter_mut().zip(&mut answers) {
        if let (Some(model), None) = (&mut answer.model, &args.model) {
            let found = locate_model(model, folder).map_err(|why| invalid(path, &why))?;
            if !is_saved_there {
                *line = with_absolute_model(line, model, &found);
            }
            *model = found;
        }
    }
    let conflict = |option| invalid(path, &format!("options has two different values for {option}"));
    fill(&mut args.model, answers.iter().map(|one| &one.model)).ok_or_else(|| conflict("--model"))?;
    fill(&mut args.format, answers.iter().map(|one| &one.format)).ok_or_else(|| conflict("--format"))?;
    fill(&mut args.initial, answers.iter().map(|one| &one.initial)).ok_or_else(|| conflict("--initial"))?;
    fill(&mut args.nil_read, answers.iter().map(|one| &one.nil_read))
        .ok_or_else(|| conflict("--nil-read"))?;
    fill(&mut args.results, answers.iter().map(|one| &one.results)).ok_or_else(|| conflict("--results"))?;
    fill(&mut args.keys, answers.iter().map(|one| &one.keys)).ok_or_else(|| conflict("--keys"))
}

/// A mapping names a model's file from its own folder. Released ones named it from the working directory.
fn locate_model(model: &str, folder: &Path) -> Result<String, String> {
    match own_model::split(model) {
        Some((file, _)) if folder.join(file).exists() => Ok(folder.join(model).display().to_string()),
        Some((file, _)) if !Path::new(file).exists() => Err(format!(
            "--model {model}: there is no file {}",
            printable(&folder.join(file))
        )),
        _ => Ok(model.to_owned()),
    }
}

/// A line of `options` for a copy of its mapping in another folder.
fn with_absolute_model(line: &str, model: &str, found: &str) -> String {
    let (Some(_), Ok(absolute)) = (own_model::split(model), std::path::absolute(found)) else {
        return line.to_owned();
    };
    let words =
        shlex::split(line)
            .unwrap_or_default()
            .into_iter()
            .map(|word| match word.strip_suffix(model) {
                Some(flag @ ("" | "--model=")) => format!("{flag}{}", absolute.display()),
                _ => word,
            });
    Vec::from_iter(words.map(|word| shell_quote(&word).to_string())).join(" ")
}

/// Sets an option that was not given. `None` if the answers differ.
fn fill<'a, T: Clone + PartialEq + 'a>(
    option: &mut Option<T>,
    answers: impl Iterator<Item = &'a Option<T>>,
) -> Option<()> {
    let mut values = answers.flatten();
    let first = values.next();
    *option = option.take().or(first.cloned());
    values.all(|other| Some(other) == first).then_some(())
}

impl MappingArgs {
    /// Combines the file and the options.
    pub fn load(
        &self,
        format: Option<&str>,
        own_operations: Vec<OwnOperation>,
    ) -> Result<(Mapping, ReadOptions), CommandError> {
        let format = format.map(str::parse::<FileFormat>).transpose();
        let mut options = ReadOptions::new(format.map_err(|error| CommandError::Usage(error.to_string()))?);
        options.own_operations = own_operations;
        let mut mapping = self.saved.clone();
        if let Some(path) = &self.mapping {
            mapping.apply(&mut options).map_err(|why| invalid(path, &why))?;
            options.allow_missing_fields();
        }
        self.given
            .apply(&mut options)
            .map_err(|why| CommandError::Usage(format!("--{why}")))?;
        let has_format = |line: &String| Answer::parse(line).is_ok_and(|answer| answer.format.is_some());
        if let Some(format) = options.format.filter(|_| !mapping.options.iter().any(has_format)) {
            mapping.options.push(format!("--format {format}"));
        }
        mapping.records.extend_from_slice(&self.given.records);
        mapping.field.extend_from_slice(&self.given.field);
        mapping.mark.extend_from_slice(&self.given.mark);
        mapping.ignore_field.extend_from_slice(&self.given.ignore_field);
        Ok((mapping, options))
    }

    /// The options that repeat this mapping, with their values.
    pub fn options(&self) -> impl Iterator<Item = (&'static str, String)> {
        let lists = self.given.lists().into_iter();
        let given = lists.flat_map(|(name, values)| values.iter().map(move |value| (name, value.clone())));
        given.chain(
            self.mapping
                .iter()
                .map(|path| ("mapping", path.display().to_string())),
        )
    }
}

impl Mapping {
    fn lists(&self) -> [(&'static str, &[String]); 4] {
        [
            ("records", &self.records),
            ("field", &self.field),
            ("mark", &self.mark),
            ("ignore-field", &self.ignore_field),
        ]
    }

    fn apply(&self, options: &mut ReadOptions) -> Result<(), String> {
        self.records.iter().for_each(|path| options.select_records(path));
        for field in &self.field {
            let mapped = match field.split_once('=') {
                Some((role, name)) => options.map_field(role, name),
                None => Err("expected ROLE=NAME, as in value=val".to_owned()),
            };
            mapped.map_err(|why| format!("field {field}: {why}"))?;
        }
        for mark in &self.mark {
            options.mark(mark).map_err(|why| format!("mark {mark}: {why}"))?;
        }
        for name in &self.ignore_field {
            options
                .ignore_field(name)
                .map_err(|why| format!("ignore-field {name}: {why}"))?;
        }
        self.options
            .iter()
            .try_for_each(|line| Answer::parse(line)?.mapping.apply(options))
    }

    /// The mapping with what the reader has inferred. Beside questions that is a comment, since an answer may change it.
    pub fn to_toml(&self, context: &ReadContext, questions: Option<&str>) -> String {
        let (mut mapping, mut text, draft) = (
            self.clone(),
            String::new(),
            context.draft.clone().unwrap_or_default(),
        );

        if !draft.words.is_empty() {
            text += &comment("These meanings were inferred. A mark overrides each:");
            text.extend(
                draft
                    .words
                    .iter()
                    .map(|word| comment(&format!("  {}", abridge(word)))),
            );
        }
        match questions {
            None => {
                mapping.records.extend(draft.lists);
                mapping.field.extend(draft.fields);
            }
            Some(_) if draft.fields.is_empty() => {}
            Some(_) => text += &comment(&format!("Inferred so far: {}", draft.fields.join(", "))),
        }
        for (name, values) in mapping
            .lists()
            .into_iter()
            .filter(|(_, values)| !values.is_empty())
        {
            text += &format!("{name} = {}\n", toml::Value::from(values.to_vec()));
        }
        let answers = String::from_iter(
            self.options
                .iter()
                .map(|line| format!("{},\n", toml::Value::from(&**line))),
        );
        text + &format!("options = [\n{answers}{}]\n", questions.unwrap_or_default())
    }
}

const MAPPING: FileKind = FileKind {
    name: "a mapping",
    recognizes: |path| {
        // Any text whose lines all begin with `#` is valid TOML.
        let table = head(path).parse::<toml::Table>();
        table.is_ok_and(|table| !table.is_empty() && table.try_into::<Mapping>().is_ok())
    },
};

/// Writes a mapping that nobody asked for. The history's directory may be read-only, or hold only histories.
pub fn save_temporarily(text: &str) -> std::io::Result<PathBuf> {
    let file = tempfile::Builder::new()
        .prefix("perjury-mapping-")
        .suffix(".toml")
        .tempfile()?;
    file.as_file().write_all(text.as_bytes())?;
    Ok(file.keep()?.1)
}

/// The options that would settle the first doubt, and how a few records were read.
pub fn advice(context: &ReadContext) -> String {
    let choices = context.choices.iter();
    let mut lines = Vec::from_iter(
        choices.map(|(answer, options)| format!("hint: if {answer}{}, add {options}", caveat(options))),
    );
    if let Some(draft) = context.draft.as_ref().filter(|draft| !draft.records.is_empty()) {
        lines.extend(["", "How some records were read:"].map(str::to_owned));
        lines.extend(
            draft
                .records
                .iter()
                .map(|(line, record)| format!("  {}: {record}", position(context, *line))),
        );
    }
    Vec::from_iter(lines.iter().map(|line| abridge(line))).join("\n")
}

/// Why a file cannot be read. Without a name, the error is in the joined text of several.
pub fn rejection(file: &str, error: &FormatError, context: &ReadContext) -> String {
    let (file, line) = context
        .parts
        .locate(error.line)
        .filter(|_| file.is_empty())
        .unwrap_or((file, error.line));
    let hint = context.choices.is_empty().then(|| format!(" ({})", error.mend));
    abridge(&format!(
        "{file}:{line}: {}{}",
        error.problem,
        hint.unwrap_or_default()
    ))
}
