//! Models and their detection: no operation is skipped, and an unchecked history is never valid.

use std::fs::File;

use crate::framework::{Outcome, Sandbox};

tests! {
    []: transaction_function_names_do_not_weaken_the_check, non_transactional_operations_are_not_skipped,
        valid_requires_that_something_was_checked,
        transactions_take_every_level_an_initial_value_and_a_time_limit,
        an_option_without_an_effect_is_an_error, stored_run_rejects_file_only_options,
        drains_and_batches_account_for_every_message, every_bank_read_is_checked_against_the_total,
        eventually_consistent_sets_and_counters_are_checked_by_final_reads,
        kafka_histories_of_jepsen_and_maelstrom_are_checked, echoes_and_ids_of_maelstrom_are_checked;
}

/// A history in EDN. Operations are separated by `;` and run one after the other. Each is `PROCESS FUNCTION ARGUMENT`,
/// then `>` (ok), `?` (info) or `!` (fail) with the result; without these, it succeeds and repeats its argument.
/// `wait` lets 10 s pass.
pub fn history(operations: &str) -> String {
    let (mut text, mut time) = (String::new(), 0_u64);
    for operation in operations.split(';').map(str::trim) {
        if operation == "wait" {
            time += 10_000_000_000;
            continue;
        }
        let marks = [(" > ", "ok"), (" ? ", "info"), (" ! ", "fail")];
        let split = marks
            .iter()
            .find_map(|(mark, kind)| Some((operation.split_once(mark)?, *kind)));
        let call = split.map_or(operation, |((call, _), _)| call);
        let [process, f, argument] = call.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{operation} is not an operation");
        };
        let completion = split.map_or(("ok", argument), |((_, result), kind)| (kind, result));
        for (kind, value) in [("invoke", argument), completion] {
            time += 1_000_000;
            text +=
                &format!("{{:process {process}, :type :{kind}, :f :{f}, :time {time}, :value {value}}}\n");
        }
    }
    text
}

/// Checks each history with its options, and expects the exit code and a part of the output. The code must be the same
/// with a job summary, with a report and a store, and from standard input.
pub fn expect(cases: &[(&str, &str, i32, &str)]) {
    let sandbox = Sandbox::new();
    let mut failures = Vec::new();
    for &(operations, options, code, expected) in cases {
        sandbox.write("history.edn", history(operations));
        for way in [
            "check history.edn",
            "GITHUB_STEP_SUMMARY=summary.md check history.edn",
            "check history.edn --store runs --report page.html",
            "check -",
        ] {
            let mut command = sandbox.command("perjury", &format!("{way} {options}"));
            if way == "check -" {
                command.stdin(File::open(sandbox.path("history.edn")).expect("opened"));
            }
            let Outcome { exit, output, .. } = sandbox.spawn(&mut command).wait();
            if exit != Some(code) || !output.contains(expected) {
                let problem = format!("{exit:?}, not {code} with {expected:?}");
                failures.push(format!("{operations}\n{way} {options}: {problem}\n{output}"));
                break;
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn transaction_function_names_do_not_weaken_the_check() {
    let fractured = "0 write [[:w 1 5] [:w 2 6]]; 1 read [[:r 1 nil] [:r 2 nil]] > [[:r 1 5] [:r 2 nil]]";
    let read = |result| format!("0 write [[:w 1 5]]; 1 read [[:r 1 nil] [:r 2 nil]] > {result}");
    let (fresh, stale) = (read("[[:r 1 5] [:r 2 nil]]"), read("[[:r 1 nil] [:r 2 nil]]"));
    let long_names = "0 txn [[:write 1 5] [:write 2 6]]; 1 txn [[:read 1 nil] [:read 2 nil]] > [[:read 1 5] [:read 2 nil]]";
    expect(&[
        (fractured, "", 1, "model rw-register"),
        (fractured, "--isolation serializable", 1, "Not serializable"),
        (fractured, "--model long-fork", 2, "rw-register"),
        (&fresh, "", 0, "model long-fork"),
        (&fresh, "--isolation serializable", 0, "serializable: valid"),
        (&read("[[:r 1 5] [:r 2 9]]"), "", 1, "Not snapshot-isolation"),
        (&stale, "", 2, "--isolation"),
        (&stale, "--isolation strict-serializable", 1, "invalid"),
        (&stale, "--model long-fork", 0, "valid"),
        (long_names, "--isolation serializable", 1, "Not serializable"),
        (
            "0 commit [[:append 1 5]]; 1 commit [[:r 1 nil]] > [[:r 1 []]]",
            "",
            1,
            "model list-append",
        ),
    ]);
}

fn non_transactional_operations_are_not_skipped() {
    let with = |other| format!("0 txn [[:w 1 5]]; {other}; 1 txn [[:r 1 nil]] > [[:r 1 5]]");
    expect(&[
        (&with("2 read nil > 9"), "", 2, "not a transaction"),
        (&with("2 truncate nil"), "", 2, "not a transaction"),
        (
            &with("2 txn [[:r 1 nil]] > nil"),
            "",
            2,
            "the values that it read",
        ),
        (&with("2 truncate nil ! nil"), "", 0, "valid"),
        (
            "0 txn [[:w 1 5]]; 2 write [1 7]; 1 txn [[:r 1 nil]] > [[:r 1 7]]",
            "",
            2,
            "not a transaction",
        ),
    ]);
}

fn valid_requires_that_something_was_checked() {
    let unobserved = "observes the state";
    expect(&[
        ("0 write 1; 0 write 2", "", 2, unobserved),
        ("0 write 1; 1 read nil ? nil; 2 read nil ! nil", "", 2, unobserved),
        ("0 write 1; 1 read nil", "--nil-read unknown", 0, "valid"),
        ("0 write nil; 1 read nil", "", 2, "no value"),
        ("0 enqueue 1; 0 dequeue nil ! nil", "", 2, unobserved),
        ("0 acquire nil ! nil", "", 2, unobserved),
        (
            "0 txn [[:append 1 5]]; 0 txn [[:append 1 6]]",
            "",
            2,
            "read anything",
        ),
        ("0 txn [[:r 1 nil]]", "", 2, "no value"),
        ("0 txn []", "", 2, "unknown"),
        (
            "0 txn [[:append 1 5] [:append 2 5]] > [[:append 1 5]]; 1 txn [[:r 2 nil]]",
            "",
            2,
            "completion omits",
        ),
        ("0 write 1; 0 write nil; 1 read nil", "", 0, "valid"),
        ("0 write 1; 0 write nil; 1 read nil > 1", "", 1, "invalid"),
        (
            "0 write 1; 0 cas [1 nil]; 1 read nil; 1 cas [nil 2]",
            "",
            0,
            "valid",
        ),
    ]);
}

fn transactions_take_every_level_an_initial_value_and_a_time_limit() {
    let fractured = "0 txn [[:w 1 5] [:w 2 5]]; 1 txn [[:r 1 nil] [:r 2 nil]] > [[:r 1 0] [:r 2 5]]";
    expect(&[
        (fractured, "--isolation read-committed", 2, "--initial"),
        (
            fractured,
            "--isolation read-committed --initial null",
            1,
            "nobody wrote",
        ),
        (
            fractured,
            "--initial 0 --isolation monotonic-atomic-view",
            0,
            "valid",
        ),
        (
            fractured,
            "--initial 0 --isolation read-atomic",
            1,
            "read key 1 = 0",
        ),
        (
            fractured,
            "--initial 0 --isolation serializable --check-limit 1ns",
            2,
            "time limit was reached",
        ),
        (
            "0 txn [[:append 1 5]]; 1 txn [[:r 1 nil]]",
            "--initial 0",
            254,
            "start empty",
        ),
    ]);
}

fn an_option_without_an_effect_is_an_error() {
    let (register, queue) = ("0 write 1; 1 read nil > 1", "0 enqueue 1; 1 dequeue nil > 1");
    let lists = "0 txn [[:append 1 5]]; 1 txn [[:r 1 nil]] > [[:r 1 [5]]]";
    expect(&[
        (
            register,
            "--isolation serializable",
            254,
            "--isolation applies only to",
        ),
        (register, "--overdrafts", 254, "--overdrafts applies only to"),
        (register, "--total 5", 254, "--total applies only to"),
        (register, "--keys values", 254, "--keys values does not apply"),
        (
            register,
            "--model stack",
            254,
            "none of this history's operations",
        ),
        (
            "0 read [1 nil] > [1 2]",
            "--keys field",
            254,
            "--keys field does not apply",
        ),
        (queue, "--initial 1", 254, "--initial applies only to"),
        (queue, "--nil-read absent", 254, "--nil-read applies only to"),
        (lists, "--keys values", 254, "--keys applies only to"),
        (lists, "--model rw-register", 254, "list-append"),
        (
            "0 read nil > {0 5, 1 5}",
            "--isolation serializable",
            254,
            "checked as bank",
        ),
    ]);
}

fn stored_run_rejects_file_only_options(sandbox: &Sandbox) {
    sandbox.expect("test --system om --nodes 4 --seed 1", 0, &["VALID"]);
    sandbox.expect("check latest", 0, &["valid"]);
    sandbox.expect("check latest --store again --report page.html", 0, &["saved in"]);
    sandbox.expect("check latest --model register", 254, &["no client history"]);
    sandbox.expect("test --env sim --nodes 3 --time-limit 3s --seed 1", 0, &["VALID"]);
    for option in [
        "--in-order",
        "--keys field",
        "--overdrafts",
        "--format edn",
        "--isolation serializable",
    ] {
        let name = option.split(' ').next().expect("a name");
        sandbox.expect(&format!("check latest {option}"), 254, &[name]);
    }
}

fn drains_and_batches_account_for_every_message() {
    let after = |rest| format!("0 enqueue 1; 0 enqueue 2; {rest}");
    let reversed = after("1 dequeue nil > [2 1]");
    let duplicated = after("1 dequeue nil > 2; 1 drain nil > [2 1]");
    expect(&[
        (&after("1 drain nil > [1]"), "", 1, "2 was acknowledged"),
        (
            &after("1 drain nil > []"),
            "--model total-queue",
            1,
            "2 messages are lost",
        ),
        (&after("1 drain nil ! nil; 2 drain nil > [1 2]"), "", 0, "valid"),
        (&after("1 drain nil ? nil; 2 drain nil > [1 2]"), "", 0, "valid"),
        (&after("1 drain nil ? [1]; 2 drain nil > [2]"), "", 0, "valid"),
        (
            &after("1 drain nil ? nil; 2 drain nil > [2]"),
            "",
            2,
            "may have removed",
        ),
        (
            &after("1 drain nil > [1]; 2 drain nil > [2]"),
            "",
            2,
            "left one behind",
        ),
        (&after("1 dequeue nil ? nil; 2 drain nil > [2]"), "", 0, "valid"),
        (
            &after("1 dequeue nil ? nil; 2 drain nil > []"),
            "",
            1,
            "at most 1",
        ),
        (&after("1 drain nil > 2"), "", 2, "not a list"),
        (
            &after("1 dequeue nil > [1 2]; 1 dequeue nil > []"),
            "",
            0,
            "valid",
        ),
        (&after("1 dequeue nil > [1 2 3]"), "", 1, "invalid"),
        (&reversed, "--model fifo-queue", 1, "2 overtook 1"),
        (&reversed, "--model unordered-queue", 0, "valid"),
        (&duplicated, "", 1, "--model total-queue"),
        (&duplicated, "--model total-queue", 0, "valid"),
        (
            &after("1 drain nil > [1 2 3]"),
            "--model total-queue",
            1,
            "3 was dequeued",
        ),
        (
            &after("1 dequeue nil > 1"),
            "--model total-queue",
            2,
            "not dequeued",
        ),
        ("0 enqueue [1 2]; 1 dequeue nil > [1 2]", "", 0, "valid"),
        (
            "0 enqueue [1 2]; 1 dequeue nil > 1",
            "",
            2,
            "one enqueue for each",
        ),
    ]);
}

fn every_bank_read_is_checked_against_the_total() {
    let bank = |first, second| {
        format!("0 read nil > {first}; 0 transfer {{:from 0, :to 1, :amount 5}}; 1 read nil > {second}")
    };
    let even = "{0 50, 1 50}";
    expect(&[
        (&bank(even, "{0 45}"), "", 1, "total of 45 in 1 account"),
        (&bank(even, "{1 100}"), "", 0, "total of 100"),
        (&bank(even, "{0 44.5, 1 55.50}"), "", 0, "total of 100"),
        (&bank(even, "{0 44.51M, 1 55.5M}"), "", 1, "total of 100.01"),
        (
            &bank(even, "{0 33.333333333333336, 1 66.66666666666667}"),
            "",
            0,
            "valid",
        ),
        (
            &bank(even, "{0 -0.5, 1 100.5}"),
            "",
            1,
            "negative balance of -0.5",
        ),
        (&bank("[50 50]", "[45 50]"), "", 1, "total of 95"),
        (
            &bank(even, "{0 :locked, 1 55}"),
            "",
            2,
            "operation 2 (line 5) read",
        ),
        (&bank(even, "nil"), "", 2, "operation 2 (line 5) read"),
        (&bank(even, even), "--total 100.0", 0, "valid"),
        (&bank(even, even), "--total 120", 1, "instead of 120"),
        (&bank(even, even), "--total much", 254, "expected a number"),
        (
            &(bank(even, even) + "; 0 deposit 5; 0 read nil > {0 55, 1 50}"),
            "",
            2,
            "neither a transfer",
        ),
        (
            "0 transfer {:from 0, :to 1, :amount 5}; 1 read nil > {0 45, 1 50}",
            "",
            2,
            "--total",
        ),
    ]);
}

fn eventually_consistent_sets_and_counters_are_checked_by_final_reads() {
    let counter = |last| format!("0 add 2; 1 read nil > 0; 0 add 3; 2 read nil > 2; {last}");
    let converged = counter("1 read nil > 5, :final? true");
    expect(&[
        (
            "0 broadcast 1; 1 read nil > []; wait; 2 read nil > [1 1]",
            "",
            0,
            "model broadcast",
        ),
        (
            "0 broadcast 1; wait; 1 read nil > []; 2 read nil > [1]",
            "",
            1,
            "lost",
        ),
        (
            "0 broadcast 1; 1 read nil > [7]; wait; 2 read nil > [1]",
            "",
            1,
            "phantom",
        ),
        (
            "0 broadcast 1; 1 read nil > [1]; wait; 1 read nil ? nil",
            "",
            2,
            "unknown",
        ),
        (
            "0 broadcast 1; 1 read nil > []; 2 read nil > [1], :final? true",
            "",
            0,
            "valid",
        ),
        (
            "0 add 1; 1 read nil > []; wait; 2 read nil > [1]",
            "",
            0,
            "model set",
        ),
        (&converged, "", 0, "model g-counter"),
        (
            &counter("1 read nil > 3, :final? true"),
            "",
            1,
            "increments are lost",
        ),
        (&counter("1 read nil ? nil, :final? true"), "", 2, "no final read"),
        (
            &counter("1 read nil > 9; 1 read nil > 5, :final? true"),
            "",
            1,
            "at most 5",
        ),
        (&converged, "--model counter", 1, "invalid"),
        (&counter("wait; 1 read nil > 5"), "", 2, "--model g-counter"),
        (&counter("wait; 1 read nil > 5"), "--model pn-counter", 0, "valid"),
        (&counter("2 read nil > 5"), "", 1, "invalid"),
    ]);
}

fn kafka_histories_of_jepsen_and_maelstrom_are_checked() {
    let send =
        |offset, message| format!("0 send [[:send \"k\" {message}]] > [[:send \"k\" [{offset} {message}]]]");
    let poll = |records: &str| format!("1 poll [[:poll]] > [[:poll {{\"k\" [{records}]}}]]");
    let log = |rest: &[&str]| {
        format!(
            "{}; {}; {}; 1 assign [\"k\"]; {}",
            send(0, 7),
            send(1, 8),
            send(3, 9),
            rest.join("; ")
        )
    };
    let (first, all) = (poll("[0 7]"), poll("[0 7] [1 8] [3 9]"));
    let crossed = "2 txn [[:send 1 5] [:poll]] > [[:send 1 [0 5]] [:poll {1 [[0 5]]}]]";
    expect(&[
        (
            &log(&[&first, &poll("[1 8] [3 9]"), "2 crash nil ? nil"]),
            "",
            0,
            "model kafka",
        ),
        (&log(&[&send(3, 4), &all]), "", 1, "Inconsistent offset"),
        (&log(&[&first, &poll("[3 9]")]), "", 1, "Lost write"),
        (&log(&[&poll("[1 8] [3 9]")]), "", 1, "Lost write"),
        (
            &log(&["3 poll [[:poll]] ? [[:poll]]", &poll("[1 8] [3 9]"), &poll("")]),
            "",
            2,
            "no poll returned",
        ),
        (&log(&[&all, &first]), "", 1, "Nonmonotonic poll"),
        (
            &log(&[&all, "1 assign []", "1 assign [\"k\"]", &first]),
            "",
            0,
            "valid",
        ),
        (
            &log(&[&all, "1 assign [\"k\"], :seek-to-beginning? true", &first]),
            "",
            0,
            "valid",
        ),
        (&log(&["1 subscribe [\"k\"]", &all, &first]), "", 0, "valid"),
        (&log(&[&first]), "", 2, "no poll returned 2"),
        (&log(&[&first, &poll("")]), "", 2, "no poll returned 2"),
        (
            &log(&[&poll("[0 7] [1 8] [3 9] [4 2]")]),
            "",
            1,
            "Phantom message",
        ),
        (&log(&[&all, &poll("4")]), "", 2, "does not support"),
        (&log(&[&all, crossed]), "", 1, "sent itself"),
    ]);
}

fn echoes_and_ids_of_maelstrom_are_checked() {
    expect(&[
        (
            "0 echo \"a\" > {:type \"echo_ok\", :echo \"a\"}",
            "",
            0,
            "model echo",
        ),
        (
            "0 echo \"a\" > {:type \"echo_ok\", :echo \"b\"}",
            "",
            1,
            "invalid",
        ),
        ("0 echo \"a\" ? \"a\"", "", 2, "unknown"),
        ("0 generate nil > [1 2]; 1 generate nil > [1 2]", "", 1, "2 times"),
    ]);
}
