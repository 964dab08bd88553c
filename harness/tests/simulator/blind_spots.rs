//! For each exemption of an invariant, a mutant shows that a bug in the exempted state is still detected.
//!
//! The cases are the rows of `invariant-exemptions.md`: situation, exemption, mutant with settings, and report.

use crate::simulator::campaigns;

use perjury_simulator::{RunOptions, Setup, Swarm, run};
use perjury_systems::registry;
use perjury_systems::traitor::Lie;

tests! {
    []: mutants_are_detected_despite_each_invariant_exemption,
        bugs_that_need_rare_conditions_are_found,
        unhinted_hunts_find_these_mutants_only_through_one_feature_each;
}

/// The code spans of a table cell.
fn quoted(cell: &str) -> Vec<&str> {
    cell.split('`').skip(1).step_by(2).collect()
}

fn is_reported(bug: &str, settings: &[&str], report: &[&str]) -> bool {
    let mut swarm = campaigns::campaign_against(bug, 0).swarm;
    for setting in settings {
        let (name, value) = setting.split_once('=').expect("a setting");
        swarm.base.settings.insert(name.to_owned(), value.to_owned());
    }
    (1..=1_000).any(|seed| {
        let outcome = run(&swarm.draw_setup(seed).expect("a setup"), &RunOptions::default());
        let violations = outcome.expect("a valid setup").violations;
        let mut sentences = violations.iter().map(ToString::to_string);
        sentences.any(|sentence| report.iter().all(|words| sentence.contains(words)))
    })
}

fn mutants_are_detected_despite_each_invariant_exemption() {
    let page = include_str!("invariant-exemptions.md");
    let rows: Vec<&str> = page
        .lines()
        .filter(|line| line.starts_with('|'))
        .skip(2)
        .collect();
    assert!(rows.len() > 30);
    let mut unseen = Vec::new();
    for row in campaigns::first(2, rows) {
        let cells: Vec<&str> = row.split('|').collect();
        let (bug, report) = (quoted(cells[3]), quoted(cells[4]));
        if report.is_empty() || !is_reported(bug[0], &bug[1..], &report) {
            unseen.push(row);
        }
    }
    assert!(unseen.is_empty(), "{unseen:#?}");
}

fn bugs_that_need_rare_conditions_are_found() {
    let mutants = [
        "raft/idle-leader-drops-sessions",
        "raft/read-only-fast-path",
        "raft/restart-forgets-lease",
        "paxos/restart-forgets-lease",
        "raft/txn-not-rolled-back",
        "paxos/txn-rolled-back-in-order",
        "pbft/batch-checked-before-execution",
        "pbft/claims-counted-per-entry",
        "raft/torn-header-is-fatal",
        "raft/stale-record-replayed",
    ];
    campaigns::assert_detected(mutants, 400);
}

fn unhinted_hunts_find_these_mutants_only_through_one_feature_each() {
    type Disable = fn(&mut Setup);
    let cases: [(&str, Disable); 5] = [
        ("gossip/incarnation-from-uptime", |setup| {
            setup.network_profile.random_clock_start = false
        }),
        ("nwr/transfer-sends-one-page", |setup| {
            drop(setup.settings.remove("page-keys"))
        }),
        ("raft/drift-setting-enables-lease", |setup| {
            drop(setup.settings.remove("lease-drift-ppm"))
        }),
        ("raft/dedup-only-last-request", |setup| {
            setup.network_profile.late_request_ppm = None
        }),
        ("pbft/preprepare-from-backup", |setup| {
            setup.traitors.retain(|_, lie| *lie != Lie::Usurp)
        }),
    ];
    for (name, disable) in campaigns::first(1, cases) {
        let mut campaign = campaigns::campaign(name.split_once('/').expect(name).0, 1_000);
        campaign.swarm = Swarm::without_hints(campaign.swarm.base, registry::find_mutant(name).expect(name));
        let mut setup = campaigns::hunt(&campaign).found.pop().expect(name).setup;
        disable(&mut setup);
        assert!(
            run(&setup, &RunOptions::default()).expect(name).is_clean(),
            "{name}"
        );
    }
}
