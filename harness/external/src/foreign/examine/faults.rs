//! The part of `perjury try` that pauses and kills nodes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use perjury_nemesis::Node;
use serde_json::{Value as Json, json};

use super::{Examination, ExaminationError, InterpretedAnswer, LAST, LIMIT, RETRY_PAUSE, describe_answer};
use crate::foreign::driver::message::{PRECONDITION, RawExchange};
use crate::foreign::protocol::Exchange;

/// How long a response is waited for while a node is paused.
const FROZEN_LIMIT: Duration = Duration::from_secs(1);

impl Examination<'_> {
    /// What is made of the silence of a frozen node, at the node itself and at the others, who may have asked it.
    pub(super) fn try_frozen_node(&mut self) -> Result<(), ExaminationError> {
        let mut wrong = 0;
        let ends = BTreeSet::from([self.serving, self.nodes[self.nodes.len() - 1]]);
        for silent in ends.into_iter().rev() {
            self.cluster.freeze_node(silent, true)?;
            let mut refused = Vec::new();
            for node in self.nodes.clone() {
                let key = format!("try-frozen-{silent}-{node}");
                let understood = self.write(node, &key, 3, FROZEN_LIMIT)?;
                let reached = self.handled_by == silent;
                if node == silent && reached {
                    self.show_exchange(&format!("a write to {node}, which is paused"), &understood)?;
                }
                match understood {
                    InterpretedAnswer::Done(_) if node == silent && reached => {
                        self.print_mistake(&format!(
                            "a write to {node} was reported as successful while the node was paused\n\
                             hint: a driver must report success only after its node has responded"
                        ))?;
                    }
                    InterpretedAnswer::Not(why) => refused.push((node, key, why)),
                    _ => {}
                }
            }
            self.cluster.freeze_node(silent, false)?;
            for (node, key, why) in refused {
                if self.read_when_serving(&key)? == Some(json!(3)) {
                    wrong += 1;
                    self.print_mistake(&format!(
                        "while {silent} was paused, a write to {node} was classified as definitely failed ({why}), but its \
                         value was read after {silent} resumed\n\
                         hint: `fail` matches too many errors; a timeout is indeterminate, even if a node reports it"
                    ))?;
                }
            }
        }
        if wrong == 0 {
            self.print_success("no write that was classified as failed during a pause was read later")?;
        }
        Ok(())
    }

    /// Shows how a cluster without a majority is understood.
    pub(super) fn try_without_majority(&mut self) -> Result<(), ExaminationError> {
        self.find_serving_node()?;
        let left = self.serving;
        let majority = self.nodes.len() / 2 + 1;
        let gone: Vec<Node> = self.serving_first().into_iter().rev().take(majority).collect();
        if gone.contains(&left) {
            return Ok(());
        }
        let comparable =
            self.has_operation("cas") && self.read(left, "try")? == InterpretedAnswer::Done(json!(LAST));
        for node in &gone {
            self.cluster.kill(*node);
        }
        let refused = self.write(gone[0], "try-killed", 4, LIMIT)?;
        if self.handled_by == gone[0] {
            self.show_exchange(&format!("a write to {}, which was killed", gone[0]), &refused)?;
        }
        let alone = self.write(left, "try-alone", 5, LIMIT)?;
        let raw = self.last.clone();
        let of = format!("{majority} of {} nodes killed", self.nodes.len());
        self.show_exchange(&format!("a write to {left}, with {of}"), &alone)?;
        if comparable {
            let arguments = [Json::Null, json!(LAST), json!(LAST + 1)];
            let compared = self.ask(left, "cas", "try", arguments, LIMIT)?;
            if compared == InterpretedAnswer::Not(PRECONDITION.to_owned()) {
                self.show_exchange(
                    "a compare-and-set on that node, with the correct old value",
                    &compared,
                )?;
                let line = self.last.last().and_then(find_error_field);
                let line = line.map_or_else(
                    || "ok = \"…\"".to_owned(),
                    |key| format!("ok = \"not json.{key}\""),
                );
                self.print_mistake(&format!(
                    "an error response was classified as a compare-and-set mismatch\nhint: add under [client]: {line}"
                ))?;
            }
        }
        for node in &gone {
            self.cluster.revive_node(*node)?;
        }
        let seen = self.read_when_serving("try-alone")?;
        match (alone, seen) {
            (InterpretedAnswer::Done(_), Some(value)) if value == json!(5) => self.print_note(&format!(
                "with {of}, a write was acknowledged and survived; test with --nemesis partition to see whether both sides \
                 of a partition accept writes"
            ))?,
            (InterpretedAnswer::Done(_), Some(_)) => {
                let line = match raw.last().and_then(find_error_field) {
                    Some(key) => format!("ok = \"not json.{key}\""),
                    None => "ok = \"…\", with an expression that holds only for a success".to_owned(),
                };
                let answer = raw.last().map(|raw| describe_answer(&raw.got)).unwrap_or_default();
                self.print_mistake(&format!(
                    "with {of}, a write was classified as successful, but its value was missing afterwards; the response \
                     was {answer}\n\
                     hint: if that is an error response, add under [client]: {line}"
                ))?;
            }
            (InterpretedAnswer::Not(why), Some(value)) if value == json!(5) => self.print_mistake(&format!(
                "with {of}, a write was classified as definitely failed ({why}), but its value was read later\n\
                 hint: `fail` matches too many errors"
            ))?,
            _ => self.print_success("no misclassified write was found with a majority of the nodes killed")?,
        }
        Ok(())
    }

    /// The value of a key once the cluster serves again.
    fn read_when_serving(&mut self, key: &str) -> Result<Option<Json>, ExaminationError> {
        let deadline = Instant::now() + self.timeout();
        while Instant::now() < deadline {
            self.refresh_leader()?;
            for node in self.serving_first() {
                if let InterpretedAnswer::Done(value) = self.read(node, key)? {
                    return Ok(Some(value));
                }
            }
            std::thread::sleep(RETRY_PAUSE);
        }
        self.print_note("the cluster did not recover after all nodes were restarted")?;
        Ok(None)
    }
}

/// Where an answer that is JSON may tell what is wrong: the first text in it.
fn find_error_field(raw: &RawExchange) -> Option<&String> {
    let Exchange::Answered(reply) = &raw.got else {
        return None;
    };
    let texts = |(_, value): &(&String, &Json)| value.as_str().is_some_and(|text| !text.is_empty());
    reply.json.as_object()?.iter().find(texts).map(|(key, _)| key)
}
