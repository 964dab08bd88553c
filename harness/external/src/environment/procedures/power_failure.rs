//! The power failures that only system files have.

use perjury_inject::host::supervisor::Tail;
use perjury_nemesis::Node;
use perjury_nemesis::faults::power_failure::{Effect, PowerFailure};
use perjury_runner::FaultEffect;

use super::{Outcome, Procedure, Steps};

pub(super) struct CutPower {
    node: Node,
    tail: Tail,
}

impl CutPower {
    pub fn new(node: Node, fault: PowerFailure) -> Self {
        // Replicas with equal files should not lose the same pages.
        let seed = (u64::from(node.0) << 32) | u64::from(fault.seed.unwrap_or_default());
        let tail = match fault.effect {
            Effect::WriteDuringFsync => Tail::LostDuringFsync,
            Effect::StallCrash => Tail::LostAfterStall,
            Effect::LosePages => Tail::Pages(seed),
            Effect::TornAppend => Tail::Sectors(seed),
        };
        CutPower { node, tail }
    }

    pub fn losing_entries(node: Node) -> Self {
        let tail = Tail::LostWithEntries;
        CutPower { node, tail }
    }
}

impl Procedure for CutPower {
    fn inject(&mut self, steps: &Steps) -> Outcome {
        let lost = steps.cut_power(self.node, self.tail)?;
        Ok(FaultEffect::new(
            lost.took_effect(),
            format!("killed {}: {lost}", steps.name(self.node)),
        ))
    }

    fn heal(&mut self, steps: &Steps) -> Outcome {
        steps.start(self.node).map(|()| FaultEffect::default())
    }
}
