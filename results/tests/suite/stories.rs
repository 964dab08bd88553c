//! Snapshots of the counterexamples of several mutants. `stories/NAME` is a stored run, and its `story.txt` is the text
//! that the report shows for it.
//!
//! With `SNAPSHOTS=overwrite` the snapshots are rewritten; review the diff.

use std::path::{Path, PathBuf};

use perjury_results::{RunFolder, report};

fn folders() -> Vec<PathBuf> {
    let stories = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stories");
    let mut folders: Vec<_> = std::fs::read_dir(stories)
        .expect("the stories")
        .map(|entry| entry.expect("an entry").path())
        .collect();
    folders.sort();
    folders
}

/// The part of a page from `from` to the next `to`.
fn part<'p>(page: &'p str, from: &str, to: &str) -> &'p str {
    let (_, behind) = page.split_once(from).expect("the part begins");
    behind.split_once(to).expect("the part ends").0
}

/// Converts HTML to text: one sentence per line, links as `[text](#anchor)`.
fn text(html: &str) -> String {
    let mut text = String::new();
    let mut rest = html;
    let mut link = "";
    while let Some((before, after)) = rest.split_once('<') {
        text.push_str(before);
        let (tag, behind) = after.split_once('>').expect("a whole tag");
        if let Some(class) = tag.strip_prefix("li class=\"") {
            text.push_str(&format!("{}: ", class.trim_end_matches('"')));
        } else if let Some(target) = tag.strip_prefix("a href=\"") {
            link = target.split('"').next().unwrap_or_default();
            text.push('[');
        } else if tag == "/a" {
            text.push_str(&format!("]({link})"));
        } else if tag.starts_with("span class=\"what") {
            text.push_str("  ");
        } else if matches!(tag, "/li" | "/p") {
            text.push('\n');
        }
        rest = behind;
    }
    text.push_str(rest);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| format!("{line}\n")).collect()
}

#[test]
fn the_counterexamples_of_mutants_match_their_snapshots() {
    let folders = folders();
    assert!(folders.len() >= 10, "{} stories", folders.len());
    for folder in folders {
        let evidence = RunFolder::at(&folder).read_evidence().expect("a run");
        let page = report::render(&evidence).expect("a page");
        let rendered = text(part(&page, "<ol class=\"story\">", "</ol>"))
            + &text(part(&page, "<div class=\"argument\">", "</div>"));
        for link in rendered.split("](#").skip(1) {
            let target = link.split(')').next().unwrap_or_default();
            assert!(
                page.contains(&format!("id=\"{target}\"")),
                "{}: no element has the id {target}",
                folder.display()
            );
        }
        snapbox::assert_data_eq!(
            rendered,
            snapbox::Data::read_from(&folder.join("story.txt"), None).raw()
        );
    }
}
