//! Counts the steps that nodes record, by kind.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};

use serde::Serialize;

use crate::datum::variant_name;

/// The kinds with their names and counts, the most frequent first, where it is found soonest.
#[derive(Debug)]
pub(crate) struct StepCounts<Trace>(Vec<(Discriminant<Trace>, &'static str, u64)>);

impl<Trace: Serialize> StepCounts<Trace> {
    pub(super) fn new() -> Self {
        StepCounts(Vec::new())
    }

    pub(super) fn add_all(&mut self, traces: &[Trace]) {
        for trace in traces {
            let kind = discriminant(trace);
            let Some(place) = self.0.iter().position(|(known, ..)| *known == kind) else {
                self.0.push((kind, variant_name(trace), 1));
                continue;
            };
            self.0[place].2 += 1;
            if place > 0 && self.0[place].2 > self.0[place - 1].2 {
                self.0.swap(place, place - 1);
            }
        }
    }

    pub(crate) fn by_name(&self) -> BTreeMap<&'static str, u64> {
        self.0.iter().map(|(_, name, count)| (*name, *count)).collect()
    }
}
