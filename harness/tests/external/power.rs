//! Power failures of a store that does not sync a file that it creates on its first start.

use libtest_mimic::{Completion, Failed, Trial};
use perjury_inject::host::allowed;

use super::{expect, perjury, store_file, write};

/// The other nodes stay up, so that operations succeed during the fault.
const PLAN: &str = r#"{"steps": [{"at_ms": 500, "id": 1, "inject": {"kind": "kill", "target": {"nodes": ["n2"]},
    "crash": "lose-unsynced"}}, {"at_ms": 3500, "id": 1, "heal": true}]}"#;

pub fn trials() -> Vec<Trial> {
    let trial = |name: &str, first_start: &'static str, node: &'static str, code, words: &'static str| {
        Trial::ignorable_test(format!("power: {name}"), move || match allowed::disks() {
            Ok(()) => expect(test(first_start, node)?, code, &[words]).map(|()| Completion::Completed),
            Err(why) => Ok(Completion::ignored_with(why)),
        })
    };
    const WRITES: &str = "echo 1 > id";
    vec![
        trial(
            "lost files are named",
            WRITES,
            "",
            0,
            "lost 2 unsynced bytes in 1 file: id (2)",
        ),
        trial(
            "a durable setup loses nothing and passes",
            WRITES,
            "durable_setup = true",
            0,
            "lost 0 bytes",
        ),
        trial(
            "an unused data directory is not enough",
            "true",
            "",
            2,
            "nothing was written to the data directory",
        ),
    ]
}

fn test(first_start: &str, node: &str) -> Result<(Option<i32>, String), Failed> {
    let folder = tempfile::tempdir()?;
    let script = format!("(cd \"$1\" && {{ [ -e id ] || {first_start}; }})\nshift\nexec \"$@\"\n");
    std::fs::write(folder.path().join("start"), script)?;
    let text = store_file("none")?;
    let (before, command) = text.split_once("= \"").ok_or("no start command")?;
    let before = before.replace("[node]", &format!("[node]\nfailover = \"never\"\n{node}"));
    write(
        folder.path(),
        &format!("{before}= \"sh start {{{{ data }}}} {command}"),
    )?;
    std::fs::write(folder.path().join("plan.json"), PLAN)?;
    let test = "test --system ./mykv.toml -w register --rate 100 --seed 7 --plan plan.json --time-limit 4s";
    perjury(folder.path(), &test.split(' ').collect::<Vec<_>>())
}
