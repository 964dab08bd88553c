//! Byzantine nodes (*traitors*), whose outgoing messages the driver rewrites. This works for any system.
//!
//! The replica itself stays honest and produces the correct messages. Most strategies know nothing about the protocol
//! and modify the encoded message. The forging strategies ask the system for a plausible false message
//! ([`Replica::FORGE`](crate::Replica::FORGE)).
//! Environments collect the false messages from the driver and show them in counterexamples.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ids::NodeId;

/// A Byzantine node's strategy. "Half" means the even-numbered nodes, so that all Byzantine nodes deceive the same ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lie {
    /// Sends nothing.
    Silent,
    /// Sends nothing to half of the nodes.
    SilentHalf,
    /// Changes one field of every message.
    Alter,
    /// Does that for half of the nodes.
    AlterHalf,
    /// Splices every message with an earlier one of its kind.
    Repeat,
    /// Sends a forgery in place of every message.
    Forge,
    /// Does that for half of the nodes.
    Equivocate,
    /// Sends both the true and the forged message. Half of the nodes get the forged one first.
    Contradict,
    /// Chooses one of these strategies, or honesty, at random for every message.
    Mixed,
    /// Repeats an item of a list in some messages, true or forged.
    RepeatParts,
    /// Replaces a part of some messages by the same part of an earlier one.
    ReuseParts,
    /// Also sends the messages that it receives, true or forged, as its own. A follower thus sends those of a leader.
    Usurp,
}

impl Lie {
    /// All of them.
    pub const ALL: [Lie; 12] = {
        let mut all = [Lie::Usurp; 12];
        all.split_at_mut(9).0.copy_from_slice(&Lie::BASIC);
        all[9] = Lie::RepeatParts;
        all[10] = Lie::ReuseParts;
        all
    };

    /// The strategies from which `Mixed` and a test's seed choose. Stored runs depend on this list.
    pub const BASIC: [Lie; 9] = [
        Lie::Silent,
        Lie::SilentHalf,
        Lie::Alter,
        Lie::AlterHalf,
        Lie::Repeat,
        Lie::Forge,
        Lie::Equivocate,
        Lie::Contradict,
        Lie::Mixed,
    ];

    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Lie::Silent => "silent",
            Lie::SilentHalf => "silent-half",
            Lie::Alter => "alter",
            Lie::AlterHalf => "alter-half",
            Lie::Repeat => "repeat",
            Lie::Forge => "forge",
            Lie::Equivocate => "equivocate",
            Lie::Contradict => "contradict",
            Lie::Mixed => "mixed",
            Lie::RepeatParts => "repeat-parts",
            Lie::ReuseParts => "reuse-parts",
            Lie::Usurp => "usurp",
        }
    }
}

impl fmt::Display for Lie {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Lie {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Lie::ALL
            .into_iter()
            .find(|lie| lie.name() == name)
            .ok_or_else(|| {
                format!(
                    "unknown strategy {name:?}; expected one of: {}",
                    Lie::ALL.map(Lie::name).join(", ")
                )
            })
    }
}

/// A protocol-specific function that turns a message into a plausible forgery, or returns `None` to leave it unchanged.
pub type Forger<M> = fn(&M) -> Option<M>;

/// A falsified message, for counterexamples.
#[derive(Clone, Debug, Serialize)]
pub struct FalseMessage<M> {
    /// Its receiver.
    pub to: NodeId,
    /// The message that was sent.
    pub said: M,
    /// The correct message.
    pub instead_of: M,
}
