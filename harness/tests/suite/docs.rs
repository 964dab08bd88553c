//! Tables that `perjury list` can print stand on pages under `docs/` behind a comment with the command, and are held
//! against what it prints. With `PERJURY_ACCEPT=1` they are written anew.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

const BEGIN: &str = "<!-- perjury list ";
const END: &str = " -->\n\n";

/// What `perjury list` says of a kind of thing, as a table in Markdown.
fn table(kind: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(["list", kind, "--json"])
        .output()
        .expect("the program runs");
    assert!(output.status.success(), "perjury list {kind}");
    let text = String::from_utf8(output.stdout).expect("text");
    let first = text.lines().next().expect("a line");
    let row: Value = serde_json::from_str(first).expect("JSON");
    let mut columns: Vec<&String> = row.as_object().expect("an object").keys().collect();
    columns.sort_by_key(|column| first.find(&format!("\"{column}\":")));
    let mut table = String::new();
    let mut line = |cells: Vec<String>| table.push_str(&format!("| {} |\n", cells.join(" | ")));
    line(columns.iter().map(|column| (*column).clone()).collect());
    line(columns.iter().map(|_| "---".to_owned()).collect());
    for row in text.lines() {
        let row: Value = serde_json::from_str(row).expect("JSON");
        let cell = |column: &&String| {
            let text = row[column.as_str()].as_str().expect("text").replace('|', "\\|");
            match column.as_str() {
                "name" => format!("`{text}`"),
                _ => text,
            }
        };
        line(columns.iter().map(cell).collect());
    }
    table
}

/// The page with each such table as it is now.
fn current(page: &str) -> String {
    let mut parts = page.split(BEGIN);
    let mut current = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (kind, behind) = part.split_once(END).expect("the comment ends");
        let old = behind
            .split_inclusive('\n')
            .take_while(|line| line.starts_with('|'));
        let length: usize = old.map(str::len).sum();
        current += &format!("{BEGIN}{kind}{END}{}{}", table(kind), &behind[length..]);
    }
    current
}

#[test]
fn tables_on_the_pages_are_what_the_program_prints() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let mut tables = 0;
    for entry in std::fs::read_dir(&docs).expect("the pages") {
        let path = entry.expect("an entry").path();
        if path.extension().is_none_or(|extension| extension != "md") {
            continue;
        }
        let page = std::fs::read_to_string(&path).expect("a page");
        tables += page.matches(BEGIN).count();
        let current = current(&page);
        if std::env::var_os("PERJURY_ACCEPT").is_some() {
            std::fs::write(&path, current).expect("written");
        } else {
            let same = page == current;
            assert!(
                same,
                "{} is stale: run this test with PERJURY_ACCEPT=1",
                path.display()
            );
        }
    }
    assert!(tables >= 4, "only {tables} tables were found");
}
