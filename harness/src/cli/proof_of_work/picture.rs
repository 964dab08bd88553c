//! The SVG chart: double-spend probability (logarithmic) against confirmations, with one line per attacker share.

use std::fmt::Write;

use perjury_mining::{CONFIRMATIONS, formula};
use perjury_results::file_kinds::{FileKind, head};

use super::{Chances, Measurement};

const WIDTH: f64 = 640.0;
const HEIGHT: f64 = 430.0;
const LEFT: f64 = 64.0;
const RIGHT: f64 = 64.0;
const TOP: f64 = 44.0;
const BOTTOM: f64 = 46.0;
/// The lowest power of ten that is drawn.
const MIN_EXPONENT: f64 = -4.0;

const STYLE: &str = "\
svg { background: #fff; font: 12px system-ui, sans-serif; } text { fill: #1b1d21; } .grid { stroke: #dfe0da; } \
.exact { fill: none; stroke: #2563a8; stroke-width: 1.5; } .nakamoto { fill: none; stroke: #96600a; stroke-dasharray: 5 4; } \
.measured { fill: #2563a8; } .disturbed { fill: none; stroke: #b3211a; stroke-width: 1.8; } .end { text-anchor: end; } \
.middle { text-anchor: middle; } \
@media (prefers-color-scheme: dark) { svg { background: #1b1e22; } text { fill: #e9e8e4; } .grid { stroke: #33373e; } \
.exact { stroke: #7ab3ee; } .measured { fill: #7ab3ee; } .nakamoto { stroke: #e3b05c; } .disturbed { stroke: #ff8578; } }";

fn x(confirmations: usize) -> f64 {
    LEFT + (WIDTH - LEFT - RIGHT) * (confirmations - 1) as f64 / (CONFIRMATIONS - 1) as f64
}

fn y(chance: f64) -> f64 {
    let power = chance.max(1e-9).log10().max(MIN_EXPONENT);
    TOP + (HEIGHT - TOP - BOTTOM) * power / MIN_EXPONENT
}

/// The points of a line that are not below the picture.
fn visible_points(chances: Chances) -> impl Iterator<Item = (f64, f64)> {
    let seen = (1..)
        .zip(chances)
        .filter(|(_, chance)| chance.log10() >= MIN_EXPONENT);
    seen.map(|(confirmations, chance)| (x(confirmations), y(chance)))
}

const LABEL: &str = "Probability of a double spend, by confirmations and the attacker's share";

pub(super) const KIND: FileKind = FileKind {
    name: "a chart from `perjury proof-of-work`",
    recognizes: |path| {
        let text = head(path);
        text.starts_with("<svg ") && text.lines().next().is_some_and(|tag| tag.contains(LABEL))
    },
};

/// The picture, as SVG.
pub(super) fn draw(all: &[Measurement]) -> String {
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" aria-label=\"{LABEL}\">\
         \n<style>{STYLE}</style>\n"
    );
    // Nothing can go wrong where a string is written to.
    let _ = draw_frame(&mut svg, all.iter().any(|measured| measured.disturbed.is_some()));
    for measured in all {
        let _ = lines(&mut svg, measured);
    }
    svg.push_str("</svg>\n");
    svg
}

fn draw_frame(svg: &mut String, disturbed: bool) -> std::fmt::Result {
    let (bottom, right) = (HEIGHT - BOTTOM, WIDTH - RIGHT);
    for (power, label) in [
        (0, "100 %"),
        (-1, "10 %"),
        (-2, "1 %"),
        (-3, "0.1 %"),
        (-4, "0.01 %"),
    ] {
        let y = y(10_f64.powi(power));
        writeln!(svg, "<path class=\"grid\" d=\"M{LEFT} {y:.1}H{right}\"/>")?;
        writeln!(
            svg,
            "<text class=\"end\" x=\"{}\" y=\"{:.1}\">{label}</text>",
            LEFT - 8.0,
            y + 4.0
        )?;
    }
    for confirmations in 1..=CONFIRMATIONS {
        let x = x(confirmations);
        writeln!(svg, "<path class=\"grid\" d=\"M{x:.1} {TOP}V{bottom}\"/>")?;
        writeln!(
            svg,
            "<text class=\"middle\" x=\"{x:.1}\" y=\"{}\">{confirmations}</text>",
            bottom + 18.0
        )?;
    }
    let middle = (LEFT + right) / 2.0;
    writeln!(
        svg,
        "<text class=\"middle\" x=\"{middle}\" y=\"{}\">confirmations</text>",
        bottom + 36.0
    )?;
    writeln!(
        svg,
        "<text x=\"{}\" y=\"{}\">attacker</text>",
        right + 8.0,
        TOP - 8.0
    )?;
    let y = 18.0;
    writeln!(
        svg,
        "<circle class=\"measured\" cx=\"{LEFT}\" cy=\"{}\" r=\"3.5\"/>",
        y - 4.0
    )?;
    writeln!(svg, "<text x=\"{}\" y=\"{y}\">measured</text>", LEFT + 10.0)?;
    writeln!(
        svg,
        "<path class=\"exact\" d=\"M{} {}h24\"/>",
        LEFT + 86.0,
        y - 4.0
    )?;
    writeln!(svg, "<text x=\"{}\" y=\"{y}\">exact</text>", LEFT + 116.0)?;
    writeln!(
        svg,
        "<path class=\"nakamoto\" d=\"M{} {}h24\"/>",
        LEFT + 166.0,
        y - 4.0
    )?;
    writeln!(svg, "<text x=\"{}\" y=\"{y}\">Nakamoto</text>", LEFT + 196.0)?;
    if disturbed {
        writeln!(
            svg,
            "<circle class=\"disturbed\" cx=\"{}\" cy=\"{}\" r=\"4\"/>",
            LEFT + 278.0,
            y - 4.0
        )?;
        writeln!(
            svg,
            "<text x=\"{}\" y=\"{y}\">measured with network faults</text>",
            LEFT + 290.0
        )?;
    }
    Ok(())
}

fn lines(svg: &mut String, measured: &Measurement) -> std::fmt::Result {
    for (class, formula) in [
        ("nakamoto", formula::nakamoto as fn(f64, u32) -> f64),
        ("exact", formula::exact),
    ] {
        let mut path = String::new();
        for (x, y) in visible_points(measured.predict_by(formula)) {
            let letter = if path.is_empty() { 'M' } else { 'L' };
            write!(path, "{letter}{x:.1} {y:.1}")?;
        }
        writeln!(svg, "<path class=\"{class}\" d=\"{path}\"/>")?;
    }
    for (x, y) in visible_points(measured.undisturbed) {
        writeln!(
            svg,
            "<circle class=\"measured\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3.5\"/>"
        )?;
    }
    for (x, y) in measured.disturbed.into_iter().flat_map(visible_points) {
        writeln!(
            svg,
            "<circle class=\"disturbed\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"4\"/>"
        )?;
    }
    if let Some((x, y)) = visible_points(measured.predict_by(formula::exact)).last() {
        writeln!(
            svg,
            "<text x=\"{:.1}\" y=\"{:.1}\">{} %</text>",
            x + 8.0,
            y + 4.0,
            measured.percent
        )?;
    }
    Ok(())
}
