//! Stored hunts: their files, their page, and pruning.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use perjury_results::hunt::{HuntFolder, HuntRecord, RunGroup};
use perjury_results::{PrunePolicy, RunOutcome, RunStore, Timestamp, report};

use crate::store::{record, store, test};

fn group(kind: &str, folder: Option<&Path>) -> RunGroup {
    RunGroup {
        kind: kind.to_owned(),
        runs: 1,
        seed: u64::MAX,
        folder: folder.map(Path::to_owned),
        ..RunGroup::default()
    }
}

fn failed(findings: Vec<RunGroup>) -> HuntRecord {
    HuntRecord {
        exit_code: 1,
        failed: 1,
        findings,
        ..HuntRecord::default()
    }
}

fn write(store: &RunStore, record: &HuntRecord) -> HuntFolder {
    let hunt = HuntFolder::create(store.root()).unwrap();
    hunt.write(record).unwrap();
    hunt
}

/// Stores a run with its report, and returns its path in the store.
fn add_run(store: &RunStore, minutes: i64) -> PathBuf {
    let evidence = record(store, &test(1, minutes), RunOutcome::Valid);
    let run = store.find(&evidence.test.id).unwrap();
    run.write_reports(&evidence).unwrap();
    run.path().strip_prefix(store.root()).unwrap().to_owned()
}

fn section(hunt: &HuntFolder, id: &str) -> String {
    let page = fs::read_to_string(hunt.page_path()).unwrap();
    page.split("<section id=\"")
        .find(|part| part.starts_with(id))
        .expect(id)
        .to_owned()
}

#[test]
fn hunts_are_read_back_newest_first_and_are_not_runs() {
    let (_dir, store) = store();
    let records = ["old", "new"].map(|kind| failed(vec![group(kind, None)]));
    let [old, _] = records.each_ref().map(|record| write(&store, record));
    let _unwritten = HuntFolder::create(store.root()).unwrap();
    let read: Vec<_> = HuntFolder::all(store.root())
        .iter()
        .rev()
        .map(|hunt| hunt.read().unwrap())
        .collect();
    assert_eq!(read, records);
    assert_eq!(HuntRecord::read(old.path()).unwrap(), records[0]);
    assert!(store.list().unwrap().is_empty());

    let hunts = old.path().parent().unwrap();
    let mut namesake = test(1, 0);
    namesake.name = hunts.file_name().unwrap().to_str().unwrap().to_owned();
    assert!(
        !store
            .create(&namesake)
            .unwrap()
            .folder()
            .path()
            .starts_with(hunts)
    );
}

#[test]
fn a_file_may_have_a_bom_but_must_be_a_hunt() {
    let (dir, store) = store();
    let json = fs::read_to_string(write(&store, &failed(Vec::new())).path().join("hunt.json")).unwrap();
    let file = dir.path().join("baseline.json");
    let read = |text: &str| {
        fs::write(&file, text).unwrap();
        HuntRecord::read(&file)
    };
    assert_eq!(read(&format!("\u{feff}{json}")).unwrap().failed, 1);
    for (text, cause) in [
        ("<html>", "not valid JSON"),
        ("[]", "not a hunt's record"),
        (r#"{"schema": 1, "system": "etcd"}"#, "not a hunt's record"),
        (&json.replace(r#""schema": 1"#, r#""schema": 2"#), "schema 2"),
        (&json.replace(r#""runs": 0"#, r#""runs": "x""#), "at line"),
    ] {
        let error = read(text).unwrap_err().to_string();
        assert!(
            error.contains("baseline.json") && error.contains(cause),
            "{error}"
        );
    }
    assert!(
        HuntRecord::read(dir.path())
            .unwrap_err()
            .to_string()
            .contains("hunt.json: cannot read")
    );
}

#[test]
fn the_page_leads_with_a_new_finding_and_links_only_into_the_store() {
    let (_dir, store) = store();
    let run = add_run(&store, 0);
    let mut record = failed(vec![
        group("absolute", Some(&store.root().join(&run))),
        group("outside", Some(&Path::new("../runs").join(&run))),
        group("pruned", Some(Path::new("hunt/20260101T000000.000Z-abcdef"))),
        RunGroup {
            is_known: true,
            ..group("tolerated", None)
        },
        group("fresh", Some(&run)),
    ]);
    record.previous_findings = Some(
        ["absolute", "outside", "pruned", "tolerated", "gone"]
            .map(String::from)
            .into(),
    );
    let hunt = write(&store, &record);
    let top = section(&hunt, "verdict");
    assert!(
        top.contains("<strong>fresh</strong>") && top.contains("1 new failure, 1 not seen again"),
        "{top}"
    );
    let findings = section(&hunt, "findings");
    let links: Vec<_> = findings.split("href=\"").skip(1).collect();
    assert_eq!(links.len(), 1, "{findings}");
    assert!(hunt.path().join(links[0].split('"').next().unwrap()).is_file());
    assert!(!findings.contains("tolerated") && section(&hunt, "known").contains("tolerated"));
    assert!(section(&hunt, "not-seen").contains("<ul><li>gone</li></ul>"));
}

#[test]
fn the_result_determines_the_next_step() {
    let (_dir, store) = store();
    for (exit_code, is_partial, command, word, step) in [
        (0, false, "perjury hunt", "passed", ">perjury hunt --continue "),
        (
            0,
            false,
            "perjury hunt --continue a",
            "passed",
            "\"continue\">--continue ",
        ),
        (0, true, "", "unfinished", "If the hunt has stopped"),
        (2, false, "", "unknown", "Fix the cause"),
    ] {
        let record = HuntRecord {
            exit_code,
            is_partial,
            command: command.to_owned(),
            unknown: vec![group("no failover", None)],
            ..HuntRecord::default()
        };
        let top = section(&write(&store, &record), "verdict");
        assert!(
            top.contains(&format!(">{word}</h1>")) && top.contains(step),
            "{top}"
        );
    }
}

#[test]
fn thousands_of_functions_are_summarized() {
    let (_dir, store) = store();
    let mut record = HuntRecord::default();
    record.coverage.failpoints = (0..20_000)
        .map(|n| (format!("kv::f{n}"), u64::from(n < 500)))
        .collect();
    let coverage = section(&write(&store, &record), "coverage");
    assert!(
        coverage.contains(">500 of 20,000<") && coverage.len() < 10_000,
        "{coverage}"
    );
}

#[test]
fn markup_in_a_record_is_escaped() {
    let (_dir, store) = store();
    let text = "`<xmp>`\"<xmp>";
    let group =
        serde_json::json!({"kind": text, "headline": text, "rerun": text, "shrink": text, "folder": text});
    for findings in [vec![], vec![&group]] {
        let record = serde_json::json!({
            "system": text, "command": text, "conclusion": text, "findings": findings, "unknown": [group],
            "unavailable": {text: text}, "previous_findings": [text],
            "coverage": {"faults": {text: 0}, "failpoints": {text: 1}, "overlaps": {text: {text: 1}}},
        });
        let hunt = write(&store, &serde_json::from_value(record).unwrap());
        for page in [
            fs::read_to_string(hunt.page_path()).unwrap(),
            report::store::store(&store, false).unwrap(),
        ] {
            assert!(page.contains("&#60;xmp") && !page.contains("<xmp"));
        }
    }
}

#[test]
fn pruning_keeps_a_running_hunt_and_the_runs_that_remaining_hunts_link_to() {
    let (_dir, store) = store();
    let runs = [0, 1, 2].map(|minutes| add_run(&store, minutes));
    let running = write(&store, &HuntRecord::default());
    write(&store, &HuntRecord::default());
    for run in &runs[..2] {
        write(&store, &failed(vec![group("crash", Some(run))]));
    }
    let prune = |keep, older_than, keep_failures| {
        store
            .prune(
                &PrunePolicy {
                    keep: Some(keep),
                    older_than,
                    keep_failures,
                },
                Timestamp::now(),
            )
            .unwrap();
        (
            HuntFolder::all(store.root()).len(),
            runs.each_ref().map(|run| store.root().join(run).exists()),
        )
    };
    assert_eq!(prune(1, Some(Duration::from_secs(3_600)), false), (4, [true; 3]));
    assert_eq!(prune(1, None, true), (3, [true; 3]));
    assert_eq!(prune(1, None, false), (2, [false, true, true]));
    assert_eq!(prune(0, None, false), (1, [false; 3]));
    drop(running);
    assert_eq!(prune(0, None, false).0, 0);
}

#[test]
fn page_lists_excused_unchecked_and_hidden_results() {
    let record = HuntRecord {
        excused: vec![group("open 1", None)],
        unchecked: [("open 2".to_owned(), 1)].into(),
        unsatisfied_assertions: vec!["open 3".to_owned()],
        log_reports: [("open 4".to_owned(), 1)].into(),
        ..failed(vec![RunGroup {
            counterexample: vec!["open 5".to_owned()],
            first_panic: Some(perjury_verdict::output::FirstPanic {
                message: "open 6".to_owned(),
                ..Default::default()
            }),
            ..group("hidden", None)
        }])
    };
    let root = tempfile::tempdir().unwrap();
    let page = std::fs::read_to_string(write(&RunStore::at(root.path()), &record).page_path()).unwrap();
    assert!((1..=6).all(|number| page.contains(&format!("open {number}"))));
}
