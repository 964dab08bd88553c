//! Replicates the state machine through one locked file of commands, which is linearizable however the nodes die.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};

use crate::conformance::case::Case;
use crate::conformance::request::{Command, Reply, Request, Versions};
use crate::conformance::state::State;
use crate::conformance::{os, truth};

pub struct Replica {
    node: usize,
    /// The case's folder, which has the journal.
    folder: PathBuf,
    log: File,
    applied_bytes: u64,
    state: State,
}

impl Replica {
    pub fn open(case: &Case, node: usize, folder: &Path, shared: &Path) -> std::io::Result<Self> {
        let mut options = OpenOptions::new();
        Ok(Replica {
            node,
            folder: folder.to_owned(),
            log: options
                .create(true)
                .read(true)
                .append(true)
                .open(shared.join("log"))?,
            applied_bytes: 0,
            state: State::new(case.clone()),
        })
    }

    pub fn execute(&mut self, request: Request) -> std::io::Result<(Reply, Versions)> {
        let mut log =
            Flock::lock(self.log.try_clone()?, FlockArg::LockExclusive).map_err(|(_, errno)| errno)?;
        let mut text = String::new();
        log.seek(SeekFrom::Start(self.applied_bytes))?;
        self.applied_bytes += log.read_to_string(&mut text)? as u64;
        // A line that a kill cut off was never acknowledged.
        for command in text.lines().filter_map(|line| serde_json::from_str(line).ok()) {
            self.state.apply(&command);
        }
        let command = Command {
            request,
            node: self.node,
            at_ms: os::uptime().as_millis() as u64,
            random: os::random(),
        };
        // The journal comes first, so that no kill leaves a bug's effect unrecorded.
        let (reply, records) = self.state.apply(&command);
        for record in &records {
            truth::record(&self.folder, record);
        }
        if !command.request.is_read() {
            let line = format!("\n{}", serde_json::to_string(&command)?);
            log.write_all(line.as_bytes())?;
            self.applied_bytes += line.len() as u64;
        }
        Ok((reply, self.state.versions(&command.request.key)))
    }
}
