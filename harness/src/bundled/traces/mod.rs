//! The protocol's own invariants, judged on what the nodes of a run wrote down of themselves.
//!
//! Clients see only some of what goes wrong inside: two leaders of one term are a broken promise of the protocol
//! even if no client happened to be told a lie. The nodes' traces show it.

pub mod gossip;
mod proof;

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::time::Duration;

use perjury_checker::{Finding, Verdict, Witness};
use perjury_nemesis::Node;
use perjury_simulator::{Line as Described, Topic};
use perjury_systems::breach::{Breach, Judge};
use perjury_systems::replica::{Cluster, NodeId, Replica};
use perjury_systems::{registry, with_system};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use self::proof::{RecordedStep, chosen};

/// The property's name in verdicts.
pub const PROPERTY: &str = perjury_results::INVARIANTS;

/// The most steps that are told of one transaction.
const TRANSACTION_STEPS: usize = 20;

/// Judges the traces of a cluster's nodes, in `folder`. None for a system that has no invariants over traces.
///
/// `began` is the wall clock, since the Unix epoch, when the run began. What a report draws is added to `observed`.
///
/// # Errors
/// If a trace cannot be read.
pub fn judge(
    system: &str,
    cluster: &Cluster,
    folder: &Path,
    began: Duration,
    observed: &mut Vec<gossip::Observed>,
) -> std::io::Result<Option<Finding>> {
    with_system!(system, R => judge_as::<R>(cluster, folder, began, story_of(system), observed))
        .unwrap_or(Ok(None))
}

fn judge_as<R: Replica>(
    cluster: &Cluster,
    folder: &Path,
    began: Duration,
    story: &[&str],
    observed: &mut Vec<gossip::Observed>,
) -> std::io::Result<Option<Finding>> {
    let Some(mut judge) = R::judge(cluster) else {
        return Ok(None);
    };
    let mut lines = Vec::new();
    for &node in &cluster.nodes {
        let file = folder.join(format!("{node}.trace.jsonl"));
        read::<R::Trace>(node, &file, &mut lines)?;
    }
    // A stable sort: what one node wrote stays in its order.
    lines.sort_by_key(|line| line.at);
    for line in &lines {
        if let Some(observation) = line.trace().and_then(R::observation) {
            let at = line.at.saturating_sub(began.as_nanos() as u64);
            observed.push((at, perjury_nemesis::Node(line.node.0), observation));
        }
    }
    Ok(Some(judged::<R>(&mut *judge, &lines, began, story)))
}

/// The names of the steps that belong in a story of this system.
fn story_of(system: &str) -> &'static [&'static str] {
    registry::system(system).map_or(&[], |system| system.story)
}

fn judged<R: Replica>(
    judge: &mut dyn Judge<R::Trace>,
    lines: &[Line<R::Trace>],
    began: Duration,
    story: &[&str],
) -> Finding {
    let broken = |sentence: String, steps: usize, story: Vec<String>| {
        let witness = Witness {
            key: None,
            operations: Vec::new(),
            culprit: None,
            story,
            orders: Vec::new(),
        };
        finding(Verdict::Invalid, sentence, steps, vec![witness])
    };
    for (position, line) in lines.iter().enumerate() {
        if let Entry::Trace(trace) = &line.entry
            && let Err(breach) = judge.observe(line.node, trace)
        {
            let seconds = Duration::from_nanos(line.at).saturating_sub(began).as_secs_f64();
            let sentence = format!("At {seconds:.3} s {breach}.");
            let told = told_of::<R>(&lines[..=position], began, story, &breach, &sentence);
            return broken(sentence, position + 1, told);
        }
    }
    if let Err(breach) = judge.finish() {
        let sentence = format!("{breach}.");
        let told = match breach.subject {
            Some(_) => told_of::<R>(lines, began, story, &breach, &sentence),
            None => vec![sentence.clone()],
        };
        return broken(sentence, lines.len(), told);
    }
    if lines.is_empty() {
        let sentence = "The nodes wrote down nothing of themselves, so nothing can be said.".to_owned();
        return finding(Verdict::Unknown, sentence, 0, Vec::new());
    }
    let sentence = unbroken(lines.len() as u64, "recorded steps", judge.measured().as_deref());
    finding(Verdict::Valid, sentence, lines.len(), Vec::new())
}

/// Says that nothing broke an invariant, and what was measured besides.
pub fn unbroken(count: u64, of: &str, measured: Option<&str>) -> String {
    let measured = measured.map(|told| format!(" {told}")).unwrap_or_default();
    format!("No invariant of the protocol was broken in {count} {of}.{measured}")
}

fn finding(verdict: Verdict, sentence: String, steps: usize, witnesses: Vec<Witness>) -> Finding {
    Finding {
        property: PROPERTY.to_owned(),
        verdict,
        sentence,
        method: format!("traces ({steps} steps)"),
        operations: 0,
        states: 0,
        witnesses,
        linearizations: Vec::new(),
        levels: Vec::new(),
    }
}

/// What the nodes did before the breach, as far as a story tells it, and what broke it.
fn told_of<R: Replica>(
    lines: &[Line<R::Trace>],
    began: Duration,
    story: &[&str],
    breach: &Breach,
    sentence: &str,
) -> Vec<String> {
    if let Some(subject) = &breach.subject {
        let describe = |(event, line): (u64, &Line<R::Trace>)| Described {
            event,
            at_ns: line.at.saturating_sub(began.as_nanos() as u64),
            node: Node(line.node.0),
            topic: Topic::Step,
            text: String::new(),
            narration: line.trace().and_then(R::narrate),
        };
        let lines: Vec<Described> = (0..).zip(lines).map(describe).collect();
        return tell_transaction(&lines, subject);
    }
    let steps = lines
        .iter()
        .enumerate()
        .rev()
        .map(|(position, line)| RecordedStep {
            event: position as u64,
            seconds: Duration::from_nanos(line.at).saturating_sub(began).as_secs_f64(),
            node: line.node.to_string(),
            text: match &line.entry {
                Entry::Trace(trace) => format!("{trace:?}"),
                Entry::Lie(lie) => lie.clone(),
            },
        });
    chosen(steps, story, sentence)
}

/// The steps of the transaction that a breach is about.
fn tell_transaction(lines: &[Described], subject: &str) -> Vec<String> {
    let sentences = perjury_simulator::story::of_transaction(lines, subject, TRANSACTION_STEPS);
    sentences
        .iter()
        .map(|sentence| sentence.to_string().trim_start().to_owned())
        .collect()
}

/// The story of a breach in a simulated run, from the description of its last events, and the sentence that says what was broken.
pub fn retold(system: &str, lines: &[Described], subject: Option<&str>, sentence: &str) -> Vec<String> {
    if let Some(subject) = subject {
        return tell_transaction(lines, subject);
    }
    let steps = lines
        .iter()
        .rev()
        .filter(|line| line.topic == Topic::Step)
        .map(|line| RecordedStep {
            event: line.event,
            seconds: line.at_ns as f64 / 1e9,
            node: line.node.to_string(),
            text: line.text.clone(),
        });
    chosen(steps, story_of(system), sentence)
}

struct Line<T> {
    at: u64,
    node: NodeId,
    entry: Entry<T>,
}

impl<T> Line<T> {
    fn trace(&self) -> Option<&T> {
        match &self.entry {
            Entry::Trace(trace) => Some(trace),
            Entry::Lie(_) => None,
        }
    }
}

enum Entry<T> {
    Trace(T),
    Lie(String),
}

/// Adds a node's traces. A line that was cut short when the node was killed is left out; the next incarnation
/// went on behind it.
fn read<T: DeserializeOwned>(node: NodeId, path: &Path, lines: &mut Vec<Line<T>>) -> std::io::Result<()> {
    #[derive(Deserialize)]
    struct Raw<T> {
        at: u64,
        trace: Option<T>,
        lie: Option<String>,
    }
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    for line in BufReader::new(file).split(b'\n') {
        if let Ok(Raw { at, trace, lie }) = serde_json::from_slice(&line?)
            && let Some(entry) = trace.map(Entry::Trace).or(lie.map(Entry::Lie))
        {
            lines.push(Line { at, node, entry });
        }
    }
    Ok(())
}
