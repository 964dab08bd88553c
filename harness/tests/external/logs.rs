//! What a run records about its nodes' logs.

use std::process::Command;

use libtest_mimic::{Failed, Trial};
use serde_json::Value as Json;

use super::{store_file, write};

/// The message shows whether Python would flush its lines.
const TRACEBACK: &str = r#"printf 'Traceback (most recent call last):\n  File "kv.py", line 7, in put\nKeyError: %s\n' "$PYTHONUNBUFFERED" >&2"#;

const SYSTEM_FILE: [&str; 4] = ["--system", "./mykv.toml", "--workload", "register"];

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test("logs: a traceback does not change the verdict", valid),
        Trial::test(
            "logs: a node that does not start shows its traceback",
            not_started,
        ),
    ]
}

/// Runs one node with this script. Returns the verdict and the report.
fn run(script: &str, system: &[&str]) -> Result<(Json, String), Failed> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("wrap.sh"), script)?;
    write(
        folder.path(),
        &store_file("none")?.replace("start  = \"", "start  = \"sh wrap.sh "),
    )?;
    Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args("test --nodes 1 --rate 100 --seed 7 -t 1500ms".split(' '))
        .args(system)
        .env_remove("PYTHONUNBUFFERED")
        .current_dir(folder.path())
        .output()?;
    let read = |name| std::fs::read_to_string(folder.path().join("results/runs/latest").join(name));
    Ok((
        serde_json::from_str(&read("verdict.json")?)?,
        read("report.html")?,
    ))
}

fn valid() -> Result<(), Failed> {
    let (verdict, report) = run(&format!("{TRACEBACK}; exec \"$@\""), &SYSTEM_FILE)?;
    assert!(
        verdict["exit_code"] == 0 && verdict["first_panic"].is_null(),
        "{verdict}"
    );
    assert!(report.contains("merged by time of arrival") && report.contains("KeyError: 1"));
    Ok(())
}

fn not_started() -> Result<(), Failed> {
    for system in [SYSTEM_FILE, ["--maelstrom", "sh wrap.sh", "--workload", "echo"]] {
        let (verdict, _) = run(&format!("{TRACEBACK}; exit 1"), &system)?;
        let panic = &verdict["first_panic"];
        assert!(
            panic["location"] == "kv.py:7" && panic["at_ns"].is_i64(),
            "{verdict}"
        );
    }
    Ok(())
}
