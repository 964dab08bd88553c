//! Names that a person finds again: an operation by the index of its invocation in `history.jsonl`, and a client by one
//! number for the whole run.
//!
//! The process of a client gets a new number after an unknown outcome (`process + concurrency`), and checkers speak of
//! processes and of positions among the operations, since they know nothing else.

use perjury_checker::{Finding, Witness};

use crate::evidence::Evidence;
use crate::record::TestRecord;

/// The client that a process belongs to; the process itself if the number of clients is not known.
pub(crate) fn client(process: u64, test: &TestRecord) -> u64 {
    process.checked_rem(test.concurrency as u64).unwrap_or(process)
}

impl Evidence {
    /// The same evidence with the names that people find again in everything that the checkers found.
    pub fn named(mut self) -> Self {
        let findings = self.verdict.iter_mut().flat_map(|verdict| &mut verdict.findings);
        for finding in findings {
            name(finding, &self.test);
        }
        self
    }
}

fn name(finding: &mut Finding, test: &TestRecord) {
    finding.sentence = clients(&finding.sentence, test);
    for level in &mut finding.levels {
        level.reason = clients(&level.reason, test);
    }
    for witness in &mut finding.witnesses {
        name_witness(witness, test);
    }
}

fn name_witness(witness: &mut Witness, test: &TestRecord) {
    let indexes: Vec<(usize, usize)> = witness
        .operations
        .iter()
        .map(|operation| (operation.id, operation.invoked.index as usize))
        .collect();
    let index = |id: &mut usize| {
        if let Some((_, index)) = indexes.iter().find(|(known, _)| known == id) {
            *id = *index;
        }
    };
    witness.culprit.iter_mut().for_each(index);
    for operation in &mut witness.operations {
        index(&mut operation.id);
        operation.process = client(operation.process, test);
    }
    for line in &mut witness.story {
        *line = clients(line, test);
    }
    for order in &mut witness.orders {
        order.steps.iter_mut().for_each(|step| index(&mut step.operation));
        for stuck in &mut order.stuck {
            index(&mut stuck.operation);
            stuck.reason = clients(&stuck.reason, test);
        }
    }
}

/// Speaks of clients where a checker speaks of processes: `processes 12 and 3` become `clients 2 and 3`.
pub(crate) fn clients(text: &str, test: &TestRecord) -> String {
    let mut named = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find("rocess") {
        let (before, after) = rest.split_at(at);
        let after = &after["rocess".len()..];
        let (ending, numbers) = match after.strip_prefix("es ") {
            Some(numbers) => ("s ", Some(numbers)),
            None => (" ", after.strip_prefix(' ')),
        };
        let word = match before.chars().next_back() {
            Some('p') => "client",
            Some('P') => "Client",
            _ => "",
        };
        let first = numbers.and_then(number).filter(|_| !word.is_empty());
        let Some((process, mut behind)) = first else {
            named.push_str(&rest[..at + "rocess".len()]);
            rest = after;
            continue;
        };
        named.push_str(&before[..at - 1]);
        named.push_str(&format!("{word}{ending}{}", client(process, test)));
        if let Some((process, further)) = behind.strip_prefix(" and ").and_then(number)
            && ending == "s "
        {
            named.push_str(&format!(" and {}", client(process, test)));
            behind = further;
        }
        rest = behind;
    }
    named + rest
}

/// The number at the head of a text, and what follows it.
fn number(text: &str) -> Option<(u64, &str)> {
    let end = text
        .find(|letter: char| !letter.is_ascii_digit())
        .unwrap_or(text.len());
    Some((text[..end].parse().ok()?, &text[end..]))
}
