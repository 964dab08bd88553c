//! Messages between nodes: the data for the space-time diagram, and the table of counts.

use perjury_verdict::Fate;
use serde::Serialize;

use super::tables::Table;
use crate::evidence::Evidence;
use crate::messages::{StoredMessages, choose_around, focus_times};
use crate::words;

/// The most messages on the page; about 250 KB at 25 bytes each.
const MAX_MESSAGES: usize = 10_000;

/// The data for the page's script: a column for each part of the messages. Times are microseconds since the start.
#[derive(Debug, Serialize)]
pub(crate) struct Diagram {
    kinds: Vec<String>,
    /// The intervals in which every message is included; empty if nothing was omitted.
    exact: Vec<[u64; 2]>,
    /// When it was sent.
    t: Vec<u64>,
    /// The transit time; -1 if it never arrived.
    d: Vec<i64>,
    /// The node numbers of the sender and the receiver.
    a: Vec<u16>,
    b: Vec<u16>,
    k: Vec<u8>,
    /// The fate: 0 delivered, 1 dropped, 2 delayed, 3 a second copy.
    f: Vec<u8>,
}

impl Diagram {
    pub(crate) fn of(evidence: &Evidence) -> Option<Self> {
        let traffic = evidence.messages.as_ref()?;
        let mut diagram = Diagram {
            kinds: traffic
                .kinds
                .iter()
                .map(|kind| words::sanitize(kind, 40))
                .collect(),
            exact: Vec::new(),
            t: Vec::new(),
            d: Vec::new(),
            a: Vec::new(),
            b: Vec::new(),
            k: Vec::new(),
            f: Vec::new(),
        };
        let times = traffic.messages.iter().map(|message| message.at);
        let ranges = choose_around(times, &focus_times(evidence.verdict.as_ref()), MAX_MESSAGES);
        let all_here = traffic.messages.len() <= MAX_MESSAGES && traffic.windows.is_empty();
        for range in ranges {
            let chosen = &traffic.messages[range];
            if let ([first, .., last], false) = (chosen, all_here) {
                diagram.exact.push([first.at / 1_000, last.at / 1_000]);
            }
            for message in chosen {
                diagram.t.push(message.at / 1_000);
                let took = message.arrived.map(|at| at.saturating_sub(message.at) / 1_000);
                diagram.d.push(took.map_or(-1, |took| took as i64));
                diagram.a.push(message.from.0);
                diagram.b.push(message.to.0);
                diagram.k.push(message.kind);
                diagram.f.push(message.fate as u8);
            }
        }
        Some(diagram)
    }

    /// A note about the messages that are not shown individually; `None` if all are.
    pub(crate) fn left_out(&self, traffic: &StoredMessages) -> Option<String> {
        let spans: Vec<String> = self
            .exact
            .iter()
            .map(|[from, to]| {
                format!(
                    "{} – {}",
                    words::format_moment(from * 1_000),
                    words::format_moment(to * 1_000)
                )
            })
            .collect();
        (!spans.is_empty()).then(|| {
            format!(
                "Showing {} of {} messages: those sent in {}.",
                words::count(self.t.len() as u64),
                words::count(traffic.total()),
                words::join_with_and(&spans)
            )
        })
    }
}

/// The number of messages by kind and fate.
pub(crate) fn counts_rows(traffic: &StoredMessages) -> Table {
    let seen = traffic.kinds.iter().zip(&traffic.counts);
    let rows = seen
        .filter(|(_, counts)| counts.iter().any(|count| *count > 0))
        .map(|(kind, counts)| {
            let numbers = counts.iter().map(|count| words::count(*count));
            std::iter::once(words::sanitize(kind, 40))
                .chain(numbers)
                .collect()
        })
        .collect();
    Table {
        heads: std::iter::once("kind".to_owned())
            .chain(Fate::ALL.iter().map(|fate| fate.word().to_owned()))
            .collect(),
        rows,
    }
}
