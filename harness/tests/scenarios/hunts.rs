//! Crash states in hunts.

use libtest_mimic::{Failed, Trial};

use crate::needs::Need::Fuse;
use crate::sandbox::Sandbox;
use crate::scenario;

const HUNT: &str = "hunt --system ledger.toml --seed 1 --rate 100 -t 2s --recovery-limit 3s --store hunts";

pub fn trials() -> Vec<Trial> {
    vec![
        scenario("hunt::image-is-kept", &[Fuse], image_is_kept),
        scenario("hunt::no-crash-states", &[], no_crash_states),
    ]
}

fn image_is_kept(sandbox: &Sandbox) -> Result<(), Failed> {
    let options = "--crash-states -n none --runs 1 --set bug=unlinks-first --shard 1/1";
    let lines = ["on the image of a kill", r"crash states? in \d+ of \d+ shapes"];
    sandbox.perjury(&format!("{HUNT} {options}"))?.expect(1, &lines)?;
    let merged = sandbox.perjury("merge --store hunts")?;
    merged.expect(1, &lines)?;
    assert!(!merged.output.contains("shrink"), "{}", merged.output);
    let rerun = merged.output.lines().find_map(|line| line.split_once(" replay "));
    sandbox
        .perjury(&format!("replay {}", rerun.ok_or(&merged.output)?.1))?
        .expect(1, &[])
}

fn no_crash_states(sandbox: &Sandbox) -> Result<(), Failed> {
    sandbox.edit(
        "ledger.toml",
        r"\[client\]",
        "[hunt]\nskip = ['crash-states']\n[client]",
    )?;
    // No run fits into this time.
    sandbox
        .perjury(&format!("{HUNT} --for 1s"))?
        .expect(2, &["no crash states: `skip`"])?;
    sandbox.edit("ledger.toml", r"\{\{ data \}\}", ".")?;
    sandbox.perjury(&format!("{HUNT} --crash-states"))?.expect(
        2,
        &["no crash states: .*not recorded", "no crash state was checked"],
    )
}
