//! Counts the steps that nodes record, by kind.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};

use serde::Serialize;

use crate::datum::variant_name;

/// Each kind's name and count. Frequent kinds move to the front to speed up the search.
#[derive(Debug)]
pub(crate) struct StepCounts<Trace>(Vec<(Discriminant<Trace>, &'static str, u64)>);

impl<Trace: Serialize> StepCounts<Trace> {
    pub(super) fn new() -> Self {
        StepCounts(Vec::new())
    }

    pub(super) fn add_all(&mut self, traces: &[Trace]) {
        for trace in traces {
            let kind = discriminant(trace);
            let Some(index) = self.0.iter().position(|(known, ..)| *known == kind) else {
                self.0.push((kind, variant_name(trace), 1));
                continue;
            };
            self.0[index].2 += 1;
            if index > 0 && self.0[index].2 > self.0[index - 1].2 {
                self.0.swap(index, index - 1);
            }
        }
    }

    pub(crate) fn by_name(&self) -> BTreeMap<&'static str, u64> {
        self.0.iter().map(|(_, name, count)| (*name, *count)).collect()
    }
}
