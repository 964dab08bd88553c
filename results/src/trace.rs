//! Export of a run for Perfetto or Chrome's trace viewer. Clients, nodes and faults become tracks, and messages become
//! arrows.
//!
//! The format is the "Trace Event Format" of Chrome, as JSON; times are microseconds.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};

use perjury_core::Outcome;
use perjury_nemesis::Node;
use perjury_verdict::{ClusterView, Fate};
use serde_json::{Value, json};

use crate::evidence::{Evidence, hit_nodes};
use crate::messages::focus_times;
use crate::words;

const CLIENTS: u64 = 1;
const NODES: u64 = 2;
const FAULTS: u64 = 3;
const RUN: u64 = 4;
/// The most messages that become arrows; the others are only in `messages.jsonl`.
const MAX_ARROWS: usize = 50_000;
/// The duration of the slice at each end of an arrow, in nanoseconds.
const ARROW_TIP_NS: u64 = 1_000;

/// Writes events one by one.
struct TraceEventWriter<W: Write> {
    out: BufWriter<W>,
    first: bool,
}

impl<W: Write> TraceEventWriter<W> {
    fn push(&mut self, event: &Value) -> io::Result<()> {
        self.out.write_all(if self.first { b"[\n" } else { b",\n" })?;
        self.first = false;
        serde_json::to_writer(&mut self.out, event).map_err(io::Error::from)
    }

    fn name(&mut self, process: u64, thread: Option<u64>, name: &str) -> io::Result<()> {
        let what = if thread.is_some() {
            "thread_name"
        } else {
            "process_name"
        };
        self.push(&json!({
            "ph": "M", "name": what, "pid": process, "tid": thread.unwrap_or(0), "args": { "name": name },
        }))
    }

    fn write_slice(
        &mut self,
        track: (u64, u64),
        name: &str,
        category: &str,
        (from, to): (u64, u64),
        args: Value,
    ) -> io::Result<()> {
        self.push(&json!({
            "ph": "X", "name": name, "cat": category, "pid": track.0, "tid": track.1,
            "ts": micros(from), "dur": micros(to.saturating_sub(from)), "args": args,
        }))
    }
}

fn micros(nanoseconds: u64) -> f64 {
    nanoseconds as f64 / 1e3
}

/// Whether the content starts like a trace that Perjury wrote.
pub(crate) fn is_trace(text: &str) -> bool {
    let mut start = TraceEventWriter {
        out: BufWriter::new(Vec::new()),
        first: true,
    };
    start.name(RUN, None, "run").is_ok() && text.as_bytes().starts_with(start.out.buffer())
}

/// Writes a run as a trace.
///
/// # Errors
/// If it cannot be written.
pub fn write(evidence: &Evidence, out: impl Write) -> io::Result<()> {
    let mut events = TraceEventWriter {
        out: BufWriter::new(out),
        first: true,
    };
    let end = evidence.end();
    for (process, name) in [
        (RUN, "run"),
        (FAULTS, "faults"),
        (NODES, "nodes"),
        (CLIENTS, "clients"),
    ] {
        events.name(process, None, name)?;
    }
    write_phases(evidence, end, &mut events)?;
    operations(evidence, end, &mut events)?;
    nodes(evidence, end, &mut events)?;
    write_faults(evidence, end, &mut events)?;
    write_messages(evidence, &mut events)?;
    events.out.write_all(b"\n]\n")?;
    events.out.flush()
}

fn write_phases(evidence: &Evidence, end: u64, events: &mut TraceEventWriter<impl Write>) -> io::Result<()> {
    let phases: Vec<_> = evidence.phases().collect();
    for (place, (phase, at)) in phases.iter().enumerate() {
        let until = phases.get(place + 1).map_or(end, |(_, next)| *next);
        let name = format!("{phase:?}").to_lowercase();
        events.write_slice((RUN, 0), &name, "phase", (*at, until), json!({}))?;
    }
    for at in focus_times(evidence.verdict.as_ref()) {
        events.push(&json!({
            "ph": "i", "s": "g", "name": "violation", "cat": "violation", "pid": RUN, "tid": 0, "ts": micros(at),
        }))?;
    }
    Ok(())
}

fn operations(evidence: &Evidence, end: u64, events: &mut TraceEventWriter<impl Write>) -> io::Result<()> {
    let findings = evidence.verdict.iter().flat_map(|verdict| &verdict.findings);
    let lies: Vec<usize> = findings
        .flat_map(|finding| &finding.witnesses)
        .filter_map(|witness| witness.culprit)
        .collect();
    // A process has one operation at a time, so its slices never overlap.
    for operation in &evidence.history.operations {
        let completion = &operation.completion;
        let key = operation
            .key
            .as_deref()
            .map(|key| format!("{}: ", words::sanitize(key, 40)));
        let lied = if lies.contains(&(operation.invoked.index as usize)) {
            " ▼ violation"
        } else {
            ""
        };
        let name = format!(
            "{}{} {}{lied}",
            key.unwrap_or_default(),
            words::describe_call(operation, 60),
            words::describe_result(operation, 60, 0)
        );
        let outcome = match completion.outcome {
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        };
        let until = completion.at.map_or(end, |at| at.time);
        let args = json!({
            "operation": operation.invoked.index,
            "outcome": outcome,
            "node": completion.node.as_deref().or(operation.node.as_deref()),
            "error": completion.error.as_deref().map(|error| words::sanitize(error, 200)),
        });
        events.write_slice(
            (CLIENTS, operation.process),
            &name,
            outcome,
            (operation.invoked.time, until),
            args,
        )?;
    }
    Ok(())
}

fn nodes(evidence: &Evidence, end: u64, events: &mut TraceEventWriter<impl Write>) -> io::Result<()> {
    for node in (1..=evidence.test.nodes).map(Node) {
        let (up, leads) = (u64::from(node.0) * 2, u64::from(node.0) * 2 + 1);
        events.name(NODES, Some(up), &node.to_string())?;
        events.name(NODES, Some(leads), &format!("{node} leads"))?;
        let is_up = |view: &ClusterView| view.up.contains(&node).then_some(0);
        let led = |view: &ClusterView| {
            view.leader
                .filter(|(leader, _)| *leader == node)
                .map(|(_, term)| term)
        };
        for (from, to, _) in evidence.stretches_of(end, is_up) {
            events.write_slice((NODES, up), "up", "node", (from, to), json!({}))?;
        }
        for (from, to, term) in evidence.stretches_of(end, led) {
            events.write_slice(
                (NODES, leads),
                &format!("term {term}"),
                "leader",
                (from, to),
                json!({ "term": term }),
            )?;
        }
    }
    Ok(())
}

/// Faults may overlap, so each is a pair of begin and end events instead of a slice.
fn write_faults(evidence: &Evidence, end: u64, events: &mut TraceEventWriter<impl Write>) -> io::Result<()> {
    for fault in &evidence.faults {
        let Some(from) = fault.injected_at else { continue };
        let kind = words::sanitize(&fault.kind, 20);
        let name = words::sanitize(&fault.label(), 120);
        let hit: Vec<String> = hit_nodes(fault)
            .into_iter()
            .map(|node| node.to_string())
            .collect();
        let args = json!({ "nodes": hit, "evidence": words::sanitize(&fault.effect.evidence, 200) });
        for (phase, at) in [("b", from), ("e", fault.healed_at.unwrap_or(end))] {
            events.push(&json!({
                "ph": phase, "cat": kind, "name": name, "id": fault.id, "pid": FAULTS, "tid": 0,
                "ts": micros(at), "args": args,
            }))?;
        }
    }
    Ok(())
}

/// Each message is a short slice at its sender and, if it arrived, one at its receiver, with an arrow between them.
fn write_messages(evidence: &Evidence, events: &mut TraceEventWriter<impl Write>) -> io::Result<()> {
    let Some(traffic) = &evidence.messages else {
        return Ok(());
    };
    let track = |node: Node| 1_000 + u64::from(node.0);
    let mut named: BTreeMap<Node, ()> = BTreeMap::new();
    for (number, message) in traffic.messages.iter().take(MAX_ARROWS).enumerate() {
        for node in [message.from, message.to] {
            if named.insert(node, ()).is_none() {
                events.name(NODES, Some(track(node)), &format!("{node} messages"))?;
            }
        }
        let kind = traffic
            .kinds
            .get(usize::from(message.kind))
            .map_or("?", |kind| kind);
        let fate = if message.fate == Fate::Delivered {
            ""
        } else {
            message.fate.word()
        };
        let name = format!("{} → {} {fate}", words::sanitize(kind, 40), message.to);
        let from = (NODES, track(message.from));
        events.write_slice(
            from,
            name.trim_end(),
            "message",
            (message.at, message.at + ARROW_TIP_NS),
            json!({ "fate": message.fate.word() }),
        )?;
        let Some(arrived) = message.arrived else { continue };
        let to = (NODES, track(message.to));
        let name = format!("{} ← {}", words::sanitize(kind, 40), message.from);
        events.write_slice(to, &name, "message", (arrived, arrived + ARROW_TIP_NS), json!({}))?;
        for (phase, track, at) in [("s", from, message.at), ("f", to, arrived)] {
            events.push(&json!({
                "ph": phase, "bp": "e", "cat": "message", "name": "message", "id": number,
                "pid": track.0, "tid": track.1, "ts": micros(at),
            }))?;
        }
    }
    Ok(())
}
