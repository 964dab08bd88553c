//! The search by value.

use std::collections::BTreeMap;
use std::time::Duration;

use perjury_disk::instants::{KnownValue, Pattern};
use perjury_disk::{Crash, Operation, RecordedDisk, Scope, crash};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::script::{END, STEP, Script, choose_any};

const TICK: Duration = Duration::from_nanos(1);

fn suspects(disks: &[RecordedDisk], values: &[KnownValue]) -> Vec<(Crash, Duration)> {
    let suspects = choose_any(disks, values, &BTreeMap::new(), 0).suspects;
    suspects
        .iter()
        .map(|one| (one.state.kind, one.state.at + TICK))
        .collect()
}

fn image_has(disk: &RecordedDisk, at: Duration, kind: Crash, text: &str) -> bool {
    let period = &disk.periods[0];
    crash(&period.journal, at, kind, 0)
        .image
        .files
        .values()
        .any(|file| {
            let all = 0..file.content.length();
            let parts = file
                .content
                .parts(&all)
                .map(|(part, source)| period.bytes(&part, source.unwrap()));
            String::from_utf8(Vec::from_iter(parts).concat())
                .unwrap()
                .contains(text)
        })
}

/// Appends values to two files in pieces, with syncs of every sort.
fn random_disk(rng: &mut ChaCha8Rng) -> RecordedDisk {
    let (mut script, mut buffers, mut slow) = (Script::default(), [Vec::new(), Vec::new()], Vec::new());
    for id in 0..30 {
        let index = rng.random_range(0..2);
        let (path, buffer) = (["a", "b"][index], &mut buffers[index]);
        let file = script.file(path);
        let scope =
            [Scope::File(file), Scope::Bytes(file, 0..1), Scope::Disk][rng.random_range(0..3)].clone();
        match rng.random_range(0..8) {
            0 => script.record(Operation::Sync(scope)),
            1 => {
                slow.push(id);
                script.record(Operation::SyncStart(id, scope))
            }
            2 if !slow.is_empty() => {
                script.record(Operation::SyncEnd(slow.remove(rng.random_range(0..slow.len()))))
            }
            _ => {
                buffer.extend(format!("{}_x", rng.random_range(100..110)).bytes());
                script.append(
                    path,
                    buffer.drain(..rng.random_range(1..=buffer.len())).as_slice(),
                )
            }
        };
    }
    script.finish()
}

#[test]
fn a_suspect_is_the_last_image_of_the_mildest_kind_in_which_a_majority_lacks_the_value() {
    let mut outcomes = BTreeMap::new();
    for seed in 0..400 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let disks = Vec::from_iter((0..=seed % 3).map(|_| random_disk(&mut rng)));
        let (text, known) = ("104_", STEP * rng.random_range(0..33));
        let count = |at, kind| {
            disks
                .iter()
                .filter(|disk| image_has(disk, at, kind, text))
                .count()
        };
        let holders = count(END, Crash::Kill);
        let expected = [Crash::Kill, Crash::LoseData].into_iter().find_map(|kind| {
            let mut ends = (1..34)
                .map(|step| STEP * step)
                .chain([END])
                .filter(|end| *end > known);
            Some((
                kind,
                ends.rfind(|end| holders > 0 && count(*end - TICK, kind) * 2 <= holders)?,
            ))
        });
        let value = KnownValue {
            known,
            ..Script::default().acknowledge(text, Duration::ZERO)
        };
        assert_eq!(
            suspects(&disks, &[value]),
            Vec::from_iter(expected),
            "seed {seed}"
        );
        *outcomes.entry(expected.map(|(kind, _)| kind)).or_insert(0) += 1;
    }
    assert!(
        outcomes.len() == 3 && outcomes.values().all(|count| *count > 30),
        "{outcomes:?}"
    );
}

#[test]
fn an_earlier_write_of_the_same_bytes_hides_nothing() {
    let guessed = Pattern::Guessed(vec![vec![9, 9], "7_".into()]);
    for pattern in [Pattern::Distinctive("7_".into()), guessed, Pattern::Unknown] {
        let mut script = Script::default();
        let first = script
            .append("log", b"7_")
            .sync("log")
            .acknowledge("7_", Duration::ZERO);
        let second = KnownValue {
            pattern,
            ..script.acknowledge("", script.now)
        };
        let written = script.append("log", b"7_").now;
        assert_eq!(
            suspects(&[script.finish()], &[first, second]),
            [(Crash::Kill, written)]
        );
    }
}

#[test]
fn a_frequent_cause_does_not_crowd_out_a_rare_one() {
    let (mut script, mut values) = (Script::default(), Vec::new());
    for number in 0..=100 {
        let text = format!("{number}_");
        values.push(script.acknowledge(&text, script.now));
        script.append(if number < 100 { "table" } else { "log" }, text.as_bytes());
    }
    let rare = (Crash::Kill, script.now);
    let suspects = suspects(&[script.finish()], &values);
    assert!(
        suspects.len() == 4 && suspects[..2].contains(&rare),
        "{suspects:?}"
    );
}
