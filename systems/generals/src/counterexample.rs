//! Prints a counterexample.

use std::collections::BTreeMap;

use perjury_nemesis::Node;

use crate::agreement::{Agreement, AgreementOutcome, Condition, ReportedMessage};
use crate::campaign::Counterexample;
use crate::order::Order;

/// The maximum number of lines about messages. Omitted lines are counted.
const MAX_LINES: usize = 14;

impl Counterexample {
    /// One sentence that says what went wrong.
    pub fn sentence(&self) -> String {
        let Counterexample {
            agreement, outcome, ..
        } = self;
        let waiting = names(
            outcome
                .decisions
                .iter()
                .filter(|(_, order)| order.is_none())
                .map(|(node, _)| *node),
        );
        match self.condition {
            Condition::Agreement => format!("Loyal generals disagree: {}.", describe_verdicts(outcome)),
            Condition::Obedience => format!(
                "The loyal commander {} orders to {}, but loyal lieutenants disobey: {}.",
                agreement.commander,
                agreement.order,
                describe_verdicts(outcome)
            ),
            Condition::Termination => {
                format!("After the last round, {waiting} still waits for a message that never arrives.")
            }
            Condition::Economy => format!(
                "Loyal generals sent {} messages, which is not the number that the protocol specifies.",
                outcome.messages
            ),
        }
    }

    /// The steps that lead there, in order.
    pub fn story(&self) -> Vec<String> {
        let Agreement {
            commander,
            order,
            traitors,
            ..
        } = &self.agreement;
        let loyal = if traitors.contains(commander) {
            "a traitor"
        } else {
            "loyal"
        };
        let mut story = vec![format!(
            "The commander {commander} is {loyal}; the order is to {order}. {} {}.",
            names(traitors.iter().copied()),
            if traitors.len() == 1 {
                "is the traitor"
            } else {
                "are the traitors"
            }
        )];
        let lines = describe_messages(&self.outcome.told);
        let all = lines.len() <= MAX_LINES;
        let shown = lines
            .iter()
            .filter(|(_, matters)| all || *matters)
            .take(MAX_LINES);
        story.extend(shown.map(|(line, _)| line.clone()));
        let left_out = (lines.len() + 1).saturating_sub(story.len());
        if left_out > 0 {
            story.push(format!("Lines omitted: {left_out}."));
        }
        story.push(self.sentence());
        story
    }
}

/// `n2 retreats, n3 and n4 attack`.
fn describe_verdicts(outcome: &AgreementOutcome) -> String {
    let mut by_order: BTreeMap<Option<Order>, Vec<Node>> = BTreeMap::new();
    for (node, order) in &outcome.decisions {
        by_order.entry(*order).or_default().push(*node);
    }
    let parts = by_order.into_iter().map(|(order, nodes)| {
        let verb = match (order, nodes.len()) {
            (None, 1) => "waits".to_owned(),
            (None, _) => "wait".to_owned(),
            (Some(order), 1) => format!("{order}s"),
            (Some(order), _) => order.to_string(),
        };
        format!("{} {verb}", names(nodes))
    });
    parts.collect::<Vec<_>>().join(", ")
}

fn names(nodes: impl IntoIterator<Item = Node>) -> String {
    let names: Vec<String> = nodes.into_iter().map(|node| node.to_string()).collect();
    match names.split_last() {
        Some((last, before)) if !before.is_empty() => format!("{} and {last}", before.join(", ")),
        _ => names.concat(),
    }
}

/// One line per sender, order and path, with a flag for the essential lines: the commander's orders and false messages.
fn describe_messages(told: &[ReportedMessage]) -> Vec<(String, bool)> {
    type Speech<'a> = (usize, Node, &'a [Node], Option<Order>, bool);
    let mut lines: Vec<(Speech<'_>, Vec<Node>)> = Vec::new();
    for one in told {
        let speech = (one.round, one.from, &one.through[..], one.order, one.lie);
        match lines.iter_mut().find(|(other, _)| *other == speech) {
            Some((_, to)) => to.push(one.to),
            None => lines.push((speech, vec![one.to])),
        }
    }
    let tell = |((round, from, through, order, lie), to): (Speech<'_>, Vec<Node>)| {
        let to = names(to);
        let whose = match through {
            [] => String::new(),
            [commander] => format!(" that {commander}'s order was"),
            [commander, relays @ ..] => {
                format!(
                    " that {commander}'s order, as relayed by {}, was",
                    names(relays.iter().copied())
                )
            }
        };
        let line = match order {
            None if through.is_empty() => format!("{from} sends nothing to {to}"),
            None => format!("{from} does not relay {}'s order to {to}", through[0]),
            Some(order) => format!("{from} tells {to}{whose} to {order}"),
        };
        // A commander's conflicting orders are evident without a marker.
        let marked = lie && order.is_some() && !through.is_empty();
        let mark = if marked { ", which is a lie" } else { "" };
        (format!("Round {round}: {line}{mark}."), lie || through.is_empty())
    };
    lines.into_iter().map(tell).collect()
}
