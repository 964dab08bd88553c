//! Corrupted files and full disks.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use perjury_inject::host::corruption::{self, Backup, Corruption};
use perjury_inject::host::supervisor::SupervisorCommand;
use perjury_nemesis::FilePattern;
use perjury_nemesis::{Damage, Node, stream};
use perjury_runner::FaultEffect;

use super::steps::Steps;
use super::{Outcome, Procedure};

/// An exit this soon after a node began to listen is a refusal to start.
const REFUSAL: Duration = Duration::from_secs(1);

/// How long a node keeps running after its disk has space again, so that it may append after a truncated record.
const AFTER_FULL: Duration = Duration::from_millis(300);

const REPORT_LIMIT: Duration = Duration::from_secs(5);

pub(super) struct Corrupt {
    node: Node,
    damage: Damage,
    seed: u32,
    /// Backups from the start of the fault, for [`Damage::StaleChunk`].
    earlier: Vec<Backup>,
    done: Option<Corruption>,
}

impl Corrupt {
    pub fn new(node: Node, damage: Damage, seed: u32) -> Self {
        Corrupt {
            node,
            damage,
            seed,
            earlier: Vec::new(),
            done: None,
        }
    }

    /// The data directory and the patterns of each of the node's programs.
    fn directories(&self, steps: &Steps) -> Result<Vec<(PathBuf, Vec<FilePattern>)>, String> {
        let node = self.node;
        steps.call(move |cluster| {
            let processes = cluster.layout.processes_of(node);
            processes
                .map(|process| {
                    (
                        process.data.clone(),
                        cluster.system_file.groups[process.group].corrupt.clone(),
                    )
                })
                .collect()
        })
    }

    fn damage(&mut self, steps: &Steps) -> Result<(), String> {
        steps.kill(self.node)?;
        let mut rng = stream(self.seed.into(), "corruption");
        let mut directories = self.directories(steps)?;
        let first = self.seed as usize % directories.len().max(1);
        directories.rotate_left(first);
        for (data, patterns) in directories {
            let done = corruption::corrupt(&data, &patterns, self.damage, &self.earlier, &mut rng);
            if !matches!(done, Ok(None)) {
                steps.mark_damaged(self.node)?;
                self.done =
                    done.map_err(|error| format!("cannot corrupt a file of {}: {error}", self.node))?;
                break;
            }
        }
        Ok(())
    }

    fn effect(&self) -> FaultEffect {
        match &self.done {
            Some(done) => FaultEffect::new(true, format!("{} of {}", done.what, self.node)),
            None => FaultEffect::new(
                false,
                format!(
                    "no file of {} that matches `corrupt` had anything to damage",
                    self.node
                ),
            ),
        }
    }
}

impl Procedure for Corrupt {
    fn inject(&mut self, steps: &Steps) -> Outcome {
        if self.damage != Damage::StaleChunk {
            return self.damage(steps).map(|()| self.effect());
        }
        for (data, patterns) in self.directories(steps)? {
            // The node is running, so a file may be gone by now.
            let files = patterns
                .iter()
                .flat_map(|pattern| corruption::find_files(pattern, &data));
            let files: BTreeSet<PathBuf> = files.collect();
            self.earlier
                .extend(files.iter().flat_map(|path| Backup::of(path)));
        }
        Ok(FaultEffect::default())
    }

    fn heal(&mut self, steps: &Steps) -> Outcome {
        let node = self.node;
        let error = (self.damage == Damage::StaleChunk)
            .then(|| self.damage(steps).err())
            .flatten();
        let mut effect = error.map_or_else(|| self.effect(), |why| FaultEffect::new(false, why));
        let Some(done) = self.done.take() else {
            return steps.start(node).map(|()| effect);
        };
        steps.begin_excuse(node)?;
        steps.start(node)?;
        if let Some(how) = steps.exit_within(node, REFUSAL)? {
            steps.kill(node)?;
            // With the file restored, the rest of the run has all its nodes.
            let is_restored = done.undo().unwrap_or(false);
            if is_restored {
                steps.start(node)?;
            }
            let then = if is_restored {
                "the file was restored"
            } else {
                "it stays down"
            };
            effect.evidence += &format!("; {node} refused to start ({how}), and {then}");
        }
        steps.end_excuse(node)?;
        if steps.exit_within(node, Duration::ZERO)?.is_some() {
            steps.retire(node)?;
        }
        Ok(effect)
    }
}

pub(super) struct FullDisk {
    node: Node,
}

impl FullDisk {
    pub fn new(node: Node) -> Self {
        FullDisk { node }
    }

    /// Fills or frees the disk, and returns how many writes failed since the last call.
    fn set(&self, steps: &Steps, is_full: bool) -> Result<u64, String> {
        let mut refused = 0;
        for index in steps.programs_of(self.node)? {
            steps.call(move |cluster| {
                cluster.programs.get_mut(index).refusals = (0, 0);
                cluster
                    .programs
                    .command_supervisor(index, SupervisorCommand::FullDisk(is_full))
            })?;
            steps.wait_until(REPORT_LIMIT, move |cluster| {
                cluster.programs.get(index).refusals.0 > 0 || !cluster.programs.is_running(index)
            })?;
            refused += steps.call(move |cluster| cluster.programs.get(index).refusals.1)?;
        }
        Ok(refused)
    }
}

impl Procedure for FullDisk {
    fn inject(&mut self, steps: &Steps) -> Outcome {
        steps.begin_excuse(self.node)?;
        self.set(steps, true).map(|_| FaultEffect::default())
    }

    /// Restarts a node whose writes failed, as an operator would: many systems stay read-only until then.
    fn heal(&mut self, steps: &Steps) -> Outcome {
        let node = self.node;
        let refused = self.set(steps, false)?;
        let evidence = match steps.exit_within(node, AFTER_FULL)? {
            Some(how) => format!("the disk of {node} was full, and {how}"),
            None if refused > 0 => format!("writes that failed on {node}: {refused}"),
            None => {
                return steps
                    .end_excuse(node)
                    .map(|()| FaultEffect::new(false, format!("{node} needed no more space")));
            }
        };
        steps.kill(node)?;
        steps.end_excuse(node)?;
        steps.start(node)?;
        Ok(FaultEffect::new(true, evidence))
    }
}
