//! The options that describe a history's layout, their file, and the advice for a history that needs them.

use std::path::{Path, PathBuf};

use clap::Args;
use perjury_checker::formats::{FileFormat, FormatError, OwnOperation, ReadContext, ReadOptions};
use perjury_checker::words::abridge;
use serde::Deserialize;

use super::printable;
use crate::cli::CommandError;

#[derive(Clone, Debug, Args)]
pub struct MappingArgs {
    #[command(flatten)]
    given: Mapping,
    /// Read a saved mapping. It is a TOML file with the lists records, field, mark and ignore-field.
    #[arg(long, value_name = "FILE")]
    mapping: Option<PathBuf>,
    /// Write the mapping to this file. It has the options that were given and the fields that were inferred.
    #[arg(long, value_name = "FILE")]
    pub save_mapping: Option<PathBuf>,
}

#[derive(Clone, Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Mapping {
    /// Map a field or column to a role. For example value=val, or read.output=result.value for a nested field of one function. Can be
    /// repeated. Roles: process, type, f, key, value, output, expected, time, index, start, end, duration, status, error, node, observed,
    /// version.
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
        let mut mapping = Mapping::default();
        if let Some(path) = &self.mapping {
            let invalid =
                |why: String| CommandError::Usage(format!("{}: {}", printable(path), abridge(&why)));
            let text = std::fs::read_to_string(path).map_err(|error| invalid(error.to_string()))?;
            mapping = toml::from_str(&text).map_err(|error| {
                let before = error
                    .span()
                    .and_then(|span| text.get(..span.start))
                    .unwrap_or_default();
                invalid(format!(
                    "line {}: {}",
                    before.matches('\n').count() + 1,
                    error.message()
                ))
            })?;
            mapping.apply(&mut options).map_err(invalid)?;
            options.allow_missing_fields();
        }
        self.given
            .apply(&mut options)
            .map_err(|why| CommandError::Usage(format!("--{why}")))?;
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
        Ok(())
    }

    /// A copy with what the reader has inferred.
    pub fn completed(&self, context: &ReadContext) -> Mapping {
        let mut mapping = self.clone();
        if let Some(draft) = &context.draft {
            mapping.records.extend_from_slice(&draft.lists);
            mapping.field.extend_from_slice(&draft.fields);
        }
        mapping
    }

    fn to_toml(&self) -> String {
        let line = |(name, values): (&str, &[String])| match (name, values) {
            ("mark", []) => {
                "mark = []  # such as \"absent:found=false\", \"info:code=504\" or \"read:op=lookup\"\n"
                    .to_owned()
            }
            (_, []) => String::new(),
            _ => format!("{name} = {}\n", toml::Value::from(values.to_vec())),
        };
        self.lists().map(line).concat()
    }

    pub fn save(&self, path: &Path) -> Result<(), CommandError> {
        // `--save-mapping *.json` would otherwise replace a history.
        if path.is_file()
            && !std::fs::read_to_string(path).is_ok_and(|text| toml::from_str::<Mapping>(&text).is_ok())
        {
            return Err(CommandError::Usage(format!(
                "--save-mapping: {} exists and is not a mapping",
                printable(path)
            )));
        }
        std::fs::write(path, self.to_toml())
            .map_err(|error| CommandError::Usage(format!("{}: {error}", printable(path))))?;
        say!("mapping: {}", printable(path));
        Ok(())
    }

    /// The options that would settle a doubt, how a few records were read, and the mapping.
    pub fn advice(&self, context: &ReadContext) -> String {
        let choices = context.choices.iter();
        let mut lines =
            Vec::from_iter(choices.map(|(answer, options)| format!("hint: if {answer}, add {options}")));
        if let Some(draft) = context.draft.as_ref().filter(|draft| !draft.records.is_empty()) {
            lines.extend(["", "How some records were read:"].map(str::to_owned));
            lines.extend(draft.records.iter().map(|record| format!("  {record}")));
            lines.extend(
                [
                    "",
                    "A mapping to start from (--save-mapping FILE writes it, and --mapping FILE reads it):",
                ]
                .map(str::to_owned),
            );
            lines.extend(self.to_toml().lines().map(|line| format!("  {line}")));
        }
        Vec::from_iter(lines.iter().map(|line| abridge(line))).join("\n")
    }

    /// The error for a file that cannot be read.
    pub fn rejection(&self, file: &str, error: &FormatError, context: &ReadContext) -> CommandError {
        let mut headline = format!("{file}:{}: {}", error.line, error.problem);
        if context.choices.is_empty() {
            headline += &format!(" ({})", error.mend);
        }
        CommandError::Usage(
            format!("{}\n{}", abridge(&headline), self.advice(context))
                .trim_end()
                .to_owned(),
        )
    }
}
