//! Regression files, and `replay --set`.

use std::path::Path;

use libtest_mimic::{Failed, Trial};
use perjury::{ErrorKind, Test, Verdict};
use serde_json::{Value, json};

use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "regress: a shrunk failure is portable, and passes after the fix",
            proves_a_fix,
        ),
        Trial::test("regress: faults without effect are no evidence", no_evidence),
        Trial::test("regress: the library runs a folder", library),
        Trial::test("regress: replay applies a setting or rejects it", replay),
    ]
}

fn run(folder: &Path, line: &str, code: i32, words: &[&str]) -> Result<(), Failed> {
    expect(
        perjury(folder, &line.split(' ').collect::<Vec<_>>())?,
        code,
        words,
    )
}

/// A project whose store has the setting `bug`, with a file that pauses n1 this many times at once.
fn project(pauses: u32) -> Result<tempfile::TempDir, Failed> {
    let folder = tempfile::tempdir()?;
    write(folder.path(), &store_file("{{ bug|default('none') }}")?)?;
    let pause =
        |id| json!({"at_ms": 1900, "id": id, "inject": {"kind": "pause", "target": {"nodes": ["n1"]}}});
    let file = json!({
        "perjury_regression": 1, "failure": "node crashed", "reproduced": {"failures": 100, "runs": 100},
        "coverage": {"effective_faults": pauses, "allowed_gaps": ["no-failover"]},
        "target": {"external": {"system": "./mykv.toml"}},
        "options": {"workload": "register", "time_limit": "2s", "rate": 100},
        "plan": {"steps": Value::from_iter((1..=pauses).map(pause))},
    });
    std::fs::create_dir(folder.path().join("bugs"))?;
    std::fs::write(folder.path().join("bugs/a.json"), file.to_string())?;
    Ok(folder)
}

fn proves_a_fix() -> Result<(), Failed> {
    let (first, clone) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let (first, clone) = (first.path(), clone.path());
    let system = |bug| {
        Ok::<_, Failed>(
            store_file(bug)?.replace("start  = \"", "start  = \"env T={{ api_token }} C={{ conf }} "),
        )
    };
    write(first, &system("reads-a-cache")?)?;
    let (here, token) = (
        first.canonicalize()?.display().to_string(),
        "--set api_token=hunter-2",
    );
    run(
        first,
        &format!(
            "test --system {here}/mykv.toml -w register -t 3s --rate 100 --set conf={here}/conf {token}"
        ),
        1,
        &[],
    )?;
    run(
        first,
        &format!("shrink --for 1s --jobs 2 --regression bugs/a.json {token}"),
        0,
        &["regression file: bugs/a.json"],
    )?;
    let text = std::fs::read_to_string(first.join("bugs/a.json"))?;
    assert!(!text.contains(&here) && !text.contains("hunter"), "{text}");

    std::fs::create_dir(clone.join("bugs"))?;
    run(clone, "regress bugs", 254, &["no .json file"])?;
    std::fs::write(clone.join("bugs/a.json"), text)?;
    run(clone, "regress bugs", 254, &["cannot find the system file"])?;
    write(clone, &system("reads-a-cache")?)?;
    run(clone, "regress bugs", 254, &["--set api_token=VALUE"])?;
    let conf = format!("conf={}/conf", clone.canonicalize()?.display());
    run(clone, &format!("regress bugs {token}"), 1, &["recurred", &conf])?;
    assert!(std::fs::read_to_string(clone.join("results/runs/regress/junit.xml"))?.contains("<failure"));
    write(clone, &system("none")?)?;
    run(
        &clone.join("bugs"),
        &format!("regress a.json --runs 1 {token}"),
        0,
        &["weak pass"],
    )
}

fn no_evidence() -> Result<(), Failed> {
    // The second pause finds its node paused.
    run(
        project(2)?.path(),
        "regress bugs --json",
        2,
        &["Only 1 fault", "\"passed\":0", "\"runs\":8"],
    )
}

fn library() -> Result<(), Failed> {
    let folder = project(1)?;
    let (folder, bugs) = (folder.path(), folder.path().join("bugs"));
    let test = || Test::from_file(folder.join("mykv.toml")).map(|test| test.store(folder.join("runs")));
    let fixed = test()?.regress(&bugs)?;
    fixed.assert_valid();
    assert!(fixed.to_string().contains("no violation in 2 runs"), "{fixed}");
    let faulty = test()?.set("bug", "reads-a-cache").regress(&bugs)?;
    assert_eq!((faulty.verdict(), faulty.failures().len()), (Verdict::Invalid, 1));
    assert!(faulty.to_string().contains("a different failure"), "{faulty}");
    let error = test()?
        .workload("cas")
        .regress(&bugs)
        .expect_err("an unused option");
    assert_eq!(error.kind(), ErrorKind::Usage);
    Ok(())
}

fn replay() -> Result<(), Failed> {
    let folder = project(0)?;
    let folder = folder.path();
    run(
        folder,
        "test --system ./mykv.toml -w register -t 3s --rate 100",
        0,
        &[],
    )?;
    run(
        folder,
        "replay --set bgu=1 --nodes 5",
        254,
        &["no effect", "ignoring --nodes"],
    )?;
    run(folder, "replay bugs/a.json", 254, &["regress bugs/a.json"])?;
    run(
        folder,
        "replay --set bug=reads-a-cache",
        1,
        &["--set bug=reads-a-cache"],
    )?;
    run(folder, "test --env sim -t 1s --seed 1", 0, &[])?;
    run(folder, "replay --set a=1", 254, &["--set cannot change"])
}
