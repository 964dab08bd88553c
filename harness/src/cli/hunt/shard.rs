//! Sharded hunts. Each shard writes one line per run, and `merge` tallies the lines as a single machine would tally its runs.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use perjury_simulator::{RunSummary, Shard, Tally};
use serde::{Deserialize, Serialize};

use super::{HuntOptions, report_campaign};
use crate::cli::interrupt::{InterruptGuard, is_interrupted};
use crate::cli::shards::{MergeArgs, ShardSet};
use crate::cli::{CommandError, Outcome};

/// A run in a shard's file. The names of its marks would be most of the line, so each is written only once in a file.
#[derive(Serialize, Deserialize)]
pub struct RunLine {
    run: RunSummary,
    /// Marks that no earlier run of the file reached.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    new_marks: Vec<String>,
    /// A bit for each mark named so far, in Base64.
    marks: String,
}

/// The marks that a file has named so far.
#[derive(Default)]
pub struct MarkNames(Vec<&'static str>);

impl MarkNames {
    pub fn encode(&mut self, run: &RunSummary) -> RunLine {
        let mut new_marks = Vec::new();
        let mut bits = Vec::new();
        for mark in &run.marks {
            let index = self.0.iter().position(|known| known == mark).unwrap_or_else(|| {
                new_marks.push((*mark).to_owned());
                self.0.push(mark);
                self.0.len() - 1
            });
            bits.resize(self.0.len().div_ceil(8), 0_u8);
            bits[index / 8] |= 1 << (index % 8);
        }
        RunLine {
            run: run.clone(),
            new_marks,
            marks: STANDARD_NO_PAD.encode(bits),
        }
    }

    fn decode(&mut self, mut line: RunLine) -> Result<RunSummary, base64::DecodeError> {
        // A few short names, which the tally needs until the program ends.
        self.0
            .extend(line.new_marks.into_iter().map(|name| &*name.leak()));
        let bits = STANDARD_NO_PAD.decode(line.marks)?;
        let is_set = |index: &usize| {
            bits.get(index / 8)
                .is_some_and(|byte| byte >> (index % 8) & 1 == 1)
        };
        line.run.marks = (0..self.0.len())
            .filter(is_set)
            .map(|index| self.0[index])
            .collect();
        Ok(line.run)
    }
}

/// Counts the runs of all shards in the order of their seeds, and reports as `hunt` does.
pub fn merge(args: &MergeArgs, shards: ShardSet) -> Outcome {
    let options: HuntOptions = shards.options()?;
    let campaign = options.campaign(1)?;
    let elapsed = shards.elapsed();
    let _armed = InterruptGuard::new(|| say!("interrupted: reporting what was merged"))?;
    let mut tally = Tally::new(&campaign.swarm);
    let mut files: BTreeMap<u32, (u64, MarkNames)> = BTreeMap::new();
    for record in shards.into_records() {
        let (shard, line) = record?;
        let refuse = |problem: String| CommandError::Usage(format!("shard {shard}: {problem}"));
        let (index, names) = files.entry(shard.number()).or_default();
        let run = names
            .decode(line)
            .map_err(|error| refuse(format!("its coverage marks are corrupt: {error}")))?;
        let expected = campaign.first_seed.wrapping_add(shard.global_index(*index));
        if run.seed != expected {
            return Err(refuse(format!("found seed {} instead of {expected}", run.seed)));
        }
        // A shard's first run is repeated too: that shows whether it was made by the same program.
        let keep = tally.count_run(&run);
        if keep || *index == 0 {
            let found = campaign.repeat_run(&run).map_err(|error| refuse(error.0))?;
            tally.found.extend(found.filter(|_| keep));
        }
        *index += 1;
        if is_interrupted() || !(campaign.keep_going || tally.is_clean()) {
            break;
        }
    }
    report_campaign(&options, Shard::WHOLE, &tally, elapsed, &args.store, args.json)
}
