//! Damaged files of an external system.

use std::ops::Range;

use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::kinds;
use super::file_options::FileOptions;
use super::generator::FaultGenerator;
use super::{Definition, ExternalSort, Properties};
use crate::target::{Node, Target};

/// The node is killed and one of its files is damaged; healing restarts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Corrupt {
    /// What happens to the file.
    pub damage: Damage,
    /// Chooses the file and the position in it.
    #[serde(default)]
    pub seed: u32,
}

/// A way to corrupt a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Damage {
    /// One bit is inverted.
    FlipBit,
    /// The end is cut off.
    Truncate,
    /// One chunk is overwritten with another, as by a misdirected write.
    CopyChunk,
    /// One chunk gets the content that it had when the fault began, as after a lost write.
    StaleChunk,
    /// The file is deleted.
    Delete,
}

/// Files that may be damaged: a glob, and optionally a range of bytes, as in `db:0..8192`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilePattern {
    /// Relative to the data directory.
    pub glob: String,
    /// The part of each file that may be damaged, if not all.
    pub bytes: Option<Range<u64>>,
}

impl FilePattern {
    /// Splits off the range of bytes, whose end may be missing.
    ///
    /// # Errors
    /// If the range is malformed or empty.
    pub fn parse(text: &str) -> Result<Self, String> {
        let range = text
            .rsplit_once(':')
            .and_then(|(glob, range)| Some((glob, range.split_once("..")?)));
        let invalid = || {
            format!(
                "invalid range of bytes in {text:?}; expected a form such as \"db:0..8192\" or \"db:8192..\""
            )
        };
        let Some((glob, (start, end))) = range else {
            let dashed = text.rsplit_once(':').and_then(|(_, range)| range.split_once('-'));
            if dashed.is_some_and(|(start, end)| start.parse::<u64>().and(end.parse::<u64>()).is_ok()) {
                return Err(invalid());
            }
            return Ok(FilePattern {
                glob: text.to_owned(),
                bytes: None,
            });
        };
        let end = if end.is_empty() { Ok(u64::MAX) } else { end.parse() };
        match (start.parse(), end) {
            (Ok(start), Ok(end)) if start < end => Ok(FilePattern {
                glob: glob.to_owned(),
                bytes: Some(start..end),
            }),
            _ => Err(invalid()),
        }
    }

    /// Whether the damage can stay within the range.
    pub fn allows(&self, damage: Damage) -> bool {
        self.bytes.is_none() || !matches!(damage, Damage::Truncate | Damage::Delete)
    }
}

pub(super) const fn sort(damage: Damage) -> FaultSort {
    FaultSort::External(ExternalSort::Corrupt(damage))
}

const CORRUPTIONS: &[FaultSort] = &[
    sort(Damage::FlipBit),
    sort(Damage::Truncate),
    sort(Damage::CopyChunk),
    sort(Damage::StaleChunk),
    sort(Damage::Delete),
];

impl Definition for Corrupt {
    type Sort = Damage;
    const KIND: &str = "corruption";
    const COLOUR: &str = kinds::DISK;
    const IN_ALL: Option<&str> = Some("disk-corrupt");
    const NEMESES: &[NamedNemesis] = &[
        NamedNemesis {
            name: "disk-truncate",
            about: "kill the node and cut off the end of a file (system files only)",
            parts: &[sort(Damage::Truncate)],
        },
        NamedNemesis {
            name: "disk-copy-chunk",
            about: "kill the node and copy one chunk of a file over another (system files only)",
            parts: &[sort(Damage::CopyChunk)],
        },
        NamedNemesis {
            name: "disk-stale-chunk",
            about: "kill the node and restore an old chunk of a file (system files only)",
            parts: &[sort(Damage::StaleChunk)],
        },
        NamedNemesis {
            name: "disk-delete-file",
            about: "kill the node and delete a file (system files only)",
            parts: &[sort(Damage::Delete)],
        },
        NamedNemesis {
            name: "disk-corrupt",
            about: "the five faults above, on one fixed minority (system files only)",
            parts: CORRUPTIONS,
        },
    ];

    fn generate(damage: Damage, generator: &mut FaultGenerator) -> (Target, Self) {
        let victims = generator.file.map_or(&[][..], |file| &file.victims);
        let node = generator.among(victims, FaultGenerator::draw_node);
        let seed = generator.rng.random();
        (Target::Nodes([node].into()), Corrupt { damage, seed })
    }

    fn properties(self) -> Properties {
        Properties {
            stops_node: true,
            ..Properties::NONE
        }
    }

    fn spare_targets(self, file: &FileOptions) -> Option<&[Node]> {
        Some(&file.victims[..]).filter(|victims| !victims.is_empty())
    }

    fn describe(self, nodes: &str) -> String {
        let damage = match self.damage {
            Damage::FlipBit => "flip a bit in a file",
            Damage::Truncate => "truncate a file",
            Damage::CopyChunk => "copy one chunk of a file over another",
            Damage::StaleChunk => "restore an old chunk of a file",
            Damage::Delete => "delete a file",
        };
        format!("kill {nodes} and {damage}")
    }
}
