//! The options of `perjury matrix` that affect the score.

use crate::cli::{perjury, text};

#[test]
fn no_hints_disables_mutant_settings_and_directed_schedules() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let matrix = |more: &str| {
        let command = format!("matrix --campaigns 1 --runs 2 --seed 1 --no-black-box --json --only {more}");
        perjury(folder.path(), &Vec::from_iter(command.split(' ')))
    };
    for (flag, is_hinted) in [("", true), (" --no-hints", false)] {
        let row = |name| -> serde_json::Value {
            serde_json::from_slice(&matrix(&format!("{name}{flag}")).stdout).expect("a row")
        };
        let hunts = &row("drift-setting-enables-lease")["attempts"][0];
        assert_eq!(hunts["watched"]["differed"] != 0, is_hinted, "{hunts}");
        assert_eq!(hunts["unwatched"]["spent"]["runs"], 0);
        assert_eq!(row("direct-switch")["directed"][0].is_object(), is_hinted);
    }
    assert!(text(&matrix("no-dedup --env process").stderr).contains("need --env sim"));
}
