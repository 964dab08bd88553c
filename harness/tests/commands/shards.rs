//! Merged shards give the same result as the unsharded campaign.

use serde_json::Value;

use crate::framework::{Sandbox, USAGE};
use crate::size::size;

tests! {
    []: a_clean_hunt_has_the_same_counts_and_budgets,
        a_failing_hunt_has_the_same_failures,
        a_matrix_has_the_same_rows,
        incomplete_or_mismatched_shards_are_never_valid;
}

/// Removes fields that vary between runs, and rounds floats, whose last digit can change when they are parsed
/// twice.
fn normalize(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| !["run", "folder", "cpu_s"].contains(&name.as_str()));
            fields.values_mut().for_each(normalize);
        }
        Value::Array(values) => values.iter_mut().for_each(normalize),
        Value::Number(number) if number.is_f64() => {
            *value = number.as_f64().map(|number| number as f32).into()
        }
        _ => {}
    }
}

/// Runs `line` with and without shards, and returns the JSON lines, which must be equal.
#[track_caller]
fn assert_same_in_shards(line: &str, shards: u32) -> Value {
    let sandbox = Sandbox::new();
    for shard in 1..=shards {
        sandbox.run(&format!("{line} --shard {shard}/{shards}"));
    }
    let [whole, merged] = [line, "merge"].map(|line| {
        let outcome = sandbox.run(&format!("{line} --json"));
        assert!(matches!(outcome.exit, Some(0..=2)), "{}", outcome.stderr);
        let parse = |line: &str| line.parse::<Value>().expect("JSON");
        let mut rows = Value::from_iter(outcome.stdout.lines().map(parse));
        normalize(&mut rows);
        let notes = outcome.stderr.lines();
        let budgets = notes.filter(|line| line.starts_with("an operation took"));
        (outcome.exit, rows, String::from_iter(budgets))
    });
    assert_eq!(whole, merged);
    whole.1
}

fn a_clean_hunt_has_the_same_counts_and_budgets() {
    // Only the full size has the 20 runs that a budget needs.
    let runs = size(4, 26);
    let rows = assert_same_in_shards(&format!("hunt --runs {runs} --seed 1"), 3);
    assert_eq!(rows[0]["runs"], runs);
    let rows = assert_same_in_shards("hunt --nodes 1 --runs 2 --seed 18446744073709551615", 3);
    assert_eq!(rows[0]["runs"], 2);
}

fn a_failing_hunt_has_the_same_failures() {
    let hunt = size(
        "hunt --mutant raft/read-local-at-any-node --nodes 3 --runs 3 --seed 1",
        "hunt --mutant raft/read-local-at-leader --nodes 3 --runs 6 --seed 1",
    );
    assert_eq!(assert_same_in_shards(hunt, 2)[0]["failed"], 1);
    assert!(assert_same_in_shards(&format!("{hunt} --keep-going"), 2)[0]["failed"].as_u64() > Some(1));
}

fn a_matrix_has_the_same_rows() {
    let matrix = "matrix --only read-local,double-vote --campaigns 1 --runs 1 --seed 1";
    let rows = assert_same_in_shards(matrix, 2);
    assert!(rows[2].is_object(), "{rows}");
}

fn incomplete_or_mismatched_shards_are_never_valid(sandbox: &Sandbox) {
    let expect = |line: &str, exit, string: &str| sandbox.expect(line, exit, &[string]);
    let hunt = "hunt --nodes 1 --runs 4 --seed 1 --shard";
    expect("merge .", USAGE, "no shard results");
    expect("hunt --shard 1/2", USAGE, "needs --seed");
    expect(&format!("{hunt} 0/2"), USAGE, "expected 1 to 2");
    expect(&format!("{hunt} auto/2"), USAGE, "JOB_COMPLETION_INDEX");
    expect(&format!("JOB_COMPLETION_INDEX=0 {hunt} auto/2"), 0, "1-of-2");
    expect("merge", 2, "missing shards: 2");
    expect(&format!("SLURM_ARRAY_TASK_ID=2 {hunt} auto/2"), 0, "2-of-2");
    expect("merge . results", 0, "no violation in 4 runs");
    let mut campaigns = sandbox.path("results/runs/shards").read_dir().expect("shards");
    let campaign = campaigns.next().expect("a campaign").expect("an entry");
    let file = campaign.path().join("2-of-2.shard.jsonl");
    let text = std::fs::read_to_string(&file).expect("a file");
    let lines: Vec<_> = text.split_inclusive('\n').collect();
    for (changed, exit, string) in [
        (
            format!("\u{feff}{}\r\n", text.replace('\n', "\r\n")),
            0,
            "in 4 runs",
        ),
        (text[..text.len() - 60].to_owned(), 2, "unfinished shards: 2"),
        (String::new(), 2, "missing shards: 2"),
        (text.replace(lines[2], ""), USAGE, "the shard wrote 2"),
        (text.replace(lines[2], lines[1]), USAGE, "seed 2 instead of 4"),
        (text.replace(lines[2], "?\n"), USAGE, "line 3 is damaged"),
        (text.replace("\"runs\":4", "\"runs\":5"), USAGE, "runs is 4 and 5"),
        (
            text.replace("\"events\":", "\"events\":1"),
            USAGE,
            "the same build",
        ),
    ] {
        std::fs::write(&file, changed).expect("written");
        expect("merge", exit, string);
    }
}
