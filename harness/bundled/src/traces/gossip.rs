//! Summarises the nodes' observations for the report's charts of gossip propagation and membership views.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::Node;
use perjury_results::{BeliefRecord, GossipRecord, SCHEMA, SpreadRecord};
use perjury_systems::api::Tag;
use perjury_systems::observation::{Health, Observation};

/// The most updates that are kept.
const MAX_UPDATES: usize = 1_000;
/// The approximate maximum number of points in an update's curve.
const MAX_POINTS: usize = 20;
/// The maximum number of suspected nodes that are kept.
const MAX_SUBJECTS: usize = 15;
/// No further suspected node is added once this many beliefs are kept.
const MAX_BELIEFS: usize = 5_000;

/// An observation by a node, with its time in nanoseconds since the start.
pub type Observed = (u64, Node, Observation);

/// Summarises observations, which must be sorted by time. Returns `None` if there are none.
pub fn condense(observations: &[Observed]) -> Option<GossipRecord> {
    let mut holds: BTreeMap<&str, Vec<(u64, Node, Tag)>> = BTreeMap::new();
    let mut updates = Vec::new();
    for (at, node, observation) in observations {
        if let Observation::Holds(key, tag) = observation {
            let of_key = holds.entry(key).or_default();
            of_key.push((*at, *node, *tag));
            if tag.node.0 == node.0 {
                updates.push((&**key, *at, *tag));
            }
        }
    }
    let sample = updates.iter().step_by(updates.len().div_ceil(MAX_UPDATES).max(1));
    let spreads = sample.map(|&(key, began, tag)| {
        let mut nodes = BTreeSet::new();
        let first = holds[key]
            .iter()
            .filter(|(_, node, held)| *held >= tag && nodes.insert(*node));
        let mut reached: Vec<(u64, u16)> = first.map(|(at, ..)| began.max(*at)).zip(1..).collect();
        let (all, step) = (reached.len() as u16, reached.len().div_ceil(MAX_POINTS) as u16);
        reached.retain(|(_, count)| *count == 1 || *count == all || count % step == 0);
        SpreadRecord {
            key: key.to_owned(),
            origin: Node(tag.node.0),
            reached,
        }
    });
    let mut subjects = beliefs_by_subject(observations);
    subjects.sort_by_cached_key(|beliefs| !beliefs.iter().any(|belief| belief.failed));
    let (doubted, mut beliefs) = (subjects.len() as u64, Vec::new());
    for of_subject in subjects.into_iter().take(MAX_SUBJECTS) {
        if beliefs.len() < MAX_BELIEFS {
            beliefs.extend(of_subject);
        }
    }
    (!observations.is_empty()).then(|| GossipRecord {
        schema: SCHEMA,
        updates: updates.len() as u64,
        spreads: spreads.collect(),
        doubted,
        beliefs,
    })
}

fn beliefs_by_subject(observations: &[Observed]) -> Vec<Vec<BeliefRecord>> {
    let mut open: BTreeMap<Node, BTreeMap<Node, BeliefRecord>> = BTreeMap::new();
    let mut subjects: BTreeMap<Node, Vec<BeliefRecord>> = BTreeMap::new();
    let mut close = |belief: BeliefRecord, until| {
        subjects
            .entry(belief.subject)
            .or_default()
            .push(BeliefRecord { until, ..belief })
    };
    for &(from, observer, ref observation) in observations {
        match observation {
            Observation::Holds(..) => {}
            Observation::Started => {
                for belief in open.remove(&observer).unwrap_or_default().into_values() {
                    close(belief, Some(from));
                }
            }
            Observation::Believes(subject, health) => {
                let (open, subject) = (open.entry(observer).or_default(), Node(subject.0));
                if let Some(belief) = open.remove(&subject) {
                    close(belief, Some(from));
                }
                if *health != Health::Alive {
                    let failed = *health == Health::Failed;
                    open.insert(
                        subject,
                        BeliefRecord {
                            observer,
                            subject,
                            failed,
                            from,
                            until: None,
                        },
                    );
                }
            }
        }
    }
    for belief in open.into_values().flat_map(BTreeMap::into_values) {
        close(belief, None);
    }
    subjects.into_values().collect()
}
