//! Clusters whose followers reject requests, as Maelstrom's Raft tutorial does before it adds proxying. The protocol has no
//! redirects, so the node that served last stands in for one.

use perjury_nemesis::Node;
use perjury_runner::{Answer, Phase};

/// How long the other nodes get to serve as well, once one does.
const GRACE_NS: u64 = 3_000_000_000;

/// Detects during start-up whether only the leader serves requests.
#[derive(Debug, Default)]
pub struct LeaderHint {
    first_served_ns: Option<u64>,
    last_served: Option<Node>,
    followers_reject: bool,
}

impl LeaderHint {
    /// Observes a node's response, and adds the likely leader to a follower's rejection.
    pub fn apply(&mut self, now_ns: u64, phase: Phase, node: Node, answer: &mut Answer) {
        match answer {
            Answer::Ok { .. } => {
                self.first_served_ns.get_or_insert(now_ns);
                self.last_served = Some(node);
            }
            Answer::Unavailable { leader, .. } => {
                let is_overdue = self
                    .first_served_ns
                    .is_some_and(|since| now_ns >= since + GRACE_NS);
                self.followers_reject |= phase == Phase::Start && is_overdue;
                self.last_served.take_if(|served| *served == node);
                *leader = self.last_served.filter(|_| self.followers_reject);
            }
            Answer::Unknown { .. } | Answer::Failed { .. } => {}
        }
    }
}
