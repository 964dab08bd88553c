//! Merged shards give the same result as the unsharded campaign.

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;

use crate::size::size;

struct Machine(tempfile::TempDir);

struct Printed {
    code: i32,
    out: String,
    err: String,
}

impl Machine {
    fn new() -> Self {
        Machine(tempfile::tempdir().expect("a folder"))
    }

    /// Runs a command line. Leading `NAME=VALUE` words are environment variables.
    fn run(&self, line: &str) -> Printed {
        let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
            .env_clear()
            .envs(line.split(' ').map_while(|word| word.split_once('=')))
            .args(line.split(' ').skip_while(|word| word.contains('=')))
            .current_dir(self.0.path())
            .output()
            .expect("the program runs");
        Printed {
            code: output.status.code().expect("an exit code"),
            out: String::from_utf8_lossy(&output.stdout).into_owned(),
            err: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    #[track_caller]
    fn expect(&self, line: &str, code: i32, words: &str) {
        let printed = self.run(line);
        let text = printed.out + &printed.err;
        assert!(
            printed.code == code && text.contains(words),
            "{line}: exit {}: {text}",
            printed.code
        );
    }

    fn file(&self, shard: &str) -> PathBuf {
        let mut campaigns = std::fs::read_dir(self.0.path().join("results/runs/shards")).expect("shards");
        let campaign = campaigns.next().expect("a campaign").expect("an entry");
        campaign.path().join(format!("{shard}.shard.jsonl"))
    }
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
    let machine = Machine::new();
    for shard in 1..=shards {
        machine.run(&format!("{line} --shard {shard}/{shards}"));
    }
    let [whole, merged] = [line, "merge"].map(|line| {
        let printed = machine.run(&format!("{line} --json"));
        assert!(printed.code <= 2, "{}", printed.err);
        let mut lines = printed
            .out
            .lines()
            .map(|line| line.parse::<Value>().expect("JSON"))
            .collect();
        normalize(&mut lines);
        let budgets = printed
            .err
            .lines()
            .filter(|line| line.starts_with("an operation took"));
        (printed.code, lines, budgets.collect::<String>())
    });
    assert_eq!(whole, merged);
    whole.1
}

#[test]
fn a_clean_hunt_has_the_same_counts_and_budgets() {
    // Only the full size has the 20 runs that a budget needs.
    let runs = size(4, 26);
    assert_eq!(
        assert_same_in_shards(&format!("hunt --runs {runs} --seed 1"), 3)[0]["runs"],
        runs
    );
    assert_eq!(
        assert_same_in_shards("hunt --nodes 1 --runs 2 --seed 18446744073709551615", 3)[0]["runs"],
        2
    );
}

#[test]
fn a_failing_hunt_has_the_same_failures() {
    let hunt = size(
        "hunt --mutant raft/read-local-at-any-node --nodes 3 --runs 3 --seed 1",
        "hunt --mutant raft/read-local-at-leader --nodes 3 --runs 6 --seed 1",
    );
    assert_eq!(assert_same_in_shards(hunt, 2)[0]["failed"], 1);
    assert!(assert_same_in_shards(&format!("{hunt} --keep-going"), 2)[0]["failed"].as_u64() > Some(1));
}

#[test]
fn a_matrix_has_the_same_rows() {
    let rows = assert_same_in_shards(
        "matrix --only read-local,double-vote --campaigns 1 --runs 1 --seed 1",
        2,
    );
    assert!(rows[2].is_object(), "{rows}");
}

#[test]
fn incomplete_or_mismatched_shards_are_never_valid() {
    let machine = Machine::new();
    let hunt = "hunt --nodes 1 --runs 4 --seed 1 --shard";
    machine.expect("merge .", 254, "no shard results");
    machine.expect("hunt --shard 1/2", 254, "needs --seed");
    machine.expect(&format!("{hunt} 0/2"), 254, "expected 1 to 2");
    machine.expect(&format!("{hunt} auto/2"), 254, "JOB_COMPLETION_INDEX");
    machine.expect(&format!("JOB_COMPLETION_INDEX=0 {hunt} auto/2"), 0, "1-of-2");
    machine.expect("merge", 2, "missing shards: 2");
    machine.expect(&format!("SLURM_ARRAY_TASK_ID=2 {hunt} auto/2"), 0, "2-of-2");
    machine.expect("merge . results", 0, "no violation in 4 runs");
    let file = machine.file("2-of-2");
    let text = std::fs::read_to_string(&file).expect("a file");
    let lines: Vec<_> = text.split_inclusive('\n').collect();
    for (changed, code, words) in [
        (
            format!("\u{feff}{}\r\n", text.replace('\n', "\r\n")),
            0,
            "in 4 runs",
        ),
        (text[..text.len() - 60].to_owned(), 2, "unfinished shards: 2"),
        (String::new(), 2, "missing shards: 2"),
        (text.replace(lines[2], ""), 254, "the shard wrote 2"),
        (text.replace(lines[2], lines[1]), 254, "seed 2 instead of 4"),
        (text.replace(lines[2], "?\n"), 254, "line 3 is damaged"),
        (text.replace("\"runs\":4", "\"runs\":5"), 254, "runs is 4 and 5"),
        (text.replace("\"events\":", "\"events\":1"), 254, "the same build"),
    ] {
        std::fs::write(&file, changed).expect("written");
        machine.expect("merge", code, words);
    }
}
