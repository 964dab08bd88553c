//! Describes the steps of a transaction for counterexamples.

use std::fmt::Display;

use super::types::{DecisionReason, Refusal, Trace};
use crate::invariants::Narration;

/// Describes a step. Returns `None` for bookkeeping steps.
pub(super) fn narrate(trace: &Trace) -> Option<Narration> {
    let (tx, predicate) = match trace {
        Trace::Recovered { in_doubt, unfinished } => {
            let open = [&in_doubt[..], unfinished].concat();
            let predicate = match open.len() {
                0 => "starts with no unfinished transaction on its disk".to_owned(),
                1..=4 => format!("starts with {} unfinished on its disk", list_nodes(&open)),
                many => format!("starts with {many} unfinished transactions on its disk"),
            };
            return Some(Narration {
                subject: None,
                predicate,
            });
        }
        Trace::Ordered { tx } => (tx, format!("takes an order, transaction {tx}")),
        // Only IDs issued by a producer contain a node.
        Trace::Began { tx, participants } if tx.node > 0 => (
            tx,
            format!(
                "begins to deliver the event of transaction {tx} to {}",
                list_nodes(participants)
            ),
        ),
        Trace::Began { tx, participants } => (
            tx,
            format!("begins transaction {tx} with {}", list_nodes(participants)),
        ),
        Trace::Prepared { tx, rows } => (tx, format!("votes yes on {tx} and locks {}", list_nodes(rows))),
        Trace::Refused { tx, why } => (tx, format!("refuses {tx}: {}", explain_refusal(*why))),
        Trace::Decided { tx, commit, because } => {
            let verb = if *commit { "commit" } else { "abort" };
            (
                tx,
                format!("decides to {verb} {tx}{}", explain_decision(*because)),
            )
        }
        Trace::PreCommitted { tx } => (tx, format!("pre-commits {tx}")),
        Trace::PreAborted { tx } => (tx, format!("pre-aborts {tx}")),
        Trace::Tried { tx, rows } => (tx, format!("accepts the try of {tx} on {}", list_nodes(rows))),
        Trace::Confirmed { tx } => (tx, format!("confirms {tx}")),
        Trace::Cancelled { tx } => (tx, format!("cancels {tx}")),
        Trace::Executed { tx, rows } => (tx, format!("applies its step of {tx} to {}", list_nodes(rows))),
        Trace::Compensated { tx } => (tx, format!("compensates its step of {tx}")),
        Trace::Committed { tx } => (tx, format!("commits {tx}")),
        Trace::Aborted { tx } => (tx, format!("aborts {tx}")),
        Trace::Barred { tx } => (
            tx,
            format!("has done nothing for {tx}, and will reject it from now on"),
        ),
        Trace::InDoubt { tx } => (tx, format!("has received no outcome for {tx}, and is in doubt")),
        Trace::Forgotten { tx } => (tx, format!("considers {tx} finished and forgets it")),
        Trace::VoteCounted { .. } | Trace::Resolved { .. } | Trace::Halted { .. } => return None,
    };
    let subject = Some(tx.to_string());
    Some(Narration { subject, predicate })
}

fn explain_refusal(why: Refusal) -> &'static str {
    match why {
        Refusal::Overdrawn => "an account would be overdrawn",
        Refusal::Invalid => "the operation is invalid for a row",
        Refusal::Locked => "another transaction has locked a row",
        Refusal::Over => "it has already finished",
    }
}

fn explain_decision(because: DecisionReason) -> String {
    match because {
        DecisionReason::AllAgreed => String::new(),
        DecisionReason::Refused(node, why) => format!(": at {node} {}", explain_refusal(why)),
        DecisionReason::Silence => " after a timeout".to_owned(),
        DecisionReason::Restart => ", which was undecided when it restarted".to_owned(),
        DecisionReason::Others => ", as the participants did without it".to_owned(),
    }
}

/// `n2, n3 and n4`.
pub(super) fn list_nodes<T: Display>(items: impl IntoIterator<Item = T>) -> String {
    let words: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    match words.split_last() {
        Some((last, before)) if !before.is_empty() => format!("{} and {last}", before.join(", ")),
        _ => words.concat(),
    }
}
