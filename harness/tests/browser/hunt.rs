//! The page of a hunt, from a file and from `perjury serve`.

use perjury_results::hunt::{HuntFolder, HuntRecord, RunGroup};
use serde_json::json;

use crate::browser::checks::assert_clean;
use crate::browser::devtools::Page;
use crate::browser::runs::{Runs, Server};
use crate::browser::{axe, picture};

fn record(runs: &Runs) -> HuntRecord {
    let group = |kind: &str, run: &str| RunGroup {
        kind: kind.to_owned(),
        runs: 2,
        headline: "n2 printed <b>`panic`</b>".to_owned(),
        rerun: "perjury test --system ./kv.toml --seed 7".to_owned(),
        folder: runs.run(run).strip_prefix(runs.store()).ok().map(Into::into),
        ..RunGroup::default()
    };
    let coverage = json!({
        "faults": {"kill": 9, "pause": 4, "clock": 0},
        "overlaps": {"clock": {"kill": 0}, "kill": {"pause": 3}},
        "failpoints": {"storage_".repeat(20): 0, "before fsync wal": 1},
    });
    HuntRecord {
        system: "./kv.toml".to_owned(),
        conclusion: "2 of 4 runs failed".to_owned(),
        exit_code: 1,
        runs: 4,
        failed: 2,
        findings: vec![group(r#"node crashed: "a\b""#, "stale-read")],
        unknown: vec![group("no fault took effect", "unknown")],
        previous_findings: Some(vec!["outage".to_owned()]),
        coverage: serde_json::from_value(coverage).expect("coverage"),
        ..HuntRecord::default()
    }
}

fn follow(page: &mut Page<'_>, selector: &str) {
    let url = page.eval(&format!("document.querySelector('{selector}').href"));
    page.open(url.as_str().expect("a link"));
    assert_clean(page, selector);
}

pub fn leads_to_the_report(page: &mut Page<'_>) {
    let runs = Runs::get();
    let hunt = HuntFolder::create(runs.store()).expect("a folder");
    hunt.write(&record(runs)).expect("a page");
    page.size(390, 844);
    page.open_file(&hunt.page_path());
    assert_clean(page, "a hunt");
    assert!(page.holds("document.getElementById('next').getBoundingClientRect().bottom <= 844"));
    assert_eq!(
        page.text("#findings-1-Accept"),
        r#"known = ["node crashed: \"a\\b\""]"#
    );
    page.eval("document.querySelectorAll('details').forEach((part) => { part.open = true; })");
    assert!(page.holds("document.documentElement.scrollWidth <= 390"));
    assert_eq!(page.count("#overlaps .never"), 2);
    page.size(1280, 900);
    if let Some(axe) = axe() {
        page.eval(&axe);
        for scheme in ["dark", "light"] {
            page.media("screen", scheme);
            let violations = page.eval("axe.run(document).then((results) => results.violations.map((one) => `${one.id}: ${one.nodes[0].html}`))");
            assert_eq!(violations, json!([]), "{scheme}");
        }
    }
    page.picture(&picture("hunt"), true);
    follow(page, "#next a");
    assert_eq!(page.text("#verdict-word"), "invalid");

    let server = Server::start(&["--store".as_ref(), runs.store().as_os_str()]);
    page.open(&server.url);
    assert!(page.text("#hunts .failures").starts_with("node crashed"));
    follow(page, "#hunts a");
    assert_eq!(page.text("#verdict-word"), "failed");
    follow(page, "#next a");
    assert_eq!(page.text("#verdict-word"), "invalid");
}
