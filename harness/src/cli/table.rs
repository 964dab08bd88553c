//! Tables for the terminal, in Markdown and as pages.

use std::io::{self, Write};

use perjury_results::{OutputFile, report};

use super::CommandError;

/// Columns are not narrowed below this; the table becomes a list instead.
const NARROWEST_COLUMN: usize = 24;

/// The width of the terminal, or `COLUMNS`. Without either, lines are not wrapped, so that a row stays one line for `grep`.
pub(super) fn terminal_width() -> Option<usize> {
    let of_terminal = terminal_size::terminal_size_of(io::stdout()).map(|(width, _)| usize::from(width.0));
    of_terminal
        .or_else(|| std::env::var("COLUMNS").ok()?.parse().ok())
        .filter(|width| *width > 0)
}

/// Prints a table with a header. Cells are wrapped to fit `width`.
pub(super) fn print(
    out: &mut impl Write,
    heads: &[&str],
    rows: &[Vec<&str>],
    width: Option<usize>,
) -> io::Result<()> {
    let capitals: Vec<String> = heads.iter().map(|head| head.to_uppercase()).collect();
    let header: Vec<&str> = capitals.iter().map(String::as_str).collect();
    let all = || std::iter::once(&header).chain(rows);
    let widest_cell = |column: usize| all().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let mut widths: Vec<usize> = (0..heads.len()).map(widest_cell).collect();
    while width.is_some_and(|width| widths.iter().map(|column| column + 2).sum::<usize>() > width + 2) {
        match widths.iter_mut().max() {
            Some(widest) if *widest > NARROWEST_COLUMN => *widest -= 1,
            _ => return print_list(out, heads, rows, width),
        }
    }
    for row in all() {
        let cells: Vec<Vec<String>> = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| wrap(cell, *width))
            .collect();
        for line in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            let pad = |(cell, width): (&Vec<String>, &usize)| {
                format!("{:<width$}  ", cell.get(line).map_or("", String::as_str))
            };
            writeln!(
                out,
                "{}",
                cells.iter().zip(&widths).map(pad).collect::<String>().trim_end()
            )?;
        }
    }
    Ok(())
}

/// Prints each row as its first cell, followed by a labelled line for each other cell.
pub(super) fn print_list(
    out: &mut impl Write,
    heads: &[&str],
    rows: &[Vec<&str>],
    width: Option<usize>,
) -> io::Result<()> {
    let label = heads[1..]
        .iter()
        .map(|head| head.chars().count())
        .max()
        .unwrap_or(0);
    let indent = label + 5;
    let room = width.map_or(usize::MAX, |width| {
        width.saturating_sub(indent).max(NARROWEST_COLUMN)
    });
    for row in rows {
        writeln!(out, "{}", row[0])?;
        for (head, cell) in heads.iter().zip(row).skip(1) {
            writeln!(
                out,
                "    {head:<label$} {}",
                wrap(cell, room).join(&format!("\n{:indent$}", ""))
            )?;
        }
    }
    Ok(())
}

/// Breaks a cell at spaces, or after the commas of a list without spaces.
fn wrap(cell: &str, width: usize) -> Vec<String> {
    if cell.chars().count() <= width {
        return vec![cell.to_owned()];
    }
    let spaced = if cell.contains(' ') {
        cell.to_owned()
    } else {
        cell.replace(',', ", ")
    };
    textwrap::wrap(
        &spaced,
        textwrap::Options::new(width).word_splitter(textwrap::WordSplitter::NoHyphenation),
    )
    .into_iter()
    .map(String::from)
    .collect()
}

/// Begins a table whose rows are printed as they become known. It is Markdown, except in a terminal.
pub(super) fn print_head(out: &mut impl Write, heads: &[&str]) -> io::Result<()> {
    match terminal_width() {
        Some(_) => Ok(()),
        None => writeln!(out, "| {} |\n|{}", heads.join(" | "), "---|".repeat(heads.len())),
    }
}

/// Prints a row of such a table. These are too wide for a terminal, where each cell gets a labelled line.
pub(super) fn print_row(out: &mut impl Write, heads: &[&str], cells: &[String]) -> io::Result<()> {
    let Some(width) = terminal_width() else {
        return writeln!(out, "| {} |", cells.join(" | "));
    };
    let plain: Vec<String> = cells.iter().map(|cell| cell.replace('`', "")).collect();
    print_list(
        out,
        heads,
        &[plain.iter().map(String::as_str).collect()],
        Some(width),
    )
}

/// Writes the table as a page, if one is wanted.
pub(super) fn write_page(
    page: Option<&OutputFile>,
    heads: &[&str],
    rows: Vec<Vec<String>>,
    note: String,
) -> Result<(), CommandError> {
    let Some(page) = page else {
        return Ok(());
    };
    let plain = |cell: String| cell.replace('`', "");
    let rows = rows
        .into_iter()
        .map(|cells| cells.into_iter().map(plain).collect())
        .collect();
    page.write(report::store::matrix_of(heads, rows, note)?.as_bytes())?;
    say!("the table as a page: {}", page.path().display());
    Ok(())
}
