//! Logs, watches, queues and locks from other recorders, the results of updates, and the header of a run's history.

use super::models::expect;
use crate::framework::Sandbox;

tests! {
    []: a_consumer_may_start_after_a_message_only_if_a_poll_can_have_consumed_it,
        result_that_echoes_the_message_is_not_an_offset, lock_model_is_inferred_from_holders_and_tokens,
        the_results_of_updates_are_used_or_reported_as_unused,
        transaction_completion_must_match_its_invocation, sets_and_queues_need_evidence_of_their_updates,
        copied_history_is_checked_with_the_workload_in_its_header;
}

fn a_consumer_may_start_after_a_message_only_if_a_poll_can_have_consumed_it() {
    let sends = "0 send [[:send 4 10]] > [[:send 4 [0 10]]]; 0 send [[:send 4 11]] > [[:send 4 [1 11]]]";
    let (failed, skips) = (
        "2 poll [[:poll]] ! [[:poll]]",
        "1 subscribe [4]; 1 poll [[:poll]] > [[:poll {4 [[1 11]]}]]",
    );
    let aborted = |records| format!("{sends}; 2 txn [[:poll]] ! [[:poll {{4 [{records}]}}]]; {skips}");
    let twice = |more| {
        format!(
            "{sends}; 1 txn [[:poll] [:poll]] > [[:poll {{4 [[0 10] [1 11]]}}] [:poll {{4 [[1 11]]}}]]{more}"
        )
    };
    expect(&[
        (&format!("{failed}; {sends}; {skips}"), "", 1, "Lost write"),
        (
            &format!("{sends}; {failed}; {skips}"),
            "",
            2,
            "no poll returned 1",
        ),
        (&aborted("[0 10]"), "", 2, "no poll returned 1"),
        (&aborted("[0 99]"), "", 1, "Phantom message"),
        (&twice(""), "", 1, "Nonmonotonic poll"),
        (
            &twice(", :rebalance-log [{:type :revoked, :keys [4]}]"),
            "",
            0,
            "valid",
        ),
        (
            &twice(", :rebalance-log [{:type :revoked, :keys [5]}]"),
            "",
            1,
            "Nonmonotonic poll",
        ),
        (
            "0 send [[:send 4 10]] > [[:send 5 [0 10]]]",
            "",
            2,
            "does not support",
        ),
        ("0 txn [[:send 4 10]] > [[:poll {}]]", "", 2, "does not support"),
    ]);
}

fn result_that_echoes_the_message_is_not_an_offset() {
    let watched = "0 write 101 > 5; 1 watch 5 > [[5 101]]";
    expect(&[
        (
            "0 write 101 > 5; 0 write 102 > 6; 1 watch 5 > [[6 102]]",
            "",
            1,
            "Missed event",
        ),
        (watched, "", 0, "model watch"),
        ("0 write 101; 1 watch 5 > [[5 101]]", "", 2, "its own argument"),
        (
            "0 send 7 > -1; 0 send 8 > -1; 1 poll 0 > [[0 7] [1 8]]",
            "",
            0,
            "valid",
        ),
        ("0 write 101; 1 watch 5 > [[5 102]]", "", 1, "Phantom value"),
        (watched, "--check-limit 1ns", 2, "time limit"),
    ]);
}

fn lock_model_is_inferred_from_holders_and_tokens() {
    let turns = |first: &str, second: &str| {
        format!("0 acquire nil > {first}; 0 release nil; 1 acquire nil > {second}; 1 release nil")
    };
    let stolen = "0 acquire 1 > 7; 1 acquire 2 > 8; 0 release 1; 1 release 2";
    let stale = "0 acquire 1 > 8; 0 release 1; 1 acquire 2 > 7";
    let released_by_another = "0 acquire nil; 1 release nil; 2 acquire nil";
    expect(&[
        (
            "0 acquire 2; 0 release 2; 1 acquire 1; 1 release 1",
            "",
            0,
            "not checked as tokens",
        ),
        (stolen, "", 1, "Two holders"),
        (stolen, "--model fencing", 0, "always rose"),
        (stale, "", 1, "Stale fencing token"),
        (stale, "--model lock", 0, "were not checked"),
        (
            "0 acquire 1 > true; 1 acquire 2 > false; 0 release 1; 1 acquire 2 > true",
            "",
            0,
            "model lock",
        ),
        (
            "0 acquire 1; 0 release 1 ! nil; 1 acquire 2",
            "",
            2,
            "release had failed",
        ),
        (
            "0 acquire :a; 1 acquire :b; 0 release :a; 1 release :b; 1 acquire :a",
            "",
            2,
            "name locks",
        ),
        (released_by_another, "", 2, "anyone may release"),
        (released_by_another, "--model mutex", 0, "valid"),
        (
            "0 acquire nil > 5; 1 acquire nil > 0; 0 release nil",
            "",
            0,
            "valid",
        ),
        (
            "0 acquire :l > true; 1 acquire :l > true; 0 release :l; 1 release :l",
            "",
            2,
            "the same argument",
        ),
        (
            "0 acquire :a > 7; 0 acquire :a > 7; 0 release :a; 0 release :a; 1 acquire :b > 8",
            "",
            0,
            "valid",
        ),
        (
            "0 acquire nil > 7; 1 acquire nil; 0 release nil; 1 acquire nil > 8",
            "",
            2,
            "--results",
        ),
        (
            "0 acquire nil > {:ok true}; 1 acquire nil > {:ok false}; 0 release nil",
            "",
            0,
            "valid",
        ),
        (
            "0 acquire :a > 5; 0 renew :a > 5; 0 release :a; 1 acquire :b > 4",
            "",
            2,
            "no lease outlasted",
        ),
        (&turns("0", "1"), "", 0, "fenced-lock"),
        (&turns("\"7\"", "\"6\""), "", 1, "non-increasing"),
        (&turns("1", "1"), "", 2, "--results use"),
        (&turns("1", "1"), "--results use", 1, "non-increasing"),
        (&turns("1", "1"), "--results ignore", 0, "model mutex"),
    ]);
}

fn the_results_of_updates_are_used_or_reported_as_unused() {
    let (lost, deleted) = (
        "0 increment 1 > 1; 0 increment 1 > 2; 1 increment 1 > 2; 1 read nil > 3",
        "0 write 5; 0 delete nil > true",
    );
    let refused = "0 write 5; 1 cas [5 9] > false; 2 read nil > 5";
    expect(&[
        ("0 write 5; 1 cas [4 9] > false; 2 read nil > 5", "", 0, "valid"),
        ("0 write 5; 1 cas [4 9] > false; 2 read nil > 9", "", 1, "invalid"),
        (refused, "", 2, "only if the value differs"),
        (refused, "--results use", 1, "invalid"),
        (
            "0 write 5; 1 cas [4 9] > 0; 1 cas [5 6] > 1; 2 read nil > 6",
            "",
            0,
            "valid",
        ),
        ("0 write 5; 1 cas [4 9] > 0; 2 read nil > 5", "", 2, "--results"),
        (
            "0 write 5; 1 cas [4 9] > 5; 1 cas [5 6] > 5; 2 read nil > 6",
            "",
            2,
            "--results",
        ),
        ("0 write 1 > 2; 1 read nil > 2", "", 2, "different values"),
        (
            "0 write 1 > 2; 1 read nil > 1",
            "",
            0,
            "results of `write` were not checked",
        ),
        ("0 write 1 > 2; 1 read nil > 3", "", 1, "invalid"),
        (lost, "", 2, "the sum before or after"),
        (lost, "--results use", 1, "invalid"),
        (lost, "--results ignore", 0, "valid"),
        (
            "0 increment 1 > 0; 1 increment 1 > 1; 1 read nil > 2",
            "",
            0,
            "valid",
        ),
        (
            &format!("{deleted}; 1 delete nil > false; 1 write 6; 1 read nil > 6"),
            "",
            0,
            "valid",
        ),
        (
            &format!("{deleted}; 1 delete nil > true; 1 write 6; 1 read nil > 6"),
            "",
            2,
            "whether the key existed",
        ),
        (
            "0 enqueue 1 > false; 0 enqueue 2; 1 dequeue nil > 2; 1 dequeue nil > false",
            "--model total-queue",
            0,
            "valid",
        ),
        (
            "0 txn [[:w 1 5]]; 1 txn [[:r 1 nil]] > [[:r 1 5]]",
            "--results use",
            254,
            "--results applies only to",
        ),
    ]);
}

fn transaction_completion_must_match_its_invocation() {
    let after = |completed| {
        format!(
            "0 txn [[:w 1 5]]; 1 txn [[:r 1 nil]] > [[:r 1 5]]; 1 txn [[:w 2 6] [:r 1 nil]] > {completed}"
        )
    };
    expect(&[
        (&after("[[:w 2 6] [:r 1 5]]"), "", 0, "valid"),
        (&after("[[:w 2 6], [:r 1 5] [:w 3 7]]"), "", 0, "valid"),
        (&after("[[:w 2 6] [:w 1 7]]"), "", 2, "the values that it read"),
        (&after("[[:w 2 6] [:r 3 nil]]"), "", 2, "the values that it read"),
        (&after("[[:w 2 7] [:r 1 5]]"), "", 2, "completion omits"),
    ]);
}

fn sets_and_queues_need_evidence_of_their_updates() {
    let late = "0 add 1; 1 read nil > []; 1 read nil > [1]; 0 add 2";
    expect(&[
        (
            "0 add 1; 0 add 2; 1 read nil > [2]; 0 add 3 ! 3",
            "",
            1,
            "it is lost",
        ),
        (
            "0 add 1 ? 1; 1 read nil > []",
            "",
            2,
            "no update was acknowledged",
        ),
        (
            "0 increment 1 ? 1; 1 read nil > 0",
            "",
            2,
            "no update was acknowledged",
        ),
        (
            late,
            "--model set-full",
            0,
            "No read began after 1 acknowledged add",
        ),
        (
            &format!("{late}; 1 read nil > [2]"),
            "--model set-full",
            1,
            "it is lost",
        ),
        (
            "0 enqueue 1; 0 enqueue 2; 1 dequeue nil > 1",
            "",
            0,
            "No dequeue returned 1 acknowledged message",
        ),
        (
            "0 enqueue 1; 0 enqueue 2; 1 dequeue nil > 1; 1 dequeue nil ! nil",
            "",
            2,
            "never dequeued",
        ),
        (
            "0 enqueue 1; 1 drain nil > []; 1 dequeue nil > 1",
            "--model unordered-queue",
            1,
            "invalid",
        ),
    ]);
}

fn copied_history_is_checked_with_the_workload_in_its_header(sandbox: &Sandbox) {
    let test = "test --env sim --nodes 3 --time-limit 5s --nemesis none --seed 1 --store runs";
    let line = format!("{test} --workload txn-append --isolation read-committed");
    sandbox.expect(&line, 0, &["VALID"]);
    sandbox.write("copy.jsonl", sandbox.read("runs/latest/history.jsonl"));
    sandbox.expect(
        "check copy.jsonl --store again",
        0,
        &["read-committed: valid", "workload txn-append"],
    );
    sandbox.expect("check again/latest", 0, &["read-committed: valid"]);
    sandbox.expect(
        "check copy.jsonl --isolation serializable",
        0,
        &["serializable: valid"],
    );
    sandbox.edit("copy.jsonl", "txn-append", "txn-future");
    sandbox.expect("check copy.jsonl", 254, &["header", "txn-future", "--model"]);
    sandbox.expect("check copy.jsonl --model list-append", 0, &["valid"]);
}
