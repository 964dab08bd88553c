//! The value of `--nemesis`: a selection from the catalogue and from the faults that a system file defines.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::error::NemesisError;
use crate::faults::catalogue::{ALL_PARTS, CATALOGUE, FaultSort, NamedNemesis, SWARM, TRAITORS};
use crate::faults::file_options::FileOptions;
use crate::faults::{self, custom, lagging_follower};

/// The value of `--nemesis`: one or more comma-separated names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nemesis {
    entries: Vec<NamedNemesis>,
    /// What a system file adds to `all` and `swarm`.
    optional: Vec<FaultSort>,
}

impl Nemesis {
    /// The faults that its plans choose from.
    pub fn parts(&self) -> BTreeSet<FaultSort> {
        self.entries
            .iter()
            .flat_map(|entry| entry.parts)
            .chain(self.optional.iter().filter(|_| self.skips_unsupported()))
            .copied()
            .collect()
    }

    /// Whether each run chooses a random subset of the faults.
    pub fn is_swarm(&self) -> bool {
        self.entries.iter().any(|entry| entry.name == SWARM)
    }

    /// Whether it has faults, and all of them are at failpoints.
    pub fn has_only_failpoints(&self) -> bool {
        let parts = self.parts();
        !parts.is_empty() && parts.iter().all(|part| part.failpoint().is_some())
    }

    /// Whether it includes a lagging follower.
    pub fn has_lagging_follower(&self) -> bool {
        self.entries.contains(&lagging_follower::NEMESIS)
    }

    /// Whether it includes Byzantine nodes.
    pub fn has_traitors(&self) -> bool {
        self.entries.iter().any(|entry| entry.name == TRAITORS)
    }

    /// Whether it is `all` or `swarm`, which skip unsupported faults instead of failing.
    pub fn skips_unsupported(&self) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.parts.len() == ALL_PARTS.len())
    }

    /// The smallest cluster that supports every nemesis that was named.
    pub fn least_nodes(&self) -> u16 {
        if self.skips_unsupported() {
            return 1;
        }
        self.entries
            .iter()
            .map(|entry| entry.least_nodes())
            .max()
            .unwrap_or(1)
    }

    /// The nemeses that were named.
    pub fn entries(&self) -> &[NamedNemesis] {
        &self.entries
    }
}

impl fmt::Display for Nemesis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.entries.iter().map(|entry| entry.name).collect();
        f.write_str(&names.join(","))
    }
}

impl FromStr for Nemesis {
    type Err = NemesisError;

    fn from_str(text: &str) -> Result<Self, NemesisError> {
        Nemesis::parse(text, None)
    }
}

impl Nemesis {
    /// Parses comma-separated names.
    ///
    /// # Errors
    /// If a name is neither in the [`CATALOGUE`] nor in the file, or `none` or `swarm` is combined with another name.
    pub fn parse(text: &str, file: Option<&FileOptions>) -> Result<Self, NemesisError> {
        let (mut known, mut optional) = (CATALOGUE.clone(), Vec::new());
        if let Some(file) = file {
            optional.extend(faults::external_nemeses_in_all().flat_map(|nemesis| nemesis.parts));
            for fault in &file.defined {
                optional.push(custom::sort(fault.name));
                known.retain(|entry| entry.name != fault.name.0);
                known.push(NamedNemesis {
                    name: fault.name.0,
                    about: "",
                    parts: vec![custom::sort(fault.name)].leak(),
                });
            }
        }
        let mut entries: Vec<NamedNemesis> = Vec::new();
        for name in text.split(',').map(str::trim) {
            let entry = *known
                .iter()
                .find(|entry| entry.name == name)
                .ok_or_else(|| unknown_nemesis(name, &known))?;
            if !entries.contains(&entry) {
                entries.push(entry);
            }
        }
        if let (Some(alone), 2..) = (
            entries.iter().find(|entry| matches!(entry.name, "none" | SWARM)),
            entries.len(),
        ) {
            return Err(NemesisError(format!(
                "nemesis {:?} cannot be combined with others; use it alone, or remove it from {text:?}",
                alone.name
            )));
        }
        Ok(Nemesis { entries, optional })
    }
}

fn unknown_nemesis(name: &str, known: &[NamedNemesis]) -> NemesisError {
    let closest = known
        .iter()
        .map(|entry| (strsim::levenshtein(name, entry.name), entry.name))
        .min();
    let hint = match closest {
        Some((steps, closest)) if steps <= 1 + name.chars().count() / 3 => {
            format!("did you mean {closest:?}?")
        }
        _ => {
            let names: Vec<&str> = known.iter().map(|entry| entry.name).collect();
            format!("expected one of: {}", names.join(", "))
        }
    };
    NemesisError(format!("unknown nemesis {name:?}; {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::enums::kinds;

    #[test]
    fn names_combine_by_commas() {
        let nemesis: Nemesis = "partition-leader, kill,kill".parse().expect("known names");
        assert_eq!(
            nemesis.parts(),
            BTreeSet::from([FaultSort::PartitionLeader, FaultSort::Kill])
        );
        assert_eq!(nemesis.to_string(), "partition-leader,kill");
    }

    #[test]
    fn an_unknown_name_is_an_error_that_suggests_the_right_one() {
        let cases = [
            ("partitoin", "did you mean \"partition\"?"),
            ("kil", "did you mean \"kill\"?"),
            ("clock-skew,kill", "unknown nemesis \"clock-skew\""),
            ("", "expected one of: none, partition"),
            ("none,kill", "cannot be combined"),
            ("kill,swarm", "cannot be combined"),
        ];
        for (text, expected) in cases {
            let error = Nemesis::from_str(text).expect_err(text).to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn all_leaves_nothing_out() {
        let parts = |name: &str| {
            name.parse::<Nemesis>()
                .map(|nemesis| nemesis.parts())
                .unwrap_or_default()
        };
        let listed: BTreeSet<FaultSort> = crate::catalogue::without_system_file()
            .flat_map(|entry| entry.parts)
            .copied()
            .collect();
        assert_eq!(parts("all"), listed);
        assert_eq!(
            listed.iter().map(|part| part.kind()).collect::<BTreeSet<_>>(),
            kinds::ALL.into_iter().collect()
        );
    }
}
