//! Options for reading a file, and the notes that a reader returns.

use std::fmt;

use serde::Serialize;

use super::FileFormat;
use super::fields::Role;
use super::values::quote;

/// How to read a history.
///
/// ```
/// use perjury_checker::formats::{ReadOptions, open_with};
///
/// let table = "client,op,key,val,start,end,latency\n0,write,x,1,10,20,10\n";
/// let mut options = ReadOptions::default();
/// assert!(open_with(table.as_bytes(), &options).is_err());
/// options.map_field("value", "val")?;
/// let (reading, notes) = open_with(table.as_bytes(), &options)?;
/// assert_eq!(reading.history.operations[0].argument, 1.into());
/// assert_eq!(notes.unused_fields, ["latency"]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReadOptions {
    /// The format, or `None` to detect it.
    pub format: Option<FileFormat>,
    pub(super) mapped: Vec<(Role, String)>,
    pub(super) ignored: Vec<String>,
}

impl ReadOptions {
    /// Creates options that set only the format.
    pub fn new(format: Option<FileFormat>) -> Self {
        ReadOptions {
            format,
            ..ReadOptions::default()
        }
    }

    /// Reads the field or column `name` as `role`, in preference to the role's default names. Several fields mapped to `key`
    /// form a composite key; for other roles, the first that is not null is used.
    ///
    /// # Errors
    /// Fails if the role is unknown, or the field already has another role.
    pub fn map_field(&mut self, role: &str, name: &str) -> Result<(), String> {
        let Some(role) = Role::named(role.trim()) else {
            let roles = Role::MAPPABLE.map(Role::name).join(", ");
            return Err(format!("unknown role {}; expected one of: {roles}", quote(role)));
        };
        match self.role_of(name) {
            Some(known) if known != role => Err(conflict(name)),
            _ => {
                self.mapped.push((role, name.trim().to_owned()));
                Ok(())
            }
        }
    }

    /// Ignores the field or column `name`, even if it would be read by default.
    ///
    /// # Errors
    /// Fails if the field has been mapped to a role.
    pub fn ignore_field(&mut self, name: &str) -> Result<(), String> {
        if self.role_of(name).is_some_and(|role| role != Role::Ignored) {
            return Err(conflict(name));
        }
        self.ignored.push(name.trim().to_owned());
        Ok(())
    }

    /// Whether any field is mapped or ignored.
    pub fn names_fields(&self) -> bool {
        !self.mapped.is_empty() || !self.ignored.is_empty()
    }

    /// The role that the user gave to a field.
    pub(super) fn role_of(&self, name: &str) -> Option<Role> {
        let same = |known: &String| same_name(known, name);
        let mapped = self.mapped.iter().find(|(_, known)| same(known));
        let ignored = || self.ignored.iter().any(same).then_some(Role::Ignored);
        mapped.map(|(role, _)| *role).or_else(ignored)
    }
}

/// Whether the user's name for a field, which may be a keyword, is this one.
pub(super) fn same_name(given: &str, name: &str) -> bool {
    let plain = |name: &str| name.trim().trim_start_matches(':').to_lowercase();
    plain(given) == plain(name)
}

fn conflict(name: &str) -> String {
    format!("the field {} is given two roles", quote(name))
}

/// The parts of a file that were not used or were renamed. None of them can change the verdict: that would be an error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Notes {
    /// Fields or columns of clients' events that have content and were not used.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unused_fields: Vec<String>,
    /// The number of lines or records that are not operations on data, such as log messages or compactions.
    #[serde(skip_serializing_if = "is_zero")]
    pub unused_records: u64,
    /// Named processes, each with its number in the history.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub processes: Vec<(String, u64)>,
    /// The JSON object in which a run of Perjury says how its history is checked.
    #[doc(hidden)]
    #[serde(skip)]
    pub header: Option<String>,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The first few items of a list.
fn abbreviate(items: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN: usize = 8;
    let more = items.len().saturating_sub(SHOWN);
    let shown = items.take(SHOWN).collect::<Vec<_>>().join(", ");
    match more {
        0 => shown,
        _ => format!("{shown} and {more} more"),
    }
}

impl fmt::Display for Notes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if !self.processes.is_empty() {
            let processes = self.processes.iter();
            let numbers = processes.map(|(name, number)| format!("{} is {number}", quote(name)));
            parts.push(format!("process {}", abbreviate(numbers)));
        }
        if !self.unused_fields.is_empty() {
            let names = self.unused_fields.iter().map(|name| quote(name));
            parts.push(format!("fields not used: {}", abbreviate(names)));
        }
        if self.unused_records > 0 {
            parts.push(format!("records not used: {}", self.unused_records));
        }
        f.write_str(&parts.join(" · "))
    }
}
