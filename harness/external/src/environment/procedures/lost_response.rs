//! Drops responses to clients, in the relay.

use perjury_nemesis::Node;
use perjury_runner::FaultEffect;

use super::{Outcome, Procedure, Steps};

pub(super) struct LoseResponses {
    pub node: Node,
    pub percent: u8,
}

impl LoseResponses {
    fn set(&self, steps: &Steps, percent: u8) -> Result<u64, String> {
        let node = self.node;
        steps.call(move |cluster| {
            let relay = cluster
                .relay
                .as_mut()
                .ok_or("the clients do not connect through the relay")?;
            relay(node, percent).map_err(|error| format!("the relay: {error}"))
        })?
    }
}

impl Procedure for LoseResponses {
    fn inject(&mut self, steps: &Steps) -> Outcome {
        self.set(steps, self.percent).map(|_| FaultEffect::default())
    }

    fn heal(&mut self, steps: &Steps) -> Outcome {
        let dropped = self.set(steps, 0)?;
        Ok(FaultEffect::new(
            dropped > 0,
            format!("responses of {} dropped: {dropped}", self.node),
        ))
    }
}
