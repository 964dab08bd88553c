//! Raft in the simulator: false positives, mutant detection, replay and shrinking.

use crate::simulator::campaigns;
use crate::size::size;

use campaigns::{campaign, hunt};
use perjury_nemesis::{Options as Planning, plan, stream};
use perjury_runner::{Fate, Options};
use perjury_simulator::{Draws, RunOptions, SCHEDULES, Schedule, Setup, Swarm, all_marks, run, shrink};

tests! {
    []: no_false_positives_under_any_nemesis,
        swarm_has_no_false_positives,
        no_false_positives_over_breaking_connections,
        every_mutant_is_detected_by_a_hunt_or_has_a_schedule,
        mutants_are_detected_without_their_hints,
        history_alone_reveals_client_visible_mutants,
        duplicate_responses_do_not_multiply_snapshot_chunks,
        swarm_runs_are_deterministic,
        disabled_swarm_dimensions_keep_their_base_values,
        shrunk_run_reproduces_the_violation_deterministically,
        message_log_is_complete_and_does_not_change_the_run,
        mutants_of_every_kind_are_detected,
        hunt_result_is_independent_of_thread_count,
        campaign_reports_unreached_marks,
        a_slow_state_machine_catches_up;
}

fn no_false_positives_under_any_nemesis() {
    let nemeses = [
        "none",
        "partition",
        "kill",
        "pause",
        "clock",
        "packets",
        "disk",
        "membership",
        "all",
    ];
    campaigns::assert_passes_under("raft", &nemeses);
}

fn swarm_has_no_false_positives() {
    let tally = campaigns::assert_no_false_positives(campaign("raft", size(10, 150)), 3);
    let wanted = [
        "BecameLeader",
        "SteppedDown",
        "Truncated",
        "SnapshotInstalled",
        "ConfigAppended",
        "HandedOver",
    ];
    assert!(
        tally.unreached_marks(wanted).is_empty(),
        "never reached: {:?}",
        tally.unreached_marks(wanted)
    );
}

fn no_false_positives_over_breaking_connections() {
    let swarm = campaign("raft", 1).swarm;
    let (mut lost, mut disconnects) = (0, 0);
    for seed in 500..size(503, 512) {
        let mut setup = swarm.draw_setup(seed).expect("a setup");
        setup.network_profile.connections = true;
        setup.network_profile.loss_ppm = 2_000;
        let wanted = RunOptions {
            transcript: Some((0, u64::MAX)),
            ..RunOptions::default()
        };
        let outcome = run(&setup, &wanted).expect("a valid setup");
        assert!(outcome.is_clean(), "seed {seed}: {:?}", outcome.violations);
        lost += outcome.packets.1;
        let breaks =
            |line: &&perjury_simulator::TranscriptLine| line.text.starts_with("loses its connection");
        disconnects += outcome.transcript.iter().filter(breaks).count();
    }
    assert!(
        lost > size(100, 1_000) && disconnects > size(20, 200),
        "{lost} packets lost, {disconnects} connections"
    );
}

fn every_mutant_is_detected_by_a_hunt_or_has_a_schedule() {
    // These have schedules in `systems/tests/protocols/raft`, or are the controls of `perjury probe`.
    const ELSEWHERE: &[&str] = &[
        "raft/log-check-vector-order",
        "raft/prevote-ignores-live-leader",
        "raft/checkquorum-disabled",
        "raft/amnesiac-rejoins-as-voter",
        "raft/lease-ignores-drift",
        "raft/lease-from-reply-time",
        "raft/lease-survives-transfer",
        "raft/new-voter-without-catchup",
        "raft/minority-accepts-writes",
        "raft/error-as-empty",
        "raft/no-readmission-after-heal",
    ];
    let schedules = SCHEDULES
        .iter()
        .map(|(_, text)| text.parse::<Schedule>().expect("a schedule"));
    let played: Vec<String> = schedules.flat_map(|schedule| schedule.convicts).collect();
    let hunted = |name: &&str| !ELSEWHERE.contains(name) && !played.iter().any(|one| one == name);
    campaigns::assert_detected(
        perjury_systems::raft::MUTANTS
            .iter()
            .map(|bug| bug.name)
            .filter(hunted),
        400,
    );
}

fn mutants_are_detected_without_their_hints() {
    let cases: &[(&str, &[(&str, &str)])] = &[
        ("double-vote", &[("prevote", "off")]),
        ("skip-prev-log-check", &[]),
        ("commit-old-term-by-count", &[]),
        ("append-ack-before-fsync", &[]),
        ("read-local-at-leader", &[]),
        ("install-older-snapshot", &[]),
        ("no-dedup", &[]),
        ("nondeterministic-apply", &[]),
        ("joint-checks-new-majority-only", &[]),
    ];
    for (mutant, settings) in campaigns::first(2, cases) {
        let mut campaign = campaign("raft", 300);
        campaign.swarm.base.mutant = Some((*mutant).to_owned());
        for (name, value) in *settings {
            campaign
                .swarm
                .base
                .settings
                .insert((*name).to_owned(), (*value).to_owned());
        }
        let tally = hunt(&campaign);
        assert!(
            tally.failed > 0,
            "{mutant}: reached and differed in {:?} runs",
            tally.mutant_runs
        );
    }
}

fn history_alone_reveals_client_visible_mutants() {
    for mutant in campaigns::first(
        1,
        ["read-local-at-any-node", "ack-before-commit", "apply-uncommitted"],
    ) {
        let mut campaign = campaign("raft", 300);
        campaign.invariants = false;
        campaign.swarm.base.mutant = Some(mutant.to_owned());
        let tally = hunt(&campaign);
        assert!(
            tally.found.iter().any(|found| found.violations[0].is_black_box()),
            "{mutant}: {tally:?}"
        );
    }
}

fn duplicate_responses_do_not_multiply_snapshot_chunks() {
    // If each duplicate response triggered the next chunk, traffic would grow exponentially (TFTP's Sorcerer's
    // Apprentice Syndrome).
    for seed in 0..size(1, 3) {
        let options = Options {
            time_limit_ms: 4_000,
            seed,
            ..Options::default()
        };
        let mut setup = Setup::new("raft", "append", options);
        for (name, value) in [
            ("snapshot-every", "20"),
            ("snapshot-keep", "0"),
            ("chunk-bytes", "16"),
        ] {
            setup.settings.insert(name.to_owned(), value.to_owned());
        }
        setup.network_profile.duplicate_ppm = 1_000_000;
        setup.max_events = 500_000;
        let nemesis = "kill,partition-one".parse().expect("a nemesis");
        let mut planning = Planning::new(5, 4_000);
        planning.interval_ms = Some(500);
        setup.plan = plan(&nemesis, &planning, &mut stream(seed, "nemesis")).expect("a plan");
        let outcome = run(&setup, &RunOptions::default()).expect("a valid setup");
        assert!(
            outcome.marks.contains_key("SnapshotInstalled"),
            "seed {seed} tests nothing"
        );
        assert!(outcome.is_clean(), "seed {seed}: {:?}", outcome.violations);
    }
}

fn swarm_runs_are_deterministic() {
    campaigns::assert_deterministic("raft");
}

fn disabled_swarm_dimensions_keep_their_base_values() {
    let mut swarm = campaign("raft", 1).swarm;
    swarm.draws = Draws::NONE;
    let setup = swarm.draw_setup(7).expect("a setup");
    assert_eq!(setup.options.nodes, 5);
    assert_eq!(
        (setup.settings, setup.network_profile),
        (swarm.base.settings, swarm.base.network_profile)
    );
}

fn shrunk_run_reproduces_the_violation_deterministically() {
    let mut campaign = campaign("raft", 300);
    campaign.swarm.base.mutant = Some("read-local-at-leader".to_owned());
    let tally = hunt(&campaign);
    let found = tally.found.first().expect("it is found");
    let small = shrink(
        &found.setup,
        true,
        campaigns::shrink_budget(),
        &|| false,
        &mut |_, _| {},
    )
    .expect("a valid setup")
    .expect("it fails");
    assert!(small.size.actions <= 5, "{:?}", small.setup);
    assert!(small.size.delivered < small.before.delivered);
    assert_eq!(small.property, found.property());
    let again = run(&small.setup, &RunOptions::default()).expect("a valid setup");
    assert_eq!(
        (again.hash, again.violations),
        (small.outcome.hash, small.outcome.violations)
    );
}

fn message_log_is_complete_and_does_not_change_the_run() {
    let options = Options {
        time_limit_ms: 10_000,
        seed: 11,
        ..Options::default()
    };
    let mut setup = Setup::new("raft", "cas", options);
    let nemesis = "packets".parse().expect("a nemesis");
    setup.plan = plan(&nemesis, &Planning::new(5, 10_000), &mut stream(11, "nemesis")).expect("a plan");
    let wanted = RunOptions {
        messages: true,
        ..RunOptions::default()
    };
    let with = run(&setup, &wanted).expect("a valid setup");
    let without = run(&setup, &RunOptions::default()).expect("a valid setup");
    assert_eq!((with.hash, with.events), (without.hash, without.events));
    assert_eq!(without.messages, None);
    let messages = with.messages.expect("the messages");
    let seen = |fate: Fate| -> u64 { messages.counts.iter().map(|counts| counts[fate as usize]).sum() };
    let [delivered, dropped, delayed, copies] = Fate::ALL.map(seen);
    assert_eq!(
        delivered + dropped + delayed,
        with.packets.0,
        "every packet is one of these"
    );
    assert!(
        dropped >= with.packets.1,
        "messages to stopped nodes also count as dropped"
    );
    assert!(delayed > 0 && copies > 0 && delivered > 0);
    assert!(messages.kinds.iter().any(|kind| kind == "Append"));
    assert!(messages.kept().is_sorted_by_key(|message| message.at));
}

fn mutants_of_every_kind_are_detected() {
    let bugs = [
        "raft/vote-not-durable",
        "raft/restart-resumes-leadership",
        "raft/commit-old-term-by-count",
        "raft/skip-prev-log-check",
        "raft/truncate-on-any-append",
        "raft/append-ack-before-fsync",
        "raft/snapshot-omits-sessions",
        "raft/read-local-at-any-node",
        "raft/no-dedup",
        "raft/nondeterministic-apply",
    ];
    campaigns::assert_detected(bugs, 30);
}

fn hunt_result_is_independent_of_thread_count() {
    let mutant =
        perjury_systems::registry::find_mutant("raft/log-check-index-before-term").expect("a known mutant");
    for keep_going in [false, true] {
        let mut campaign = campaign("raft", size(4, 40));
        campaign.swarm = Swarm::for_mutant(campaign.swarm.base, mutant);
        campaign.keep_going = keep_going;
        campaign.jobs = 1;
        let alone = hunt(&campaign);
        campaign.jobs = 3;
        let together = hunt(&campaign);
        assert_eq!(alone, together);
    }
}

fn campaign_reports_unreached_marks() {
    let tally = hunt(&campaign("raft", size(5, 60)));
    let all: Vec<&str> = all_marks("raft").map(|mark| mark.name).collect();
    assert!(
        tally.unreached_marks(all.iter().copied()).len() <= size(all.len() / 2, 3),
        "{:?}",
        tally.unreached_marks(all)
    );
    assert_eq!(tally.unreached_marks(["no-such-place"]).len(), 1);
}

fn a_slow_state_machine_catches_up() {
    campaigns::slow_state_machine_catches_up("raft");
}
