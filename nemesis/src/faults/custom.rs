//! The faults that a system file defines under `[fault.NAME]`.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::file_options::FileOptions;
use super::generator::FaultGenerator;
use super::{Definition, ExternalSort, Properties};
use crate::target::{Node, Target, TargetClass};

/// A custom fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Defined {
    /// The `NAME` of `[fault.NAME]`.
    pub name: FaultName,
    /// Whether the node is down meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
}

/// An administrative action concerns one node.
const SINGLE: &[(TargetClass, u32)] = &[(TargetClass::One, 60), (TargetClass::Leader, 40)];

pub(crate) fn sort(name: FaultName) -> FaultSort {
    FaultSort::External(ExternalSort::Defined(name))
}

impl Definition for Defined {
    type Sort = FaultName;
    // Each has its own kind and nemesis, and no file can use this name.
    const KIND: &str = "";
    const COLOUR: &str = "defined";
    const NEMESES: &[NamedNemesis] = &[];

    fn kind_of(name: FaultName) -> &'static str {
        name.0
    }

    fn kind(self) -> &'static str {
        self.name.0
    }

    fn generate(name: FaultName, generator: &mut FaultGenerator) -> (Target, Self) {
        let mut defined = generator.file.iter().flat_map(|file| &file.defined);
        let fault = defined
            .find(|fault| fault.name == name)
            .expect("the nemesis was parsed with this file");
        let target = generator.among(&fault.nodes, |generator| match fault.class {
            Some(class) => generator.draw_target_of_class(class),
            None => generator.draw_target(SINGLE),
        });
        (
            target,
            Defined {
                name,
                stopped: fault.stopped,
            },
        )
    }

    fn properties(self) -> Properties {
        Properties {
            stops_node: self.stopped,
            is_action: true,
            ..Properties::NONE
        }
    }

    fn spare_targets(self, file: &FileOptions) -> Option<&[Node]> {
        let fault = file.defined.iter().find(|fault| fault.name == self.name)?;
        // One that stops its node may destroy data, so it stays within its own nodes.
        let may_move = matches!(fault.class, None | Some(TargetClass::One))
            && !(fault.stopped && fault.nodes.is_empty());
        may_move.then_some(&fault.nodes)
    }

    fn describe(self, nodes: &str) -> String {
        match self.stopped {
            false => format!("{} on {nodes}", self.name),
            true => format!("kill {nodes} and run {}", self.name),
        }
    }
}

/// The name of a custom fault. It is interned, so that it can serve as a kind like those in [`kinds`](crate::kinds).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct FaultName(pub(crate) &'static str);

impl FaultName {
    /// Validates a name.
    ///
    /// # Errors
    /// If it is not a short lower-case word, or a built-in fault has it.
    pub fn new(name: &str) -> Result<Self, String> {
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
        if name.len() > 20
            || !name.starts_with(|c: char| c.is_ascii_lowercase())
            || !name.chars().all(is_allowed)
        {
            return Err(format!(
                "invalid fault name {name:?}; expected up to 20 lower-case letters, digits, '-' and '_', beginning with a letter"
            ));
        }
        if super::is_reserved(name) {
            return Err(format!("the fault name {name:?} is reserved; choose another"));
        }
        Ok(FaultName(super::name::intern(name)))
    }
}

impl Deref for FaultName {
    type Target = str;

    fn deref(&self) -> &str {
        self.0
    }
}

impl fmt::Display for FaultName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl<'de> Deserialize<'de> for FaultName {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        FaultName::new(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}
