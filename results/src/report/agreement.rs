//! The report of a Byzantine generals test: the messages of each round, with the traitors' false messages marked.

use std::collections::BTreeMap;
use std::f64::consts::TAU;

use askama::Template;
use perjury_nemesis::Node;
use perjury_nemesis::generals::{Order, ReportedMessage};

use super::page::{build_chips, policy_of};
use super::picture::px;
use super::tables::{self, VerdictRow};
use crate::agreement::AgreementRecord;
use crate::evidence::Evidence;
use crate::headline::{self, Badge, Headline};
use crate::words;

const STYLE: &str = concat!(
    include_str!("../../assets/report.css"),
    include_str!("../../assets/agreement.css")
);
const SCRIPT: &str = include_str!("../../assets/page.js");

/// Verdict rows that apply only to runs of a cluster.
const OF_MACHINES: [&str; 3] = ["coverage", "system", "harness"];
/// A round with more messages than this is a table only.
const MAX_DRAWN_MESSAGES: usize = 12;
/// The most rows in a round's table.
const MAX_ROWS: usize = 80;

const WIDTH: f64 = 340.0;
const HEIGHT: f64 = 300.0;
const RADIUS: f64 = 108.0;
/// A general's size, with room for an arrow's head.
const GENERAL_SIZE: f64 = 25.0;

#[derive(Template)]
#[template(path = "agreement.html")]
struct AgreementPage<'e> {
    policy: String,
    style: &'static str,
    script: &'static str,
    title: String,
    standing: &'static str,
    mark: &'static str,
    word: String,
    sentence: String,
    details: Vec<String>,
    run: &'e crate::record::TestRecord,
    started: String,
    chips: Vec<(&'static str, String)>,
    command: String,
    verdict_rows: Vec<VerdictRow>,
    failed: bool,
    story: Vec<String>,
    rounds: Vec<DrawnRound>,
    decisions: Vec<(String, String, bool)>,
    strategies: Vec<(String, String)>,
    tried: String,
    facts: Vec<(&'static str, String)>,
    methods: Vec<(String, String)>,
}

/// A round: drawn where that is readable, and as a table.
struct DrawnRound {
    number: usize,
    drawing: Option<Drawing>,
    heads: Vec<String>,
    rows: Vec<MessageRow>,
    more: usize,
}

/// One general's messages about one order, to each of the others.
struct MessageRow {
    speaker: String,
    cells: Vec<MessageCell>,
}

struct MessageCell {
    text: String,
    lie: bool,
}

struct Drawing {
    generals: Vec<DrawnGeneral>,
    arrows: Vec<Arrow>,
}

struct DrawnGeneral {
    x: f64,
    y: f64,
    /// The y position of the role label: on the outside, so that no arrow crosses it.
    role_y: f64,
    name: String,
    role: &'static str,
}

struct Arrow {
    path: String,
    x: f64,
    y: f64,
    label: &'static str,
    class: &'static str,
    title: String,
}

/// The report of a run about generals.
///
/// # Errors
/// If the template cannot be rendered, which is a bug.
pub(super) fn render(evidence: &Evidence, agreement: &AgreementRecord) -> Result<String, askama::Error> {
    let standing = Badge::of(evidence);
    let word = headline::word(evidence);
    let test = &evidence.test;
    let story = evidence
        .verdict
        .as_ref()
        .and_then(|verdict| verdict.violation()?.witnesses.first())
        .map_or_else(Vec::new, |witness| {
            witness
                .story
                .iter()
                .map(|line| words::sanitize(line, 600))
                .collect()
        });
    let Headline { line, details } = Headline::of(evidence);
    let page = AgreementPage {
        policy: policy_of(STYLE, SCRIPT, "'none'"),
        style: STYLE,
        script: SCRIPT,
        title: format!(
            "{word}: {} ({})",
            words::sanitize(&test.name, 80),
            words::sanitize(&test.id, 20)
        ),
        standing: standing.class(),
        mark: standing.mark(),
        word: word.to_owned(),
        sentence: line,
        details,
        run: test,
        started: test.started_at.strftime("%Y-%m-%d %H:%M UTC").to_string(),
        chips: build_chips(evidence)
            .into_iter()
            .filter(|(name, _)| !matches!(*name, "operations" | "duration" | "environment"))
            .collect(),
        command: words::sanitize(&test.command, 8_000),
        verdict_rows: tables::verdict_rows(evidence)
            .into_iter()
            .filter(|verdict_row| !OF_MACHINES.contains(&verdict_row.name.as_str()))
            .collect(),
        failed: agreement.tried.failed > 0,
        story,
        rounds: build_rounds(agreement, test.nodes),
        decisions: build_decisions(agreement),
        strategies: agreement
            .tried
            .strategies
            .iter()
            .map(|(name, times)| (words::sanitize(name, 60), words::count(*times)))
            .collect(),
        tried: format!("{}.", agreement.tried.describe()),
        facts: tables::setup_rows(evidence),
        methods: tables::method_rows(evidence),
    };
    page.render()
}

fn build_decisions(agreement: &AgreementRecord) -> Vec<(String, String, bool)> {
    let loyal = !agreement.traitors.contains(&agreement.commander);
    let first = agreement.decisions.values().next().copied().flatten();
    let expected = if loyal { Some(agreement.order) } else { first };
    let decision = |(node, order): (&Node, &Option<Order>)| {
        let word = order.map_or_else(|| "never decides".to_owned(), |order| order.to_string());
        (node.to_string(), word, *order != expected)
    };
    agreement.decisions.iter().map(decision).collect()
}

fn build_rounds(agreement: &AgreementRecord, generals: u16) -> Vec<DrawnRound> {
    let mut by_round: BTreeMap<usize, Vec<&ReportedMessage>> = BTreeMap::new();
    for told in &agreement.told {
        by_round.entry(told.round).or_default().push(told);
    }
    let nodes: Vec<Node> = (1..=generals).map(Node).collect();
    let round = |(number, told): (usize, Vec<&ReportedMessage>)| {
        let mut said: BTreeMap<(Node, &[Node]), Vec<&ReportedMessage>> = BTreeMap::new();
        for one in &told {
            said.entry((one.from, &one.through[..])).or_default().push(one);
        }
        let rows: Vec<MessageRow> = said
            .into_iter()
            .map(|((from, through), told)| MessageRow {
                speaker: describe_speaker(from, through),
                cells: nodes.iter().map(|to| render_cell(*to, &told)).collect(),
            })
            .collect();
        DrawnRound {
            number,
            drawing: draw(agreement, &nodes, &told),
            heads: nodes.iter().map(|node| format!("to {node}")).collect(),
            more: rows.len().saturating_sub(MAX_ROWS),
            rows: rows.into_iter().take(MAX_ROWS).collect(),
        }
    };
    by_round.into_iter().map(round).collect()
}

fn describe_speaker(from: Node, through: &[Node]) -> String {
    let names: Vec<String> = through.iter().rev().map(Node::to_string).collect();
    match names.is_empty() {
        true => format!("{from} orders"),
        false => format!("{from} says that {} said", names.join(" said that ")),
    }
}

/// The messages to one general; several orders if a traitor sent both.
fn render_cell(to: Node, told: &[&ReportedMessage]) -> MessageCell {
    let heard: Vec<&&ReportedMessage> = told.iter().filter(|one| one.to == to).collect();
    let words: Vec<String> = heard
        .iter()
        .map(|one| {
            one.order
                .map_or_else(|| "nothing".to_owned(), |order| order.to_string())
        })
        .collect();
    MessageCell {
        text: words.join(", then "),
        lie: heard.iter().any(|one| one.lie),
    }
}

fn draw(agreement: &AgreementRecord, nodes: &[Node], told: &[&ReportedMessage]) -> Option<Drawing> {
    let mut pairs: Vec<(Node, Node)> = told.iter().map(|one| (one.from, one.to)).collect();
    pairs.sort_unstable();
    pairs.dedup();
    if pairs.len() != told.len() || told.len() > MAX_DRAWN_MESSAGES {
        return None;
    }
    let place = |node: Node| {
        let turn = TAU * f64::from(node.0 - 1) / nodes.len() as f64 - TAU / 4.0;
        (
            WIDTH / 2.0 + RADIUS * turn.cos(),
            HEIGHT / 2.0 + RADIUS * turn.sin(),
        )
    };
    let generals = nodes.iter().map(|node| {
        let (x, y) = place(*node);
        DrawnGeneral {
            x: px(x),
            y: px(y),
            role_y: px(if y < HEIGHT / 2.0 { y - 23.0 } else { y + 30.0 }),
            name: node.to_string(),
            role: match (agreement.traitors.contains(node), *node == agreement.commander) {
                (true, true) => "commander, traitor",
                (true, false) => "traitor",
                (false, true) => "commander",
                (false, false) => "",
            },
        }
    });
    let arrow = |one: &&ReportedMessage| {
        let ((x1, y1), (x2, y2)) = (place(one.from), place(one.to));
        let length = (x2 - x1).hypot(y2 - y1);
        let (dx, dy) = ((x2 - x1) / length, (y2 - y1) / length);
        // Offset the arrows, so that the two directions between a pair do not overlap.
        let (aside_x, aside_y) = (-dy * 7.0, dx * 7.0);
        let at = |along: f64| (px(x1 + dx * along + aside_x), px(y1 + dy * along + aside_y));
        let ((from_x, from_y), (to_x, to_y)) = (at(GENERAL_SIZE), at(length - GENERAL_SIZE));
        let (x, y) = at(length * 0.36);
        Arrow {
            path: format!("M{from_x} {from_y}L{to_x} {to_y}"),
            x,
            y: px(y + 4.0),
            label: match one.order {
                None => "nothing",
                Some(Order::Attack) => "attack",
                Some(Order::Retreat) => "retreat",
            },
            class: match (one.lie, one.order) {
                (true, None) => "lie silent",
                (true, Some(_)) => "lie",
                (false, _) => "truth",
            },
            title: format!(
                "{}: {}",
                describe_speaker(one.from, &one.through),
                render_cell(one.to, &[one]).text
            ),
        }
    };
    Some(Drawing {
        generals: generals.collect(),
        arrows: told.iter().map(arrow).collect(),
    })
}
