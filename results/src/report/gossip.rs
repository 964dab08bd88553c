//! The charts for gossip systems: update propagation and failure suspicions.

use std::collections::BTreeSet;

use perjury_nemesis::Node;

use super::charts::{TOP, Tick, x_of};
use super::picture::px;
use crate::evidence::Evidence;
use crate::gossip::{GossipRecord, SpreadRecord};
use crate::words;

const SPREAD_BOTTOM: f64 = 186.0;
/// The height of an observer's lane in pixels, if there is room for its name.
const LANE_PX: f64 = 12.0;
/// The maximum height of all lanes about one node, in pixels.
const MAX_ROW_PX: f64 = 9.0 * LANE_PX;
const GAP: f64 = 8.0;

/// Both charts, over the axis that all charts share.
#[derive(Debug, Default)]
pub(crate) struct Gossip {
    pub spread_sentence: String,
    pub spreads: Vec<SvgPath>,
    pub ticks: Vec<Tick>,
    pub spread_bottom: f64,
    pub belief_sentence: String,
    pub beliefs: Vec<SvgPath>,
    /// The top of each row.
    pub subjects: Vec<Tick>,
    pub observers: Vec<Tick>,
    pub belief_bottom: f64,
}

/// A path with a tooltip.
#[derive(Debug)]
pub(crate) struct SvgPath {
    pub class: &'static str,
    pub path: String,
    pub title: String,
}

/// How many nodes an update reached, and how long that took.
fn describe_reach(spread: &SpreadRecord) -> (u16, u64) {
    let ends = spread.reached.first().zip(spread.reached.last());
    ends.map_or((0, 0), |(first, last)| (last.1, last.0.saturating_sub(first.0)))
}

impl Gossip {
    pub(crate) fn of(evidence: &Evidence, end: u64) -> Option<Self> {
        let (record, nodes) = (evidence.gossip.as_ref()?, evidence.test.nodes.max(1));
        let mut charts = Gossip {
            spread_bottom: SPREAD_BOTTOM,
            belief_bottom: TOP,
            ..Gossip::default()
        };
        charts.draw_spreads(record, nodes, end);
        charts.draw_beliefs(record, nodes, end);
        Some(charts)
    }

    fn draw_spreads(&mut self, record: &GossipRecord, nodes: u16, end: u64) {
        let y_of =
            |count: u16| px(SPREAD_BOTTOM - (SPREAD_BOTTOM - TOP) * f64::from(count) / f64::from(nodes));
        let x_at = |at: u64| px(x_of(at.min(end), end));
        let mut complete = Vec::new();
        for spread in &record.spreads {
            let (count, took) = describe_reach(spread);
            let began = spread.reached.first().map_or(0, |(at, _)| *at);
            let mut path = format!("M{} {SPREAD_BOTTOM}", x_at(began));
            path.extend(
                spread
                    .reached
                    .iter()
                    .map(|(at, count)| format!("H{}V{}", x_at(*at), y_of(*count))),
            );
            if count < nodes {
                path += &format!("H{}", x_at(end));
            } else {
                complete.push(took);
            }
            let (key, took) = (words::sanitize(&spread.key, 60), words::duration(took));
            self.spreads.push(SvgPath {
                class: if count < nodes { "spread partial" } else { "spread" },
                path,
                title: format!(
                    "{key}, written at {}: reached {count} of {nodes} nodes in {took}",
                    spread.origin
                ),
            });
        }
        let ticks = (0..=nodes).step_by(usize::from(nodes.div_ceil(5)));
        self.ticks = ticks
            .map(|count| Tick {
                at: y_of(count),
                label: count.to_string(),
            })
            .collect();
        complete.sort_unstable();
        let times = complete.last().map(|slowest| {
            let median = words::duration(complete[complete.len() / 2]);
            format!(
                ", half of them within {median} and the slowest after {}",
                words::duration(*slowest)
            )
        });
        self.spread_sentence = format!(
            "Showing {} of {}. {} reached all nodes{}.",
            words::count(record.spreads.len() as u64),
            words::plural(record.updates, "update"),
            words::count(complete.len() as u64),
            times.unwrap_or_default()
        );
    }

    fn draw_beliefs(&mut self, record: &GossipRecord, nodes: u16, end: u64) {
        let lane = LANE_PX.min(MAX_ROW_PX / f64::from(nodes));
        let subjects: BTreeSet<Node> = record.beliefs.iter().map(|belief| belief.subject).collect();
        for subject in &subjects {
            let top = self.belief_bottom;
            let y_of = |observer: u16| top + GAP / 2.0 + lane * (f64::from(observer) - 1.0);
            self.subjects.push(Tick {
                at: px(top),
                label: subject.to_string(),
            });
            let named = (1..=nodes).filter(|node| *node != subject.0 && lane >= LANE_PX);
            self.observers.extend(named.map(|node| Tick {
                at: px(y_of(node)),
                label: format!("by n{node}"),
            }));
            for belief in record.beliefs.iter().filter(|belief| belief.subject == *subject) {
                let (from, until) = (belief.from.min(end), belief.until.unwrap_or(end).min(end));
                let (x, width) = (
                    px(x_of(from, end)),
                    px((x_of(until, end) - x_of(from, end)).max(1.0)),
                );
                let (class, verb) = if belief.failed {
                    ("believed-dead", "considered dead")
                } else {
                    ("believed-silent", "suspected")
                };
                self.beliefs.push(SvgPath {
                    class,
                    path: format!(
                        "M{x} {:.2}h{width}v{:.2}H{x}z",
                        y_of(belief.observer.0),
                        (0.85 * lane).max(0.5)
                    ),
                    title: format!(
                        "{subject} was {verb} by {} from {} to {}",
                        belief.observer,
                        words::format_moment(from),
                        words::format_moment(until)
                    ),
                });
            }
            self.belief_bottom = px(top + GAP + lane * f64::from(nodes));
        }
        self.belief_sentence = match record.doubted {
            0 => "No node was suspected or considered dead.".to_owned(),
            doubted => format!(
                "Showing {} of {} that others suspected or considered dead.",
                subjects.len(),
                words::plural(doubted, "node")
            ),
        };
    }
}
