//! Recovery is assessed against the healthy cluster's behaviour, regardless of how errors are worded.

use std::cell::Cell;

use perjury_nemesis::{Node, stream};
use perjury_runner::{Answer, Attempt, Failure, FinishedTest, PROBE_KEY, Receipt, exit};
use perjury_verdict::load::LoadSample;
use perjury_verdict::requests::Contact;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::answers::{rejected, success, unavailable, unknown};
use super::scenario::{END_MS, Scenario, plain, verdict_of};
use crate::size::size;

tests! {
    []: a_cluster_whose_leader_keeps_moving_is_valid,
        a_cluster_in_which_all_nodes_are_followers_has_not_recovered,
        follower_that_stops_serving_existing_keys_makes_the_verdict_unknown,
        followers_may_serve_only_the_probe,
        slow_starting_node_is_not_mistaken_for_a_follower,
        wording_and_node_names_change_no_verdict,
        load_and_value_size_excuse_timeouts_but_not_lasting_errors,
        a_stall_of_the_control_node_extends_the_deadline,
        every_write_variant_that_worked_must_recover,
        rejected_writes_do_not_excuse_reads_with_the_same_error,
        followers_that_serve_only_the_probe_may_name_a_new_leader,
        early_rejection_does_not_excuse_a_different_error,
        a_follower_that_serves_reads_may_fail_one_key_only_for_a_while,
        followers_may_serve_only_absent_keys,
        a_json_error_is_compared_by_its_message,
        followers_behind_an_older_driver_may_agree_on_a_new_leader,
        final_reads_go_to_each_follower_that_served_reads,
        a_redirected_final_read_may_succeed_at_its_responder_later;
}

/// A time by which all faults are healed, even if startup waited for followers.
const HEALED_MS: u64 = 3_500;

fn exit_code(error: impl Fn(u64, &Attempt) -> Option<Answer>) -> u8 {
    verdict_of(&Scenario::default().run(error)).exit_code
}

/// The exit code if the file has `leader`. Without it, a node that gives only server errors may be broken.
fn exit_code_with_leader(mut finished: FinishedTest) -> u8 {
    finished.test.reports_leader = true;
    verdict_of(&finished).exit_code
}

fn is_probe(attempt: &Attempt) -> bool {
    &*attempt.call.key == PROBE_KEY
}

fn a_cluster_whose_leader_keeps_moving_is_valid() {
    for (seed, rejection) in (0..size(30, 300)).zip([rejected(), unknown("503")].iter().cycle()) {
        let rng = &mut stream(seed, "leader");
        let (from_ms, term_ms) = (rng.random_range(0..3_000), rng.random_range(20..1_500));
        let until_ms = from_ms + term_ms * rng.random_range(2..9);
        let finished = Scenario::default().run(|now_ms, attempt| {
            let leader = (now_ms.clamp(from_ms, until_ms) - from_ms) / term_ms % 3 + 1;
            (u64::from(attempt.node.0) != leader).then(|| rejection.clone())
        });
        assert_eq!(exit_code_with_leader(finished), exit::VALID, "seed {seed}");
    }
}

fn a_cluster_in_which_all_nodes_are_followers_has_not_recovered() {
    let code = exit_code(|now_ms, attempt| (attempt.node != Node(1) || now_ms > HEALED_MS).then(rejected));
    assert_eq!(code, exit::VIOLATION);
}

fn follower_that_stops_serving_existing_keys_makes_the_verdict_unknown() {
    for workload in ["register", "txn-append"] {
        let run = |broken_ms| {
            let finished = Scenario::of(workload).run(|now_ms, attempt| {
                (attempt.node != Node(1) && (is_probe(attempt) || now_ms > broken_ms)).then(|| unknown("503"))
            });
            verdict_of(&finished).exit_code
        };
        assert_eq!(
            [run(u64::MAX), run(END_MS)],
            [exit::VALID, exit::UNKNOWN],
            "{workload}"
        );
    }
}

fn followers_may_serve_only_the_probe() {
    let code = exit_code(|_, attempt| (attempt.node != Node(1) && !is_probe(attempt)).then(rejected));
    assert_eq!(code, exit::VALID);
}

fn slow_starting_node_is_not_mistaken_for_a_follower() {
    for started_ms in [1_100, 1_700] {
        let code = exit_code(|now_ms, attempt| {
            (attempt.node == Node(2) && !(started_ms..HEALED_MS).contains(&now_ms)).then(rejected)
        });
        assert_eq!(code, exit::VIOLATION, "{started_ms}");
    }
}

fn wording_and_node_names_change_no_verdict() {
    let mut texts = [
        "timeout",
        "timed out",
        "deadline exceeded",
        "connection-refused",
        "not leader",
        "503 unavailable",
        "driver-timeout",
        "Zeitüberschreitung",
        "",
    ];
    for seed in 0..size(8, 80) {
        let rng = &mut stream(seed, "wording");
        texts.shuffle(rng);
        // Some drivers have one text for all errors.
        let (rejection, timeout) = (texts[0], texts[rng.random_range(0..4)]);
        let (leader, is_definite) = (rng.random_range(1..=3), rng.random());
        let run = |workload, is_stated: bool, hangs: &dyn Fn(u64, &Attempt) -> bool| {
            let mut scenario = Scenario::of(workload);
            scenario.external.probes_with_writes = workload == "queue";
            let finished = scenario.run_with(|now_ms, attempt| {
                let (error, contact, took_ms) = match hangs(now_ms, attempt) {
                    true => (timeout, Contact::NoResponse, 150),
                    false if attempt.node != Node(leader) => (rejection, Contact::Responded, 1),
                    false => return plain(success()),
                };
                let answer = match is_definite {
                    true => unavailable(error),
                    false => unknown(error),
                };
                let contact = if is_stated { contact } else { Contact::NotStated };
                (
                    answer,
                    Receipt {
                        contact,
                        ..Receipt::default()
                    },
                    took_ms,
                )
            });
            verdict_of(&finished).exit_code
        };
        let hung = |now_ms, attempt: &Attempt| now_ms > HEALED_MS && attempt.node == Node(leader % 3 + 1);
        let waits = |now_ms, attempt: &Attempt| {
            now_ms > END_MS && attempt.node == Node(leader) && attempt.call.f.name() == "dequeue"
        };
        for (is_stated, if_hung) in [(false, exit::UNKNOWN), (true, exit::VIOLATION)] {
            let codes = [
                run("register", is_stated, &|_, _| false),
                run("register", is_stated, &hung),
                run("queue", is_stated, &waits),
            ];
            assert_eq!(codes, [exit::VALID, if_hung, exit::UNKNOWN], "seed {seed}");
        }
    }
}

fn load_and_value_size_excuse_timeouts_but_not_lasting_errors() {
    for (error, expected) in [
        ("500 checksum mismatch", exit::VIOLATION),
        ("timeout", exit::UNKNOWN),
    ] {
        let mut finished = Scenario::default()
            .run(|now_ms, attempt| (now_ms > HEALED_MS && !is_probe(attempt)).then(|| unknown(error)));
        assert_eq!(verdict_of(&finished).exit_code, exit::VIOLATION);
        for (value_size, took_ms) in [(0, 500), (4_097, 15), (1 << 20, 500)] {
            finished.test.value_size = value_size;
            finished.load = vec![LoadSample {
                at: u64::MAX,
                late_ms: 0,
                took_ms,
            }];
            assert_eq!(verdict_of(&finished).exit_code, expected, "{error} {value_size}");
        }
    }
}

fn a_stall_of_the_control_node_extends_the_deadline() {
    let run = |stall_ms| {
        let scenario = Scenario {
            stall_ms,
            ..Scenario::default()
        };
        let finished = scenario.run(|now_ms, _| (END_MS..END_MS + 8_000).contains(&now_ms).then(rejected));
        verdict_of(&finished).exit_code
    };
    assert_eq!(
        [run(0..0), run(END_MS + 1_000..END_MS + 5_000)],
        [exit::VIOLATION, exit::VALID]
    );
}

fn every_write_variant_that_worked_must_recover() {
    let run = |broken_ms| {
        let finished = Scenario::default().run_with(|now_ms, attempt| {
            let variant = if attempt.call.writes() {
                now_ms as usize / 7 % 2
            } else {
                0
            };
            let answer = if variant == 1 && now_ms >= broken_ms {
                unknown("500")
            } else {
                success()
            };
            (
                answer,
                Receipt {
                    variant,
                    ..Receipt::default()
                },
                1,
            )
        });
        verdict_of(&finished)
    };
    assert_eq!(
        [0, u64::MAX].map(|ms| run(ms).exit_code),
        [exit::UNKNOWN, exit::VALID]
    );
    assert!(matches!(
        run(HEALED_MS).failures[..],
        [Failure::NoWriteAccepted { .. }]
    ));
}

fn rejected_writes_do_not_excuse_reads_with_the_same_error() {
    let code = exit_code(|now_ms, attempt| {
        let is_broken = now_ms > END_MS && !is_probe(attempt);
        (attempt.node != Node(1) && (attempt.call.writes() || is_broken)).then(|| unknown("500"))
    });
    assert_eq!(code, exit::VIOLATION);
}

fn followers_that_serve_only_the_probe_may_name_a_new_leader() {
    let code = exit_code(|now_ms, attempt| {
        let (leader, error) = if now_ms < END_MS {
            (1, "ask alpha")
        } else {
            (2, "ask beta")
        };
        (attempt.node != Node(leader) && !is_probe(attempt)).then(|| unknown(error))
    });
    assert_eq!(code, exit::VALID);
}

fn early_rejection_does_not_excuse_a_different_error() {
    let run = |broken_ms| {
        let reads = Cell::new(0);
        exit_code(|now_ms, attempt| {
            if attempt.node != Node(1) || is_probe(attempt) || attempt.call.writes() {
                None
            } else if now_ms > broken_ms {
                Some(unknown("500 bad checksum"))
            } else {
                (reads.replace(reads.get() + 1) % 2 == 0).then(|| unknown("429"))
            }
        })
    };
    assert_eq!([run(u64::MAX), run(HEALED_MS)], [exit::VALID, exit::VIOLATION]);
}

fn a_follower_that_serves_reads_may_fail_one_key_only_for_a_while() {
    let run = |repaired_ms| {
        exit_code(|now_ms, attempt| {
            let is_broken = (END_MS..repaired_ms).contains(&now_ms) && &*attempt.call.key == "k1";
            let error = if is_probe(attempt) {
                Some("503")
            } else {
                is_broken.then_some("500")
            };
            error.filter(|_| attempt.node == Node(2)).map(unknown)
        })
    };
    assert_eq!([run(END_MS + 2_000), run(u64::MAX)], [exit::VALID, exit::UNKNOWN]);
}

fn followers_may_serve_only_absent_keys() {
    let scenario = Scenario {
        empty_until_ms: HEALED_MS,
        ..Scenario::default()
    };
    let finished = scenario.run(|now_ms, attempt| {
        let has_data = now_ms >= HEALED_MS && !is_probe(attempt);
        (attempt.node != Node(1) && (attempt.call.writes() || has_data)).then(|| unknown("503"))
    });
    assert_eq!(verdict_of(&finished).exit_code, exit::UNKNOWN);
    assert_eq!(exit_code_with_leader(finished), exit::VALID);
}

fn a_json_error_is_compared_by_its_message() {
    for (body, later, expected) in [
        (r#"500 {"ok": false, "error": "X"}"#, "corrupt", exit::UNKNOWN),
        (
            r#"500 {"status": "error", "message": "X", "trace": "…"#,
            "corrupt",
            exit::UNKNOWN,
        ),
        (r#"503 {"error":"not_leader","leader":"X"}"#, "beta", exit::VALID),
    ] {
        let finished = Scenario::default().run(|now_ms, attempt| {
            let word = if now_ms < HEALED_MS { "alpha" } else { later };
            (attempt.node != Node(1)).then(|| unknown(&body.replace('X', word)))
        });
        assert_eq!(exit_code_with_leader(finished), expected, "{body}");
    }
}

fn followers_behind_an_older_driver_may_agree_on_a_new_leader() {
    let run = |later: [&str; 2]| {
        let finished = Scenario::default().run_with(|now_ms, attempt| {
            let error = match usize::from(attempt.node.0) {
                1 => return plain(success()),
                _ if now_ms < HEALED_MS => "not leader, try alpha",
                node => later[node - 2],
            };
            plain(unavailable(error))
        });
        verdict_of(&finished).exit_code
    };
    assert_eq!(run(["not leader, try beta"; 2]), exit::VALID);
    assert_eq!(
        run(["not leader, try beta", "not leader, try alpha"]),
        exit::UNKNOWN
    );
    assert_eq!(run(["no route to host"; 2]), exit::UNKNOWN);
}

fn final_reads_go_to_each_follower_that_served_reads() {
    let run = |broken_ms| {
        exit_code_with_leader(Scenario::default().run(|now_ms, attempt| match attempt.node.0 {
            1 => None,
            2 if !is_probe(attempt) && &*attempt.call.key != "k0" => {
                (now_ms > broken_ms).then(|| unknown("500 bad checksum"))
            }
            _ => Some(unknown("500 not leader")),
        }))
    };
    assert_eq!([run(u64::MAX), run(END_MS)], [exit::VALID, exit::UNKNOWN]);
}

fn a_redirected_final_read_may_succeed_at_its_responder_later() {
    let finished = Scenario::default().run_with(|now_ms, attempt| {
        let fails = (END_MS..END_MS + 1_000).contains(&now_ms) && !is_probe(attempt);
        let receipt = Receipt {
            responder: Some(Node(1)),
            ..Receipt::default()
        };
        (if fails { unknown("500") } else { success() }, receipt, 1)
    });
    assert_eq!(verdict_of(&finished).exit_code, exit::VALID);
}
