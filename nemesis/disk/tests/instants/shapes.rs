//! The search by shape.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use perjury_disk::instants::{Candidate, Query, choose};
use perjury_disk::{Crash, PAGE, RecordedDisk, crash};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::script::{KINDS, STEP, Script, choose_any};

const BLOCK: [u8; 3 * PAGE as usize] = [1; 3 * PAGE as usize];

fn by_shape(disks: &[RecordedDisk], seed: u64) -> Vec<Candidate> {
    choose_any(disks, &[], &BTreeMap::new(), seed).by_shape
}

fn commit(script: &mut Script, count: usize) -> &mut Script {
    (0..count).fold(script, |script, _| script.append("wal", &[1; 300]).sync("wal"))
}

fn random_disk(seed: u64) -> RecordedDisk {
    let (mut script, mut rng) = (Script::default(), ChaCha8Rng::seed_from_u64(seed));
    for number in 0..20 {
        let path = ["log", "table"][rng.random_range(0..2)];
        match rng.random_range(0..6) {
            0 | 1 => script.sync(path),
            2 => script.rename(path, &format!("{number}.old")),
            3 => script.write(path, 0, &BLOCK),
            _ => script.append(path, b"record"),
        };
    }
    script.finish()
}

#[test]
fn every_image_without_random_choices_is_offered_and_no_kind_repeats_one() {
    for seed in 0..50 {
        let disks = [random_disk(seed)];
        let journal = &disks[0].periods[0].journal;
        let image = |at, kind| {
            let image = crash(journal, at, kind, 0).image;
            let files = image
                .names
                .iter()
                .map(|(name, file)| (name, &image.files[file].content));
            format!("{:?}", Vec::from_iter(files))
        };
        let (exact, mut offered) = (&KINDS[..3], BTreeSet::new());
        for Candidate { state, .. } in by_shape(&disks, seed) {
            if exact.contains(&state.kind) {
                assert!(
                    offered.insert((image(state.at, state.kind), state.kind)),
                    "seed {seed}: {state:?}"
                );
            } else {
                let needed = 1 + usize::from(state.kind == Crash::LosePages);
                assert!(state.pages(&disks).all.len() >= needed, "seed {seed}: {state:?}");
            }
        }
        let offered = BTreeSet::from_iter(offered.into_iter().map(|(image, _)| image));
        for record in &journal.records {
            for kind in exact {
                assert!(
                    offered.contains(&image(record.at, *kind)),
                    "seed {seed}: {kind:?} after {record:?}"
                );
            }
        }
    }
}

#[test]
fn candidates_are_allowed_and_trusted() {
    let mut disks = [random_disk(1), random_disk(2)];
    disks[1].periods[0].has_mapped_writes = true;
    disks[1].periods[0].span.end = STEP * 15;
    let (span, tried) = (STEP * 5..Duration::MAX, &BTreeMap::new());
    let chosen = choose(
        &disks,
        &Query {
            span,
            kinds: &KINDS[..2],
            values: &[],
            tried,
            seed: 0,
        },
    );
    assert!(!chosen.by_shape.is_empty());
    for Candidate { state, .. } in chosen.by_shape {
        assert!(
            state.kind == Crash::LoseData && (STEP * 5..STEP * 15).contains(&state.at),
            "{state:?}"
        );
    }
}

#[test]
fn runs_of_one_image_each_reach_every_kind_of_every_shape() {
    let (disks, mut tried) = ([random_disk(3)], BTreeMap::new());
    let mut missing = BTreeSet::from_iter(
        by_shape(&disks, 0)
            .into_iter()
            .map(|one| (one.shape, one.state.kind)),
    );
    for seed in 0..4 * missing.len() as u64 {
        let first = choose_any(&disks, &[], &tried, seed).by_shape.remove(0);
        *tried.entry(first.shape.clone()).or_default() += 1;
        missing.remove(&(first.shape, first.state.kind));
    }
    assert_eq!(missing, BTreeSet::new());
}

/// The pattern of a checkpoint in DuckDB.
#[test]
fn a_partial_overwrite_of_a_block_comes_first() {
    let mut script = Script::default();
    for _ in 0..10 {
        commit(&mut script, 50).write("db", PAGE, &BLOCK).sync("db");
        script.write("db", 0, &[1; 4096]).sync("db").rename("wal", "old");
    }
    let first = by_shape(&[script.finish()], 0).remove(0);
    assert_eq!(first.shape, "sync wal → overwrite db → crash → sync db");
    assert_eq!(first.state.kind, Crash::LosePages);
    let lost = first.state.lost_pages.iter().flatten().map(|page| page.number);
    assert_eq!(Vec::from_iter(lost), [1]);
}

/// The pattern of a follower in etcd. Its own snapshots have the same steps, except for the renames.
#[test]
fn the_middle_of_a_rare_procedure_comes_early() {
    let (mut script, mut window) = (Script::default(), Duration::ZERO..Duration::ZERO);
    for round in 0..40 {
        commit(&mut script, 20).write("db", PAGE, &BLOCK).sync("db");
        if round == 20 {
            script
                .append("tmp1", &BLOCK)
                .sync("tmp1")
                .rename("tmp1", "1.snap.db");
        }
        let (logged, snapshot) = (commit(&mut script, 1).now, format!("{round}.snap"));
        let saved = script.append(&snapshot, b"state").now;
        script.sync(&snapshot);
        if round == 20 {
            script.rename("1.snap.db", "db");
            window = logged..saved;
        }
    }
    let disks = [script.finish()];
    for seed in 0..10 {
        let rank = by_shape(&disks, seed)
            .iter()
            .position(|one| window.contains(&one.state.at));
        assert!(rank.is_some_and(|rank| rank < 8), "seed {seed}: {rank:?}");
    }
}
