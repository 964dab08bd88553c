//! The findings of an earlier hunt as known failures.

use std::path::Path;

use nix::sys::signal::Signal;
use perjury_engine::{Error, Result};
use perjury_results::hunt::{HuntRecord, RunGroup};
use perjury_verdict::NamedFailure;
use perjury_verdict::failure_kinds::{CRASH, as_stale_read};

/// The failures that an earlier hunt found.
#[derive(Debug, Default)]
pub struct Baseline {
    findings: Vec<RunGroup>,
    kinds_version: u32,
}

impl Baseline {
    /// The baseline for a hunt of `system`.
    ///
    /// # Errors
    /// If the record is of another system, whose failures would hide those of this one.
    pub fn new(record: HuntRecord, system: &str) -> Result<Self> {
        if !record.system.is_empty() && !is_same_system(record.system.as_ref(), system.as_ref()) {
            return Err(Error::Usage(format!(
                "--baseline is a hunt of {}, not of {system}\n\
                 hint: if the system was renamed, change \"system\" in a copy of its hunt.json",
                record.system
            )));
        }
        Ok(Baseline {
            kinds_version: record.kinds_version,
            findings: record.findings,
        })
    }

    /// The kinds as they were recorded.
    pub fn kinds(&self) -> Vec<&str> {
        self.findings.iter().map(|finding| &*finding.kind).collect()
    }

    /// A warning if it is too old to separate lost writes from the stale reads that it has.
    pub(super) fn warning(&self) -> Option<String> {
        let is_stale_read =
            |kind: &&str| as_stale_read(&kind.replace("stale read", "lost write")).as_deref() == Some(kind);
        let kind = self
            .kinds()
            .into_iter()
            .find(is_stale_read)
            .filter(|_| self.kinds_version < 2)?;
        Some(format!(
            "warning: the baseline is from a version in which \"{kind}\" included lost writes, so those count as known too\n\
             hint: renew it to separate them"
        ))
    }

    pub(super) fn contains(&self, failure: &NamedFailure) -> bool {
        self.findings.iter().any(|finding| {
            if self.kinds_version < 2 && as_stale_read(&failure.kind).is_some_and(|kind| kind == finding.kind)
            {
                return true;
            }
            if self.kinds_version > 0 {
                return finding.kind == failure.kind;
            }
            failure.is_named(&finding.kind)
                && (finding.kind != CRASH || may_have_ended_alike(finding, failure))
        })
    }
}

/// Former kinds had no signal, but the headline of a kind's first run says how its node ended.
fn may_have_ended_alike(crashes: &RunGroup, failure: &NamedFailure) -> bool {
    let recorded = crashes
        .headline
        .split_once("killed by signal ")
        .and_then(|(_, rest)| {
            let number = rest.split(|letter: char| !letter.is_ascii_digit()).next()?;
            Signal::try_from(number.parse::<i32>().ok()?).ok()
        });
    match (recorded, failure.signal()) {
        (Some(recorded), Some(signal)) => recorded.as_str() == signal,
        (None, Some(_)) => !crashes.headline.contains("exited with code"),
        (Some(_), None) => {
            let name = failure.kind.trim_start_matches(CRASH);
            crashes.runs > 1 || !name.is_empty() && !name.starts_with(": exit code")
        }
        (None, None) => true,
    }
}

/// A baseline may come from another checkout, in which the file differs.
fn is_same_system(one: &Path, other: &Path) -> bool {
    one.file_stem() == other.file_stem()
        || matches!((std::fs::read(one), std::fs::read(other)), (Ok(one), Ok(other)) if one == other)
}
