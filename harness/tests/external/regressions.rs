//! Regression files, and `replay --set`.

use perjury::{ErrorKind, Verdict};
use serde_json::{Value as Json, json};

use super::system::{TEST, library_test, store};
use crate::framework::plans::fault;
use crate::framework::{Sandbox, USAGE};

tests! {
    []: a_run_with_too_little_work_is_repeated_for_longer,
        a_shrunk_failure_is_portable_and_passes_after_the_fix, faults_without_effect_are_no_evidence,
        the_library_runs_a_folder, replay_applies_a_setting_or_rejects_it;
}

/// Writes a store that has the setting `bug`, and a regression file that pauses n1 this many times at once.
fn write_project(sandbox: &Sandbox, pauses: u32) {
    store(sandbox, "{{ bug|default('none') }}");
    let pause = |id| json!({"at_ms": 1900, "id": id, "inject": fault("pause", "n1", json!({}))});
    let file = json!({
        "perjury_regression": 1, "failure": "node crashed", "reproduced": {"failures": 100, "runs": 100},
        "coverage": {"effective_faults": pauses, "allowed_gaps": ["no-failover"]},
        "target": {"external": {"system": "./mykv.toml"}},
        "options": {"workload": "register", "time_limit": "2s", "rate": 100},
        "plan": {"steps": Json::from_iter((1..=pauses).map(pause))},
    });
    sandbox.write("bugs/a.json", file.to_string());
}

fn real_path(sandbox: &Sandbox) -> String {
    let folder = sandbox.folder().canonicalize().expect("a folder");
    folder.display().to_string()
}

fn a_shrunk_failure_is_portable_and_passes_after_the_fix(first: &Sandbox) {
    let variables = "T={{ api_token }} C={{ conf }}";
    store(first, "reads-a-cache").env(variables);
    let (here, token) = (real_path(first), "--set api_token=hunter-2");
    let test = format!("test --system {here}/mykv.toml -w register -t 3s --rate 100 --set conf={here}/conf");
    first.expect(&format!("{test} {token}"), 1, &[]);
    let shrink = format!("shrink --for 1s --jobs 2 --regression bugs/a.json {token}");
    first.expect(&shrink, 0, &["regression file: bugs/a.json"]);
    let text = first.read("bugs/a.json");
    assert!(!text.contains(&here) && !text.contains("hunter"), "{text}");

    let clone = Sandbox::new();
    std::fs::create_dir(clone.path("bugs")).expect("a folder");
    clone.expect("regress bugs", USAGE, &["no .json file"]);
    clone.write("bugs/a.json", text);
    clone.expect("regress bugs", USAGE, &["cannot find the system file"]);
    store(&clone, "reads-a-cache").env(variables);
    clone.expect("regress bugs", USAGE, &["--set api_token=VALUE"]);
    let conf = format!("conf={}/conf", real_path(&clone));
    clone.expect(&format!("regress bugs {token}"), 1, &["recurred", &conf]);
    assert!(clone.read("results/runs/regress/junit.xml").contains("<failure"));
    store(&clone, "none").env(variables);
    let script = format!("cd bugs && perjury regress a.json --runs 1 {token}");
    clone.shell(&script).expect(0, &["weak pass"]);
}

/// The second pause finds its node paused.
fn faults_without_effect_are_no_evidence(sandbox: &Sandbox) {
    write_project(sandbox, 2);
    let report = ["Only 1 fault", "\"passed\":0", "\"runs\":8"];
    sandbox.expect("regress bugs --json", 2, &report);
}

fn the_library_runs_a_folder(sandbox: &Sandbox) {
    write_project(sandbox, 1);
    let (test, bugs) = (|| library_test(sandbox), sandbox.path("bugs"));
    let fixed = test().regress(&bugs).expect("a report");
    fixed.assert_valid();
    assert!(fixed.to_string().contains("no violation in 2 runs"), "{fixed}");
    let faulty = test().set("bug", "reads-a-cache").regress(&bugs);
    let faulty = faulty.expect("a report");
    assert_eq!((faulty.verdict(), faulty.failures().len()), (Verdict::Invalid, 1));
    assert!(faulty.to_string().contains("a different failure"), "{faulty}");
    let unused_option = test().workload("cas").regress(&bugs);
    assert_eq!(unused_option.expect_err("an error").kind(), ErrorKind::Usage);
}

fn replay_applies_a_setting_or_rejects_it(sandbox: &Sandbox) {
    write_project(sandbox, 0);
    sandbox.expect(&format!("{TEST} -w register -t 3s"), 0, &[]);
    let replay = |options: &str| sandbox.run(&format!("replay {options}"));
    replay("--set bgu=1 --nodes 5").expect(USAGE, &["no effect", "ignoring --nodes"]);
    replay("bugs/a.json").expect(USAGE, &["regress bugs/a.json"]);
    replay("--set bug=reads-a-cache").expect(1, &["--set bug=reads-a-cache"]);
    sandbox.expect("test --env sim -t 1s --seed 1", 0, &[]);
    replay("--set a=1").expect(USAGE, &["--set cannot change"]);
}

fn a_run_with_too_little_work_is_repeated_for_longer(sandbox: &Sandbox) {
    write_project(sandbox, 1);
    let file = sandbox.read("bugs/a.json");
    sandbox.write(
        "bugs/a.json",
        file.replace("\"effective_faults\"", "\"operations\":500,\"effective_faults\""),
    );
    sandbox.expect("regress bugs --runs 1", 0, &["does not count", "at least 500"]);
}
