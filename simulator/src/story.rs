//! A run in words: what was violated, and what the protocol did and what broke on the way there.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use perjury_runner::{Notice, Phase};
use perjury_systems::replica::ConfigError;

use crate::run::{Outcome, RunOptions, Violation, run};
use crate::setup::Setup;
use crate::world::{Line, Topic};

/// So many violations are told where there is no room for all.
const VIOLATIONS: usize = 5;

/// How much more a sentence is worth for being the last one than for being the first.
const LATE: f64 = 0.2;

/// One sentence of a story.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sentence {
    /// When, in nanoseconds since the start.
    pub at_ns: u64,
    /// What.
    pub text: String,
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>9.3} s  {}", self.at_ns as f64 / 1e9, self.text)
    }
}

/// Tells a run in so many sentences at most: what was violated, and then what led there, in order. What is left out is counted.
///
/// # Errors
/// If the setup cannot be run.
pub fn story(setup: &Setup, invariants: bool, most: usize) -> Result<Vec<Sentence>, ConfigError> {
    let wanted = RunOptions {
        invariants,
        notices: true,
        transcript: Some((0, u64::MAX)),
        ..RunOptions::default()
    };
    let mut outcome = run(setup, &wanted)?;
    let lines = std::mem::take(&mut outcome.transcript);
    // In a run that is written out, little happens and all of it matters.
    let written = setup.script.is_some();
    let belongs = |line: &&Line| match line.topic {
        Topic::Step | Topic::Fault => true,
        Topic::Received(_) | Topic::Lost(_) | Topic::Work => written,
        Topic::Sent(_) | Topic::Synced => false,
    };
    let mut sentences: Vec<Sentence> = lines
        .iter()
        .filter(belongs)
        .map(|line| Sentence {
            at_ns: line.at_ns,
            text: line.describe(),
        })
        .collect();
    sentences.extend(faults_and_phases(&outcome));
    // A stable sort: what a fault brings about is told after it.
    sentences.sort_by_key(|sentence| sentence.at_ns);
    let violated = outcome.violations.iter().map(|violation: &Violation| Sentence {
        at_ns: outcome.virtual_ns,
        text: violation.to_string(),
    });
    let mut told: Vec<Sentence> = violated.collect();
    let more = told.len().saturating_sub(VIOLATIONS);
    if more > 0 && told.len() > most / 4 {
        told.truncate(VIOLATIONS);
        told.push(Sentence {
            at_ns: outcome.virtual_ns,
            text: format!("{more} more violations"),
        });
    }
    // One sentence says what is left out.
    let room = most.saturating_sub(told.len() + 1);
    let (chosen, left_out) = match outcome.violations.iter().find_map(Violation::subject) {
        Some(subject) if sentences.len() > room || (!written && most < usize::MAX) => {
            let chosen = of_transaction(&lines, subject, room);
            let others = sentences.len() - chosen.len();
            (chosen, Some(format!("left out: {others} other steps")))
        }
        _ => that_led_there(sentences, &told, room),
    };
    told.extend(chosen);
    told.extend(left_out.map(|text| Sentence {
        at_ns: outcome.virtual_ns,
        text,
    }));
    Ok(told)
}

/// The story of one transaction: its steps at all nodes, and the restarts of these nodes that may have cost them a step. Of more
/// than `most` sentences the middle is left out.
pub fn of_transaction(lines: &[Line], subject: &str, most: usize) -> Vec<Sentence> {
    // The nodes that took a step of it since they last started.
    let mut exposed = BTreeSet::new();
    let mut sentences = Vec::new();
    for line in lines {
        let Some(narration) = &line.narration else {
            continue;
        };
        let belongs = match &narration.subject {
            Some(own) if own == subject => {
                exposed.insert(line.node);
                true
            }
            Some(_) => false,
            None => exposed.remove(&line.node),
        };
        if belongs {
            sentences.push(Sentence {
                at_ns: line.at_ns,
                text: line.describe(),
            });
        }
    }
    let surplus = sentences.len().saturating_sub(most);
    if surplus > 0 {
        sentences.drain(most / 2..most / 2 + surplus);
    }
    sentences
}

/// The sentences that name what the violation names, a rare name saying more than one that many have; and of those that say
/// as much, the later ones. With them, how many of which kind are left out.
fn that_led_there(
    sentences: Vec<Sentence>,
    violated: &[Sentence],
    most: usize,
) -> (Vec<Sentence>, Option<String>) {
    if sentences.len() <= most {
        return (sentences, None);
    }
    let end = sentences.last().map_or(0, |last| last.at_ns);
    let last = sentences
        .iter()
        .rev()
        .take_while(|sentence| sentence.at_ns == end);
    let said: BTreeSet<String> = violated
        .iter()
        .chain(last)
        .flat_map(|sentence| names(&sentence.text))
        .collect();
    let mut sharing: BTreeMap<String, usize> = BTreeMap::new();
    let named: Vec<BTreeSet<String>> = sentences
        .iter()
        .map(|sentence| names(&sentence.text).filter(|name| said.contains(name)).collect())
        .collect();
    for name in named.iter().flatten() {
        *sharing.entry(name.clone()).or_default() += 1;
    }
    let mut worth: Vec<(f64, usize)> = named
        .iter()
        .enumerate()
        .map(|(place, names)| {
            let shared: f64 = names.iter().map(|name| 1.0 / sharing[name] as f64).sum();
            (shared + LATE * place as f64 / named.len() as f64, place)
        })
        .collect();
    worth.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    let chosen: BTreeSet<usize> = worth.iter().take(most).map(|(_, place)| *place).collect();
    let mut kinds: BTreeMap<String, usize> = BTreeMap::new();
    let mut kept = Vec::new();
    for (place, sentence) in sentences.into_iter().enumerate() {
        if chosen.contains(&place) {
            kept.push(sentence);
        } else {
            *kinds.entry(kind(&sentence.text)).or_default() += 1;
        }
    }
    let mut kinds: Vec<(String, usize)> = kinds.into_iter().collect();
    kinds.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let others: usize = kinds.iter().skip(KINDS).map(|(_, count)| count).sum();
    kinds.truncate(KINDS);
    kinds.extend((others > 0).then(|| ("others".to_owned(), others)));
    let counted: Vec<String> = kinds
        .into_iter()
        .map(|(kind, count)| format!("{count} {kind}"))
        .collect();
    (kept, Some(format!("left out: {}", counted.join(", "))))
}

/// So many kinds of sentences that are left out are counted apart.
const KINDS: usize = 5;

/// What a sentence names: `n2`, `k0`, `term 4`.
fn names(text: &str) -> impl Iterator<Item = String> {
    let words = text
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty());
    let words: Vec<&str> = words.collect();
    let pairs = std::iter::once("").chain(words.clone()).zip(words);
    let named = pairs.filter(|(_, word)| word.contains(|c: char| c.is_ascii_digit()));
    let named = named.map(|(before, word)| {
        if word.starts_with(|c: char| c.is_ascii_digit()) {
            format!("{before} {word}")
        } else {
            word.to_owned()
        }
    });
    named.collect::<Vec<_>>().into_iter()
}

/// What kind of sentence it is: `requested` of `n2: requested (id 4)`.
fn kind(text: &str) -> String {
    let is_node = |word: &str| {
        word.trim_end_matches(':')
            .parse::<perjury_nemesis::Node>()
            .is_ok()
    };
    let what = text
        .split_once(' ')
        .filter(|(first, _)| is_node(first))
        .map_or(text, |(_, rest)| rest);
    what.split([' ', '(']).next().unwrap_or(what).to_owned()
}

/// What the runner told of faults and phases.
fn faults_and_phases(outcome: &Outcome) -> Vec<Sentence> {
    let mut sentences = Vec::new();
    for notice in &outcome.notices {
        match notice {
            Notice::Phase { phase, at } if *phase > Phase::Start => sentences.push(Sentence {
                at_ns: *at,
                text: format!("── {} ──", format!("{phase:?}").to_lowercase()),
            }),
            _ => {}
        }
    }
    for fault in &outcome.finished.faults {
        let ends = [(fault.injected_at, ""), (fault.healed_at, "healed: ")];
        for (at, word) in ends {
            sentences.extend(at.map(|at_ns| Sentence {
                at_ns,
                text: format!("{word}{}", fault.description),
            }));
        }
    }
    sentences
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(at_ns: u64, text: &str) -> Sentence {
        let text = text.to_owned();
        Sentence { at_ns, text }
    }

    #[test]
    fn a_long_run_is_told_by_what_led_to_its_end_and_the_rest_is_counted() {
        let mut sentences = vec![told(0, "n3: voted (term 4, candidate n1)")];
        sentences.extend((1..300).map(|at| told(at, "n2: requested (id 9)")));
        sentences.extend((300..330).map(|at| told(at, "n4: voted (term 5, candidate n2)")));
        sentences.push(told(400, "n3: voted (term 4, candidate n5)"));
        let broken = [told(400, "R-I7: in term 4 it voted for n1 and for n5")];
        let (chosen, left_out) = that_led_there(sentences, &broken, 10);
        assert_eq!((chosen.len(), chosen[0].at_ns, chosen[9].at_ns), (10, 0, 400));
        assert_eq!(left_out.as_deref(), Some("left out: 299 requested, 22 voted"));
    }
}
