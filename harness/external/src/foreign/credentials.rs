//! Removes credentials from a run's record, and restores them for `replay`.

use std::path::Path;

use perjury_engine::repeat::shell_quote;
use perjury_engine::{Error, Result};
use perjury_results::TestRecord;

use crate::foreign::description::Description;
use crate::foreign::protocol::secrets::{REDACTED, Secrets};

fn secrets_of(record: &TestRecord, text: &str) -> Option<Secrets> {
    let stored = record.description.as_ref()?;
    let description =
        Description::parse_cluster(&stored.file, Path::new(&stored.folder), text, &record.settings);
    Some(Secrets::of(&description.ok()?, None))
}

/// The record as it is stored and shown.
pub fn redact(record: &TestRecord) -> TestRecord {
    let secrets = record
        .description
        .as_ref()
        .and_then(|stored| secrets_of(record, &stored.text));
    let mut record = record.clone();
    let (Some(secrets), Some(stored)) = (secrets, &mut record.description) else {
        return record;
    };
    stored.text = secrets.redact(&stored.text);
    for (name, value) in &mut record.settings {
        let given = shell_quote(&format!("{name}={value}"));
        *value = secrets.redact_value(value);
        record.command = record
            .command
            .replace(&given, &shell_quote(&format!("{name}={value}")));
    }
    record
}

/// Puts the credentials back into a stored record: settings from `given`, and the rest from the system file.
///
/// # Errors
/// If something is missing, with what to supply.
pub fn restore(record: &mut TestRecord, given: &[(String, String)]) -> Result<()> {
    let removed = |value: &str| record.description.is_some() && value.contains(REDACTED);
    let names = record.settings.iter().filter(|(_, value)| removed(value));
    let names: Vec<String> = names.map(|(name, _)| name.clone()).collect();
    let mut missing = String::new();
    for name in names {
        match given.iter().rfind(|(one, _)| *one == name) {
            Some((_, value)) => drop(record.settings.insert(name, value.clone())),
            None => missing += &format!(" --set {name}=VALUE"),
        }
    }
    if !missing.is_empty() {
        return Err(Error::Usage(format!(
            "credentials are not stored with a run; add:{missing}"
        )));
    }
    let Some(stored) = record
        .description
        .as_ref()
        .filter(|stored| stored.text.contains(REDACTED))
    else {
        return Ok(());
    };
    let path = Path::new(&stored.folder).join(Path::new(&stored.file).file_name().unwrap_or_default());
    let shipped = stored
        .file
        .strip_suffix(".toml")
        .and_then(crate::foreign::systems::text_of);
    let mut texts = std::fs::read_to_string(&path)
        .into_iter()
        .chain(shipped.map(str::to_owned));
    let text = texts
        .find(|text| secrets_of(record, text).is_some_and(|secrets| secrets.redact(text) == stored.text))
        .ok_or_else(|| {
            Error::Usage(format!(
                "credentials are not stored with a run, and {} is missing or has changed\n\
                 hint: save `description.text` from the run's test.json there, with each {REDACTED} replaced by the credential",
                path.display()
            ))
        })?;
    if let Some(stored) = &mut record.description {
        stored.text = text;
    }
    Ok(())
}
