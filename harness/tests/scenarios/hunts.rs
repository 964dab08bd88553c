//! Crash states in hunts.

use crate::framework::{Outcome, Sandbox};

const HUNT: &str = "hunt --system ledger.toml --seed 1 --rate 100 -t 2s --recovery-limit 3s --store hunts";

tests! {
    [Fuse]: image_is_kept, image_gates_a_fix;
    []: no_crash_states;
}

/// A search has a time limit, so a busy machine checks only a few images. Each further hunt begins with the untried shapes.
fn search_images(sandbox: &Sandbox, options: &str) -> Outcome {
    const MAX_HUNTS: usize = 10;
    let command = format!("{HUNT} --crash-states -n none --runs 1 {options}");
    let mut outcome = sandbox.run(&command);
    for _ in 1..MAX_HUNTS {
        if outcome.exit == Some(0) {
            outcome = sandbox.run(&format!("{command} --continue"));
        }
    }
    outcome
}

fn image_is_kept(sandbox: &Sandbox) {
    sandbox.copy_example("failpoints");
    let lines = [
        "on the image of a kill",
        r"crash states? in \d+ of \d+ shapes",
        "shrink: ",
    ];
    search_images(sandbox, "--set bug=unlinks-first --shard 1/1").expect_match(1, &lines);
    let merged = sandbox.expect_match("merge --store hunts", 1, &lines);
    let rerun = merged.output.lines().find_map(|line| line.split_once(" replay "));
    sandbox.expect(&format!("replay {}", rerun.expect(&merged.output).1), 1, &[]);
}

fn image_gates_a_fix(sandbox: &Sandbox) {
    sandbox.copy_example("failpoints");
    sandbox.edit("ledger.toml", r"default\('none'\)", "default('renames-unsynced')");
    search_images(sandbox, "").expect(
        1,
        &["set after a power failure that loses unsynced data: invalid"],
    );
    sandbox.expect(
        "shrink --store hunts --for 1s --regression bug.json",
        0,
        &["Crash: power failure", "prove a fix in"],
    );
    sandbox.expect("regress bug.json", 1, &["recurred", "Crash: power failure"]);
    sandbox.expect("test ledger.toml --plan bug.json", 254, &["add --crash-states"]);
    sandbox.edit("ledger.toml", "renames-unsynced", "none");
    sandbox.expect(
        "regress bug.json --runs 1",
        0,
        &["no violation in 1 run", "confidence", "No crash was harsher"],
    );
    // A run that checks fewer images than the file asks for is no evidence.
    sandbox.expect(
        "test ledger.toml --plan bug.json -t 2s --crash-states 1ms",
        2,
        &["only 0 of"],
    );
}

fn no_crash_states(sandbox: &Sandbox) {
    sandbox.copy_example("failpoints");
    sandbox.edit(
        "ledger.toml",
        r"\[client\]",
        "[hunt]\nskip = ['crash-states']\n[client]",
    );
    // No run fits into this time.
    sandbox.expect(&format!("{HUNT} --for 1s"), 2, &["no crash states: `skip`"]);
    sandbox.edit("ledger.toml", r"\{\{ data \}\}", ".");
    sandbox.expect_match(
        &format!("{HUNT} --crash-states"),
        2,
        &["no crash states: .*not recorded", "no crash state was checked"],
    );
}
