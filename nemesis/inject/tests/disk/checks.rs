//! The tests, and the loop that runs them over seeds and shrinks a failure.

use std::ops::Range;
use std::sync::Mutex;

use libtest_mimic::{Completion, Failed, Trial};
use perjury_inject::host::allowed;
use perjury_inject::host::supervisor::Tail;

use crate::generator::generate;
use crate::history::History;
use crate::operations::{self, Executor, Operation, PAGE, Via};
use crate::{ext4, node, tree};

/// Crashes mostly wait, so there are more threads than cores.
const THREADS: usize = 6;

type Check = fn(u64, &[Operation]) -> Result<(), String>;

pub fn trials() -> Vec<Trial> {
    let is_full = std::env::var_os("PERJURY_FULL_TESTS").is_some();
    let seeded = |name, allowed, check: Check, small, full| {
        trial(name, allowed, move || {
            run_seeds(name, check, if is_full { full } else { small })
        })
    };
    vec![
        seeded(
            "results_equal_a_native_folder",
            || Ok(()),
            equals_native,
            100,
            10_000,
        ),
        seeded(
            "crashes_keep_the_guarantees",
            || Ok(()),
            keeps_guarantees,
            42,
            2_100,
        ),
        seeded(
            "ext4_reaches_the_crash_states",
            ext4::allowed,
            ext4_reaches,
            7,
            700,
        )
        .with_ignored_flag(true),
        trial("each_kind_of_crash_loses_data", || Ok(()), each_kind_loses_data),
    ]
}

fn trial(
    name: &str,
    allowed: fn() -> Result<(), String>,
    test: impl FnOnce() -> Result<(), Failed> + Send + 'static,
) -> Trial {
    Trial::ignorable_test(name, move || {
        match allowed::disks()
            .and_then(|()| allowed::system_calls())
            .and_then(|()| allowed())
        {
            Ok(()) => test().map(|()| Completion::Completed),
            Err(reason) => Ok(Completion::ignored_with(reason)),
        }
    })
}

fn tails(seed: u64) -> [Tail; 7] {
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

fn equals_native(seed: u64, operations: &[Operation]) -> Result<(), String> {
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
    Ok(())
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

fn keeps_guarantees(seed: u64, operations: &[Operation]) -> Result<(), String> {
    let (tail, image) = crash(seed, operations)?;
    History::record(operations)
        .possible_commits(&image)
        .map(drop)
        .map_err(|error| format!("{tail:?}: {error}"))
}

fn ext4_reaches(seed: u64, operations: &[Operation]) -> Result<(), String> {
    let (tail, image) = crash(seed, operations)?;
    ext4::reproduce(operations, &History::record(operations), &image)
        .map_err(|error| format!("{tail:?}: {error}"))
}

/// A disk that loses nothing would pass the other tests.
fn each_kind_loses_data() -> Result<(), Failed> {
    let length = 64 * PAGE;
    let operations = [
        Operation::Write(1, (0, length), Via::Pwrite, 1),
        Operation::Mkdir("e".into()),
    ];
    for tail in tails(1) {
        let (_, image) = node::run(&operations, true, Some(tail))?;
        let kept = image.files[std::path::Path::new("b")]
            .0
            .iter()
            .filter(|byte| **byte != 0)
            .count();
        let expected = match tail {
            Tail::Torn | Tail::Pages(_) | Tail::Sectors(_) => 1..length,
            _ => 0..1,
        };
        if !expected.contains(&kept)
            || image.names.contains_key(std::path::Path::new("e")) == (tail == Tail::LostWithEntries)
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
    let (seeds, failures) = (
        Mutex::new(seeds(count)?),
        Mutex::new(std::collections::BTreeMap::new()),
    );
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                for seed in std::iter::from_fn(|| seeds.lock().unwrap().next()) {
                    if let Err(error) = check(seed, &generate(seed)) {
                        failures.lock().unwrap().insert(seed, error);
                    }
                }
            });
        }
    });
    let mut failures = failures.into_inner().unwrap();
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
        "seed {seed}, shrunk to:\n{}{error}\nrepeat: DISK_SEEDS={seed}..{} cargo test --workspace --test disk -- --include-ignored {name}\n{} more seeds failed: {:?}",
        steps.concat(), seed + 1, failures.len(), failures.keys().take(50).collect::<Vec<_>>()
    ).into())
}
