//! Orders crash states so that every shape gets every useful kind of crash early, starting near rare and destructive steps.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::labels::{Shape, Track};
use super::steps::{Action, Step};
use super::{Candidate, Search, gaps};
use crate::PAGE;
use crate::crash::Crash;
use crate::recording::{CrashState, Page};

const MAX_SHAPES: usize = 500;
const MAX_CANDIDATES: usize = 4_000;

/// How often one instant is tried with a kind of crash that makes random choices.
const SEEDS: usize = 8;

/// Earlier images of a shape beyond this number make no difference.
const MAX_TRIED: u64 = 10_000;

/// The share of a step's interest that passes over each later step. What follows a destructive step often completes it.
const DECAY_AFTER: f64 = 0.8;
const DECAY_BEFORE: f64 = 0.5;

/// The interest of a step that destroys nothing, relative to one that does.
const HARMLESS: f64 = 0.3;

/// The score of a gap that is near nothing of interest. The highest is about 2.
const BASE_SCORE: f64 = 0.25;

/// The factor for a gap in the writing of a temporary file, which a recovery usually ignores.
const TEMPORARY: f64 = 0.4;

/// How many steps before a crash are searched for overwritten blocks.
const MAX_BLOCKS: usize = 256;

struct Offer {
    score: f64,
    state: CrashState,
    track: usize,
    /// The index of the next step.
    gap: usize,
}

impl Offer {
    /// Its crash, as the `round`th of its shape and kind.
    fn candidate(&self, search: &Search<'_>, shape: &str, round: usize) -> Candidate {
        let (track, mut state) = (&search.tracks[self.track], self.state.clone());
        if state.kind == Crash::LosePages && round == 0 {
            state.lost_pages = Some(self.block_headers(track)).filter(|pages| !pages.is_empty());
        }
        Candidate {
            state,
            shape: shape.to_owned(),
            disk: track.disk,
        }
    }

    /// The first page of each unsynced overwrite of several pages, where a block usually has its checksum. Few of a block's
    /// pages may have changed, so a random choice often keeps or loses all of those.
    fn block_headers(&self, track: &Track<'_>) -> BTreeSet<Page> {
        let recent = track.steps[..self.gap].iter().rev().take(MAX_BLOCKS);
        let unsynced = recent.filter(|step| step.action == Action::Overwrite && step.synced > self.state.at);
        let header = |step: &Step| {
            let bytes = step
                .bytes
                .as_ref()
                .filter(|bytes| bytes.end - bytes.start > PAGE)?;
            Some(Page {
                disk: track.disk,
                file: step.file,
                number: bytes.start / PAGE,
            })
        };
        unsynced.filter_map(header).collect()
    }
}

/// The offers of one shape and one kind of crash, the best first.
#[derive(Default)]
struct Queue {
    offers: Vec<Offer>,
    taken: usize,
    /// Its share of the shape's images in earlier runs.
    earlier: usize,
}

fn is_random(kind: Crash) -> bool {
    matches!(kind, Crash::TearAtSector | Crash::LosePages)
}

impl Queue {
    fn is_exhausted(&self) -> bool {
        self.taken
            >= self.offers.len()
                * if is_random(self.offers[0].state.kind) {
                    SEEDS
                } else {
                    1
                }
    }

    /// Falls steeply with each image, but less so if a random choice may have missed the bug.
    fn priority(&self) -> f64 {
        let (best, round) = (&self.offers[0], (1 + self.earlier + self.taken) as f64);
        best.score / (round * round * if is_random(best.state.kind) { 1.0 } else { round })
    }
}

fn best(queues: &mut BTreeMap<Crash, Queue>) -> Option<&mut Queue> {
    let open = queues.values_mut().filter(|queue| !queue.is_exhausted());
    open.max_by(|one, other| one.priority().total_cmp(&other.priority()))
}

/// 1 for something that occurs once, and slowly less.
fn rarity(count: usize) -> f64 {
    1.0 / (count.max(1) as f64).sqrt().sqrt()
}

/// For each gap of a track, how near it is to rare and destructive steps.
fn nearness(search: &Search<'_>, track: &Track<'_>) -> Vec<f64> {
    let pass = |carried: f64, index: usize, decay: f64| {
        let [_, previous, label] = track.shapes[index];
        let risk = if track.steps[index].action.destroys() {
            1.0
        } else {
            HARMLESS
        };
        let own = label.map_or(0.0, |label| risk * rarity(search.labels.counts[label]));
        own.max(if previous == label {
            carried
        } else {
            carried * decay
        })
    };
    let mut nearness = vec![0.0; track.shapes.len()];
    for index in 0..track.steps.len() {
        nearness[index + 1] = pass(nearness[index], index, DECAY_AFTER);
    }
    let mut ahead = 0.0;
    for index in (0..track.steps.len()).rev() {
        ahead = pass(ahead, index, DECAY_BEFORE);
        nearness[index] += ahead * DECAY_BEFORE;
    }
    nearness
}

/// The steps on files that are created, synced at most once, and then renamed.
fn temporary_steps(steps: &[Step]) -> Vec<usize> {
    let (mut created, mut found) = (BTreeMap::new(), Vec::new());
    for (index, step) in steps.iter().enumerate() {
        match step.action {
            Action::Create => _ = created.insert(step.file, Vec::new()),
            Action::Rename => {
                let own: Vec<usize> = created.remove(&step.file).unwrap_or_default();
                if own
                    .iter()
                    .filter(|index| steps[**index].action == Action::Sync)
                    .count()
                    <= 1
                {
                    found.extend(own);
                }
            }
            _ => _ = created.entry(step.file).and_modify(|own| own.push(index)),
        }
    }
    found
}

fn queues(
    search: &Search<'_>,
    suspects: &[Candidate],
    rng: &mut ChaCha8Rng,
) -> BTreeMap<Shape, BTreeMap<Crash, Queue>> {
    let mut counts: BTreeMap<Shape, usize> = BTreeMap::new();
    for shape in search.tracks.iter().flat_map(|track| &track.shapes) {
        *counts.entry(*shape).or_default() += 1;
    }
    let mut seen = BTreeSet::from_iter(
        suspects
            .iter()
            .map(|suspect| (suspect.state.at, suspect.state.kind)),
    );
    let mut shapes: BTreeMap<Shape, BTreeMap<Crash, Queue>> = BTreeMap::new();
    for (number, track) in search.tracks.iter().enumerate() {
        let mut interest = nearness(search, track);
        for (interest, shape) in interest.iter_mut().zip(&track.shapes) {
            *interest += BASE_SCORE * (1.0 + rarity(counts[shape]));
            *interest *= rng.random_range(0.9..1.0);
        }
        for index in temporary_steps(&track.steps) {
            interest[index] *= TEMPORARY;
        }
        gaps::crashes(search, track, |gap, state, weight| {
            if seen.insert((state.at, state.kind)) {
                let (shape, score) = (track.shapes[gap], weight * interest[gap]);
                let queue = shapes.entry(shape).or_default().entry(state.kind).or_default();
                queue.offers.push(Offer {
                    score,
                    state,
                    track: number,
                    gap,
                });
            }
        });
    }
    for queue in shapes.values_mut().flat_map(BTreeMap::values_mut) {
        queue
            .offers
            .sort_by(|one, other| other.score.total_cmp(&one.score));
    }
    shapes
}

/// The candidates of all shapes, without the suspects.
pub(super) fn candidates(
    search: &Search<'_>,
    suspects: &[Candidate],
    rng: &mut ChaCha8Rng,
) -> Vec<Candidate> {
    let mut shapes = Vec::new();
    for (shape, mut queues) in queues(search, suspects, rng) {
        let name = search.labels.describe(shape);
        // Earlier runs took the kinds in about the same order, so this run continues where they stopped.
        for _ in 0..search
            .query
            .tried
            .get(&name)
            .map_or(0, |tried| MAX_TRIED.min(*tried))
        {
            if let Some(queue) = best(&mut queues) {
                queue.earlier += 1;
            }
        }
        shapes.push((
            best(&mut queues).map_or(0.0, |queue| queue.priority()),
            name,
            queues,
        ));
    }
    shapes.sort_by(|one, other| other.0.total_cmp(&one.0));
    shapes.truncate(MAX_SHAPES);
    let (quota, mut ranked) = (MAX_CANDIDATES / shapes.len().max(1), Vec::new());
    for (_, shape, mut queues) in shapes {
        let earlier: usize = queues.values().map(|queue| queue.earlier).sum();
        for images in earlier..earlier + quota {
            let Some(queue) = best(&mut queues) else { break };
            let offer = &queue.offers[queue.taken % queue.offers.len()];
            let candidate = offer.candidate(search, &shape, queue.earlier + queue.taken);
            // Several kinds at one instant often show the same, so other shapes get their turn between them.
            ranked.push((queue.priority() / (1.0 + images as f64).sqrt(), candidate));
            queue.taken += 1;
        }
    }
    ranked.sort_by(|one, other| other.0.total_cmp(&one.0));
    ranked.into_iter().map(|(_, candidate)| candidate).collect()
}
