//! Parts of the report that are templates of their own.
//!
//! `{% include %}` pastes a template into its parent's function at each use, and the compiler's time grows faster than a function's
//! length. So a part that is large, or used more than once, is rendered by a call.

use askama::Template;
use askama::filters::HtmlSafe;

use super::charts::{Charts, LEFT, RIGHT, TOP};
use super::crash::CrashSection;
use super::page::{DrawnOrder, WitnessSection};
use super::quorum::QuorumSection;
use super::tables::Table;
use crate::record::TestRecord;

#[derive(Template)]
#[template(path = "table.html")]
struct TablePart<'p> {
    table: &'p Table,
    caption: &'static str,
}

pub(super) fn table(table: &Table, caption: &'static str) -> impl HtmlSafe {
    TablePart { table, caption }
}

#[derive(Template)]
#[template(path = "frame.html")]
struct FramePart<'p> {
    charts: &'p Charts,
    left: f64,
    right: f64,
    top: f64,
    bottom: f64,
}

/// The fault bands and the time axis of a chart.
pub(super) fn frame(charts: &Charts, bottom: f64) -> impl HtmlSafe {
    FramePart {
        charts,
        left: LEFT,
        right: RIGHT,
        top: TOP,
        bottom,
    }
}

#[derive(Template)]
#[template(path = "charts.html")]
struct ChartsPart<'p> {
    charts: &'p Charts,
    run: &'p TestRecord,
    left: f64,
    right: f64,
}

pub(super) fn charts<'p>(charts: &'p Charts, run: &'p TestRecord) -> impl HtmlSafe {
    ChartsPart {
        charts,
        run,
        left: LEFT,
        right: RIGHT,
    }
}

#[derive(Template)]
#[template(path = "case.html")]
struct CasePart<'p> {
    case: &'p WitnessSection,
}

pub(super) fn case(case: &WitnessSection) -> impl HtmlSafe {
    CasePart { case }
}

#[derive(Template)]
#[template(path = "drawn.html")]
struct OrderPart<'p> {
    drawn: &'p DrawnOrder,
}

pub(super) fn order(drawn: &DrawnOrder) -> impl HtmlSafe {
    OrderPart { drawn }
}

#[derive(Template)]
#[template(path = "crash.html")]
struct CrashPart<'p> {
    crash: &'p CrashSection,
    command: &'p str,
}

pub(super) fn crash<'p>(crash: &'p CrashSection, command: &'p str) -> impl HtmlSafe {
    CrashPart { crash, command }
}

#[derive(Template)]
#[template(path = "quorum.html")]
struct QuorumPart<'p> {
    quorums: &'p QuorumSection,
}

pub(super) fn quorums(quorums: &QuorumSection) -> impl HtmlSafe {
    QuorumPart { quorums }
}

// Each part has escaped its own values.
impl HtmlSafe for TablePart<'_> {}
impl HtmlSafe for FramePart<'_> {}
impl HtmlSafe for ChartsPart<'_> {}
impl HtmlSafe for CasePart<'_> {}
impl HtmlSafe for OrderPart<'_> {}
impl HtmlSafe for CrashPart<'_> {}
impl HtmlSafe for QuorumPart<'_> {}
