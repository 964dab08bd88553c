//! Responses that do not reach the client.

use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::kinds;
use super::file_options::FileOptions;
use super::generator::{FaultGenerator, PACKET_TARGETS};
use super::{Definition, ExternalSort};
use crate::target::{Node, Target};

/// Its kind, and the name of its nemesis.
pub const KIND: &str = "lost-response";

/// The node's responses to clients are dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoseResponses {
    /// The share of the responses.
    pub percent: u8,
}

impl Definition for LoseResponses {
    type Sort = ();
    const KIND: &str = KIND;
    const COLOUR: &str = kinds::PACKETS;
    const NEMESES: &[NamedNemesis] = &[NamedNemesis {
        name: KIND,
        about: "deliver clients' requests, but drop some responses (system files only)",
        parts: &[FaultSort::External(ExternalSort::LoseResponses(()))],
    }];

    fn generate((): (), generator: &mut FaultGenerator) -> (Target, Self) {
        let serving = generator.file.map_or(&[][..], |file| &file.serving);
        let target = generator.among(serving, |generator| generator.draw_target(PACKET_TARGETS));
        let percent = [5, 10, 25][generator.rng.random_range(0..3)];
        (target, LoseResponses { percent })
    }

    fn validate(self) -> Result<(), String> {
        match self.percent {
            1..=100 => Ok(()),
            _ => Err("\"percent\" must be from 1 to 100".to_owned()),
        }
    }

    fn spare_targets(self, file: &FileOptions) -> Option<&[Node]> {
        Some(&file.serving)
    }

    fn describe(self, nodes: &str) -> String {
        format!("drop {} % of the responses of {nodes}", self.percent)
    }
}
