//! Removes credentials from a run's record, and restores them for `replay`.

use std::collections::BTreeMap;
use std::path::Path;

use perjury_core::Finding;
use perjury_engine::{Error, Result, TestSpec};
use perjury_results::{SystemFileRecord, TestRecord};

use perjury_clients::protocol::secrets::{REDACTED, Secrets};
use perjury_system_file::SystemFile;

fn parse(stored: &SystemFileRecord, text: &str, settings: &BTreeMap<String, String>) -> Option<SystemFile> {
    SystemFile::parse_cluster(&stored.file, Path::new(&stored.folder), text, settings).ok()
}

/// The record as it is stored and shown.
pub fn redact(record: &TestRecord) -> TestRecord {
    let mut record = record.clone();
    let Some(stored) = &mut record.system_file else {
        return record;
    };
    let Some(system_file) = parse(stored, &stored.text, &record.settings) else {
        return record;
    };
    let secrets = Secrets::of(&system_file, None);
    for (name, value) in &mut record.settings {
        *value = secrets.redact_setting(name, value);
    }
    // `check` reads custom workloads from the stored text.
    stored.text = secrets.redact_file(&system_file.text, |text| {
        parse(stored, text, &record.settings).is_some_and(|read| {
            workloads(&read) == workloads(&system_file) && models(&read) == models(&system_file)
        })
    });
    match TestSpec::of_record(&record) {
        Some(spec) => redact_spec(&spec, &system_file).store_in(&mut record),
        None => record.command = secrets.redact(&record.command),
    }
    record
}

fn models(system_file: &SystemFile) -> Option<&str> {
    Some(&system_file.models.first()?.text)
}

fn workloads(system_file: &SystemFile) -> Vec<(&String, &[String], &[String])> {
    let tables = system_file.workloads.iter();
    tables
        .map(|table| (&table.name, &*table.operations, &*table.finals))
        .collect()
}

/// A spec as it is stored and shown. `system_file` must have been parsed with the spec's settings.
pub fn redact_spec(spec: &TestSpec, system_file: &SystemFile) -> TestSpec {
    let secrets = Secrets::of(system_file, None);
    let mut spec = spec.clone();
    for (name, value) in &mut spec.settings {
        // An overridden value is dropped: it may be a credential that is not known as one.
        *value = secrets.redact_setting(name, system_file.settings.get(name).unwrap_or(value));
    }
    spec
}

/// A finding as it is stored and shown. It may quote the system file, such as the command of a checker.
pub(super) fn redact_finding(mut finding: Finding, system_file: &SystemFile) -> Finding {
    let secrets = Secrets::of(system_file, None);
    let stories = finding
        .witnesses
        .iter_mut()
        .flat_map(|witness| &mut witness.story);
    for text in [&mut finding.sentence, &mut finding.method]
        .into_iter()
        .chain(stories)
    {
        *text = secrets.redact(text);
    }
    finding
}

/// The names of the settings that a redacted spec lacks.
pub fn redacted_settings(spec: &TestSpec) -> impl Iterator<Item = &String> {
    let redacted = spec.settings.iter().filter(|(_, value)| value.contains(REDACTED));
    redacted.map(|(name, _)| name)
}

/// The text of a system file without its credentials.
pub fn redact_file(system_file: &SystemFile) -> String {
    Secrets::of(system_file, None).redact_file(&system_file.text, |_| true)
}

/// Whether `stored` is `text` with parts of its lines redacted. Which parts those are depends on the version that stored it.
pub fn is_redacted_form(stored: &str, text: &str) -> bool {
    let matches = |(stored, line): (&str, &str)| {
        let Some((head, rest)) = stored.split_once(REDACTED) else {
            return stored == line;
        };
        let (middle, tail) = rest.rsplit_once(REDACTED).unwrap_or(("", rest));
        let line = line.strip_prefix(head).and_then(|line| line.strip_suffix(tail));
        let skip = |line, part| Some(str::split_once(line, part)?.1);
        line.and_then(|line| middle.split(REDACTED).try_fold(line, skip))
            .is_some()
    };
    stored.lines().count() == text.lines().count() && stored.lines().zip(text.lines()).all(matches)
}

/// Puts the settings from `given` back into a stored record.
///
/// # Errors
/// If some are missing, with their names.
pub fn restore_settings(record: &mut TestRecord, given: &[(String, String)]) -> Result<()> {
    let removed = |value: &str| record.system_file.is_some() && value.contains(REDACTED);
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
    Ok(())
}

/// Puts the credentials back into a stored record: settings from `given`, and the rest from the system file.
///
/// # Errors
/// If something is missing, with what to supply.
pub fn restore(record: &mut TestRecord, given: &[(String, String)]) -> Result<()> {
    restore_settings(record, given)?;
    let Some(stored) = record
        .system_file
        .as_ref()
        .filter(|stored| stored.text.contains(REDACTED))
    else {
        return Ok(());
    };
    let path = Path::new(&stored.folder).join(Path::new(&stored.file).file_name().unwrap_or_default());
    let shipped = stored
        .file
        .strip_suffix(".toml")
        .and_then(crate::systems::text_of);
    let mut texts = std::fs::read_to_string(&path)
        .into_iter()
        .chain(shipped.map(str::to_owned));
    let text = texts
        .find(|text| is_redacted_form(&stored.text, text))
        .ok_or_else(|| {
            Error::Usage(format!(
                "credentials are not stored with a run, and {} is missing or has changed\n\
                 hint: save `description.text` from the run's test.json there, with each {REDACTED} replaced by the credential",
                path.display()
            ))
        })?;
    if let Some(stored) = &mut record.system_file {
        stored.text = text;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use perjury_engine::Target;

    use super::*;

    const FILE: &str = r#"
[node]
start = "kv {{ sql.listen }} --password scan --secret-key madeup1 --with {{ api_secret }}"
[workload.rows]
operations = ["scan"]
check = "true"
[client]
url = "postgres://me:scan@{{ sql }}/db"
scan = "SELECT 1"
"#;

    fn record(folder: &Path) -> TestRecord {
        let file = serde_json::json!({"file": "kv.toml", "folder": folder, "text": FILE});
        let setting = |value: &str| ("api_secret".to_owned(), value.to_owned());
        let target = Target::External {
            system: "kv.toml".to_owned(),
            network: None,
        };
        let mut record = TestRecord {
            system_file: serde_json::from_value(file).ok(),
            settings: [setting("madeup3")].into(),
            ..TestRecord::default()
        };
        let spec = TestSpec {
            settings: vec![setting("madeup2"), setting("madeup3")],
            ..TestSpec::new(target, 1)
        };
        spec.store_in(&mut record);
        record
    }

    #[test]
    fn a_stored_record_has_no_credential_and_its_file_stays_valid() {
        let stored = redact(&record(Path::new("/")));
        let json = serde_json::to_string(&stored).expect("JSON");
        assert!(stored.spec.is_some() && !json.contains("madeup"), "{json}");
        assert!(
            !json.contains("password scan") && !json.contains(":scan"),
            "{json}"
        );
        let file = stored.system_file.as_ref().expect("a file");
        let system_file = parse(file, &file.text, &stored.settings).expect("a valid file");
        assert_eq!(system_file.workloads[0].operations, ["scan"]);
    }

    #[test]
    fn partly_redacted_file_is_restored_only_from_an_unchanged_original() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut stored = record(folder.path());
        let file = stored.system_file.as_mut().expect("a file");
        file.text = FILE.replace("--password scan", "--password REDACTED");
        std::fs::write(
            folder.path().join("kv.toml"),
            FILE.replace("SELECT 1", "SELECT 2"),
        )
        .expect("written");
        assert!(restore(&mut stored, &[]).is_err());
        std::fs::write(folder.path().join("kv.toml"), FILE).expect("written");
        restore(&mut stored, &[]).expect("restored");
        assert_eq!(stored, record(folder.path()));
    }
}
