//! Formats a path as a counterexample.

use std::fmt::Write;

use super::event::NodeEvent;
use super::search::{StateSearch, Transition};
use super::system::Explored;
use super::tables::node_id;
use crate::datum::in_words;

/// Describes each step of a path.
pub(super) fn describe_path<R: Explored>(search: &StateSearch<R>, path: &[Transition]) -> Vec<String> {
    path.iter()
        .map(|step| describe_transition(search, step))
        .collect()
}

/// Describes a transition: its event, and the node's traces, responses and messages.
fn describe_transition<R: Explored>(search: &StateSearch<R>, step: &Transition) -> String {
    let tables = &search.tables;
    let me = node_id(step.node);
    let mut text = match step.what {
        NodeEvent::Message(message) => {
            let sent = &tables.messages[message as usize];
            let from = node_id(usize::from(sent.from));
            let again = if step.redeliver {
                ", and a duplicate stays in flight"
            } else {
                ""
            };
            format!("{me} receives from {from}: {}{again}", in_words(&sent.message))
        }
        NodeEvent::Timer(_) => format!("{me}: {}", tables.timer_name(step.what)),
        NodeEvent::Request(operation, attempt) => {
            let call = tables.clients.call(operation as usize);
            let again = if attempt > 0 { " again" } else { "" };
            format!(
                "client {} asks {me}{again} to {} {}",
                operation + 1,
                call.f,
                call.value
            )
        }
        NodeEvent::Sync => format!("{me} fsyncs"),
        NodeEvent::Crash(kept) => {
            let lost = match kept {
                0 => "nothing",
                1 => "one write",
                _ => "more than one write",
            };
            format!("{me} crashes and restarts; of its unsynced writes, {lost} survives")
        }
    };
    let stepped = tables.recompute_step(step.outcome);
    let mut sends: Vec<String> = Vec::new();
    for (to, message) in &stepped.sent {
        sends.push(format!("sends to {to}: {}", in_words(message)));
    }
    let traces = stepped
        .snapshots
        .iter()
        .flat_map(|snapshot| &snapshot.traces)
        .map(in_words);
    let answers = stepped.answers.iter().map(|(id, response)| {
        let operation = tables.clients.operation_of(*id) + 1;
        match &response.result {
            Ok(reply) => format!("responds to client {operation}: {}", in_words(&reply.value)),
            Err(failure) => format!("responds to client {operation}: {}", in_words(failure)),
        }
    });
    for line in traces.chain(answers).chain(sends) {
        let _ = write!(text, "\n    {line}");
    }
    text
}
