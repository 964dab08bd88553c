//! Tables in Markdown and as pages.

use std::path::Path;

use perjury_results::report;

use super::CommandError;

/// A row of a table in Markdown.
pub(super) fn markdown_row(cells: &[String]) -> String {
    format!("| {} |", cells.join(" | "))
}

/// The head of a table in Markdown.
pub(super) fn markdown_head(heads: &[&str]) -> String {
    format!("| {} |\n|{}", heads.join(" | "), "---|".repeat(heads.len()))
}

/// Writes the table as a page, if one is wanted.
pub(super) fn write_page(
    path: Option<&Path>,
    heads: &[&str],
    rows: Vec<Vec<String>>,
    note: String,
) -> Result<(), CommandError> {
    let Some(path) = path else {
        return Ok(());
    };
    let plain = |cell: String| cell.replace('`', "");
    let rows = rows
        .into_iter()
        .map(|cells| cells.into_iter().map(plain).collect())
        .collect();
    std::fs::write(path, report::store::matrix_of(heads, rows, note)?)
        .map_err(|error| CommandError::Harness(format!("{}: {error}", path.display())))?;
    say!("the table as a page: {}", path.display());
    Ok(())
}
