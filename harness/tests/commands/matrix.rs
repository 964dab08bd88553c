//! The options of `perjury matrix` that affect the score.

use super::assert_contains;
use crate::framework::Sandbox;

tests! { []: no_hints_disables_mutant_settings_and_directed_schedules; }

fn no_hints_disables_mutant_settings_and_directed_schedules(sandbox: &Sandbox) {
    let matrix = "matrix --campaigns 1 --runs 2 --seed 1 --no-black-box --json --only";
    for (flag, is_hinted) in [("", true), ("--no-hints", false)] {
        let row = |name: &str| sandbox.run(&format!("{matrix} {name} {flag}")).json();
        let hunts = &row("drift-setting-enables-lease")["attempts"][0];
        assert_eq!(hunts["watched"]["differed"] != 0, is_hinted, "{hunts}");
        assert_eq!(hunts["unwatched"]["spent"]["runs"], 0);
        assert_eq!(row("direct-switch")["directed"][0].is_object(), is_hinted);
    }
    let rejected = sandbox.run(&format!("{matrix} no-dedup --env process"));
    assert_contains(&rejected.stderr, &["need --env sim"]);
}
