//! The chart of the failure's probability over the course of the run.

use super::charts::{TOP, Tick, x_of};
use super::picture::px;
use crate::evidence::Evidence;
use crate::likelihood::{LikelihoodRecord, MomentRecord};
use crate::words;

/// The curve, over the axis that all charts share.
#[derive(Debug)]
pub(crate) struct Curve {
    pub sentence: String,
    /// A dot for each branch point.
    pub dots: Vec<Dot>,
    pub path: String,
    /// The start and end of the decisive interval.
    pub decisive: Option<(f64, f64)>,
    pub happened: Vec<String>,
    pub ticks: Vec<Tick>,
    pub bottom: f64,
}

/// A branch point.
#[derive(Debug)]
pub(crate) struct Dot {
    pub x: f64,
    pub y: f64,
    pub title: String,
}

const BOTTOM: f64 = 126.0;
/// The minimum width of the decisive interval, in pixels.
const MIN_STRETCH_PX: f64 = 3.0;

impl Curve {
    pub(crate) fn of(evidence: &Evidence) -> Option<Self> {
        let record = evidence.likelihood.as_ref()?;
        let end = evidence.end();
        let y_of = |share: f64| px(BOTTOM - (BOTTOM - TOP) * share);
        let dots: Vec<Dot> = record
            .moments
            .iter()
            .map(|moment| Dot {
                x: px(x_of(moment.at, end)),
                y: y_of(moment.share()),
                title: format!(
                    "{}: {} of {} failed",
                    words::format_moment(moment.at),
                    moment.failed,
                    words::plural(moment.branches, "branch")
                ),
            })
            .collect();
        let points: Vec<String> = dots.iter().map(|dot| format!("{} {}", dot.x, dot.y)).collect();
        let decisive = decisive_moments(record).map(|(from, to)| {
            let (from, to) = (x_of(from.at, end), x_of(to.at, end));
            (px(from), px((to - from).max(MIN_STRETCH_PX)))
        });
        Some(Curve {
            sentence: sentence(record),
            path: format!("M{}", points.join("L")),
            dots,
            decisive,
            happened: record.decisive.as_ref().map_or_else(Vec::new, |decisive| {
                decisive
                    .happened
                    .iter()
                    .map(|line| words::sanitize(line, 400))
                    .collect()
            }),
            ticks: [0, 50, 100]
                .map(|percent| Tick {
                    at: y_of(f64::from(percent) / 100.0),
                    label: format!("{percent} %"),
                })
                .into(),
            bottom: BOTTOM,
        })
    }
}

/// The branch points that bound the decisive interval, if its indexes are valid.
fn decisive_moments(record: &LikelihoodRecord) -> Option<(&MomentRecord, &MomentRecord)> {
    let decisive = record.decisive.as_ref()?;
    Some((
        record.moments.get(decisive.from)?,
        record.moments.get(decisive.to)?,
    ))
}

fn format_percent(moment: &MomentRecord) -> String {
    format!("{:.0} %", moment.share() * 100.0)
}

fn sentence(record: &LikelihoodRecord) -> String {
    let property = words::sanitize(&record.property, 80);
    match (decisive_moments(record), record.moments.first()) {
        (Some((from, to)), _) => format!(
            "When the run is continued with different randomness, {property} is violated in {} of the branches at {}, and in {} \
             at {}. The deciding events lie between these two times.",
            format_percent(from),
            words::format_moment(from.at),
            format_percent(to),
            words::format_moment(to.at)
        ),
        (None, Some(first)) => format!(
            "No interval was decisive: {property} is violated in {} of the branches even from the start.",
            format_percent(first)
        ),
        (None, None) => "No branches were run.".to_owned(),
    }
}
