//! The tests, and the loop that runs them over seeds and shrinks a failure.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Mutex;

use libtest_mimic::Failed;
use perjury_inject::host::failpoints::Instrumentation;
use perjury_inject::host::supervisor::Tail;

use super::generator::generate;
use super::history::History;
use super::operations::{self, Executor, Operation, PAGE, Via};
use super::{node, real, tree};
use crate::framework::Test;
use crate::framework::needs::{CRASH_STATES, Need};
use crate::size::sizes;

/// Crashes mostly wait, so there are more threads than cores.
const THREADS: usize = 6;

/// Returns what it has shown.
type Check = fn(u64, &[Operation]) -> Result<String, String>;

tests! {
    [CRASH_STATES]: each_kind_of_crash_loses_data;
    ..[
        seeded("results_equal_a_native_folder", equals_native, 100),
        seeded("crashes_keep_the_guarantees", keeps_guarantees, 42),
        seeded("unsynced_data_outlives_its_process", outlives_process, 24),
        seeded("crash_states_occur_on_real_file_systems", is_real, 7).needs(&[Need::Probe(real::allowed)]).manual(),
    ];
}

/// A test of this many sequences, or of a third of them at the quick size.
pub fn seeded(name: &'static str, check: Check, count: u64) -> Test {
    test!(name, move || run_seeds(
        name,
        check,
        sizes(count / 3, count, count)
    ))
    .needs(&[CRASH_STATES])
}

pub fn tails(seed: u64) -> [Tail; 7] {
    [
        Tail::Lost,
        Tail::LostWithEntries,
        Tail::LostDuringFsync,
        Tail::LostAfterStall,
        Tail::Torn,
        Tail::Pages(seed),
        Tail::Sectors(seed),
    ]
}

fn equals_native(seed: u64, operations: &[Operation]) -> Result<String, String> {
    let operations = [operations, &[Operation::ReadTree]].concat();
    let (results, below) = node::run(&operations, seed % 2 == 1, None)?;
    let parent = tempfile::tempdir().unwrap();
    let mut native = Executor::new(&operations::prepare(parent.path()));
    native.skips_syncfs = true;
    for (operation, ours) in operations.iter().zip(results) {
        let expected = native.execute(operation);
        if ours != expected {
            let [ours, expected] =
                [ours, expected].map(|result| result.map_or_else(|error| error, |text| format!("ok {text}")));
            return Err(format!(
                "{operation:?} differs\n  ours: {ours}\n  native: {expected}"
            ));
        }
    }
    let expected = tree::read(&native.root).unwrap();
    if below != expected {
        return Err(format!(
            "the folder below the mount differs\n  ours:{below}\n  native:{expected}"
        ));
    }
    Ok("equal to a native folder".to_owned())
}

fn crash(seed: u64, operations: &[Operation]) -> Result<(Tail, tree::Tree), String> {
    let tails = tails(seed);
    let tail = tails[seed as usize % tails.len()];
    let result = node::run(
        operations,
        tail == Tail::LostWithEntries || seed % 2 == 1,
        Some(tail),
    );
    Ok((tail, result.map_err(|error| format!("{tail:?}: {error}"))?.1))
}

fn keeps_guarantees(seed: u64, operations: &[Operation]) -> Result<String, String> {
    let (tail, image) = crash(seed, operations)?;
    History::record(operations)
        .possible_commits(&image)
        .map(|_| "within the guarantees".to_owned())
        .map_err(|error| format!("{tail:?}: {error}"))
}

/// Two kills before the last fsync change nothing in what a power failure leaves.
fn outlives_process(_: u64, operations: &[Operation]) -> Result<String, String> {
    let is_plain = |one: &&Operation| {
        matches!(
            one,
            Operation::Write(_, _, Via::Pwrite | Via::Append | Via::Dsync, _)
                | Operation::Truncate(..)
                | Operation::Fsync(_)
        )
    };
    let (writes, last) = (
        Vec::from_iter(operations.iter().filter(is_plain).cloned()),
        [Operation::Fsync(2)],
    );
    let (_, expected) = node::run(&[&writes[..], &last].concat(), false, Some(Tail::Lost))?;
    let parent = tempfile::tempdir().unwrap();
    let (root, options) = (
        operations::prepare(parent.path()),
        Instrumentation {
            page_cache: true,
            ..Instrumentation::default()
        },
    );
    for (operations, crash) in [(&writes[..], None), (&[], None), (&last, Some(Tail::Lost))] {
        node::run_in(&root, operations, &options, crash)?;
    }
    match tree::read(&root).unwrap() {
        image if image == expected => Ok("as without the kills".to_owned()),
        image => Err(format!("after kills:{image}\n  without:{expected}")),
    }
}

fn is_real(seed: u64, operations: &[Operation]) -> Result<String, String> {
    let (tail, image) = crash(seed, operations)?;
    real::reproduce(operations, tail, &image).map_err(|error| format!("{tail:?}: {error}"))
}

/// A disk that loses nothing would pass the other tests.
fn each_kind_of_crash_loses_data() -> Result<(), Failed> {
    let length = 64 * PAGE;
    let operations = [
        Operation::Write(1, (0, length), Via::Pwrite, 1),
        Operation::Mkdir("e".into()),
    ];
    for tail in tails(1) {
        let (_, image) = node::run(&operations, true, Some(tail))?;
        let kept = image.files[Path::new("b")]
            .0
            .iter()
            .filter(|byte| **byte != 0)
            .count();
        let expected = match tail {
            Tail::Torn | Tail::Pages(_) | Tail::Sectors(_) => 1..length,
            _ => 0..1,
        };
        if !expected.contains(&kept)
            || image.names.contains_key(Path::new("e")) == (tail == Tail::LostWithEntries)
        {
            return Err(format!("{tail:?} left:{image}").into());
        }
    }
    Ok(())
}

fn seeds(count: u64) -> Result<Range<u64>, Failed> {
    let Ok(text) = std::env::var("DISK_SEEDS") else {
        return Ok(0..count);
    };
    let range = text
        .split_once("..")
        .and_then(|(start, end)| Some(start.parse().ok()?..end.parse().ok()?));
    range
        .filter(|range| !range.is_empty())
        .ok_or_else(|| format!("DISK_SEEDS is {text:?}; expected a range such as 0..100").into())
}

fn run_seeds(name: &str, check: Check, count: u64) -> Result<(), Failed> {
    let (seeds, results) = (Mutex::new(seeds(count)?), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                for seed in std::iter::from_fn(|| seeds.lock().unwrap().next()) {
                    let result = check(seed, &generate(seed));
                    results.lock().unwrap().push((seed, result));
                }
            });
        }
    });
    let (mut counts, mut failures) = (BTreeMap::new(), BTreeMap::new());
    for (seed, result) in results.into_inner().unwrap() {
        match result {
            Ok(shown) => *counts.entry(shown).or_insert(0) += 1,
            Err(error) => _ = failures.insert(seed, error),
        }
    }
    for (shown, count) in counts {
        eprintln!("{count:6} sequences: {shown}");
    }
    let Some((seed, mut error)) = failures.pop_first() else {
        return Ok(());
    };
    let mut operations = generate(seed);
    for size in [16, 8, 4, 2, 1, 1] {
        for start in (0..operations.len()).step_by(size).rev() {
            let mut shorter = operations.clone();
            shorter.drain(start..operations.len().min(start + size));
            if let Err(new) = check(seed, &shorter) {
                (operations, error) = (shorter, new);
            }
        }
    }
    let steps: Vec<_> = (1..)
        .zip(operations)
        .map(|(step, operation)| format!("  {step}. {operation:?}\n"))
        .collect();
    Err(format!(
        "seed {seed}, shrunk to:\n{}{error}\nrepeat: DISK_SEEDS={seed}..{} cargo test --workspace --test harness -- --include-ignored {name}\n{} more seeds failed: {:?}",
        steps.concat(), seed + 1, failures.len(), failures.keys().take(50).collect::<Vec<_>>()
    ).into())
}
