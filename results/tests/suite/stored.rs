//! Verdicts for testing reports. A verdict is read-only, so they are read as if from a stored run.

use perjury_verdict::{VerdictFields, VerdictRecord};

pub fn verdict(fields: &VerdictFields) -> VerdictRecord {
    serde_json::from_str(&serde_json::to_string(fields).unwrap()).unwrap()
}

pub fn edit(record: &mut Option<VerdictRecord>, change: impl FnOnce(&mut VerdictFields)) {
    let mut fields = record.as_deref().expect("a verdict").clone();
    change(&mut fields);
    *record = Some(verdict(&fields));
}
