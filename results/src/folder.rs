//! Reading a run's folder.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use perjury_nemesis::Node;
use perjury_verdict::{FaultRecord, Notice, Observations, Phase, RunOutcome, VerdictRecord};

use crate::agreement::AgreementRecord;
use crate::crash_states::CRASHES_FILE;
use crate::error::StoreError;
use crate::evidence::Evidence;
use crate::files::{read_json, read_versioned, write_json};
use crate::gossip::GossipRecord;
use crate::history::read_history;
use crate::layout::{
    AGREEMENT, CLUSTER, FAULTS, GOSSIP, HISTORY, JUNIT, LIKELIHOOD, MESSAGES, NODES, OBSERVATIONS, REPORT,
    RunLock, TEST, VERDICT,
};
use crate::likelihood::LikelihoodRecord;
use crate::logs::{self, NodeLog};
use crate::record::{SCHEMA, TestRecord};

/// The state of a stored run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    /// The run has ended and has a verdict.
    Finished(RunOutcome),
    /// The run is in progress.
    Running,
    /// The control node died before reaching a verdict. The history can still be checked.
    Killed,
}

impl RunState {
    /// A short label for tables.
    pub fn word(self) -> &'static str {
        match self {
            RunState::Finished(outcome) => outcome.word(),
            RunState::Running => "running",
            RunState::Killed => "killed",
        }
    }

    /// Whether the run is anything other than valid. Pruning can keep such runs.
    pub fn is_failure(self) -> bool {
        self != RunState::Finished(RunOutcome::Valid)
    }
}

/// A run's folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunFolder {
    path: PathBuf,
}

impl RunFolder {
    /// Refers to the folder at `path`. Nothing is read or validated yet.
    pub fn at(path: impl Into<PathBuf>) -> Self {
        RunFolder { path: path.into() }
    }

    /// The folder's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of the HTML report, which may not exist.
    pub fn report_path(&self) -> PathBuf {
        self.path.join(REPORT)
    }

    /// The path of the JUnit file, which may not exist.
    pub fn junit_path(&self) -> PathBuf {
        self.path.join(JUNIT)
    }

    /// The path of the history.
    pub fn history(&self) -> PathBuf {
        self.path.join(HISTORY)
    }

    /// The path of a node's log.
    pub fn node_log(&self, node: Node) -> PathBuf {
        self.path.join(NODES).join(format!("{node}.log"))
    }

    /// Splits the folder's name, such as `20261121T070153.123Z-k3f9qa`, into time and id.
    pub fn time_and_id(&self) -> Option<(&str, &str)> {
        self.path.file_name()?.to_str()?.rsplit_once('-')
    }

    /// Reads `test.json`.
    ///
    /// # Errors
    /// If the file is missing, is corrupt, or has a newer schema.
    pub fn read_test(&self) -> Result<TestRecord, StoreError> {
        read_versioned(&self.path.join(TEST), SCHEMA)
    }

    /// Reads `verdict.json`; `None` if the run is in progress or its control node was killed.
    ///
    /// # Errors
    /// If the file is corrupt or has a newer schema.
    pub fn verdict(&self) -> Result<Option<VerdictRecord>, StoreError> {
        Ok(self.read_optional(VERDICT)?.map(perjury_verdict::migrate_verdict))
    }

    /// Reads `observations.json`; `None` if the run has not ended, or an earlier version stored it.
    ///
    /// # Errors
    /// If the file is corrupt or has a newer schema.
    pub fn observations(&self) -> Result<Option<Observations>, StoreError> {
        self.read_optional(OBSERVATIONS)
    }

    fn read_gossip(&self) -> Result<Option<GossipRecord>, StoreError> {
        match read_versioned(&self.path().join(GOSSIP), SCHEMA) {
            Err(error) if error.is_not_found() => Ok(None),
            read => read.map(Some),
        }
    }

    /// Writes `gossip.json`, from which the report draws its gossip charts.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write_gossip(&self, record: &GossipRecord) -> Result<(), StoreError> {
        write_json(&self.path().join(GOSSIP), record)
    }

    /// Returns whether the run is finished, in progress or killed.
    ///
    /// # Errors
    /// If the verdict exists but cannot be read, or the lock cannot be checked.
    pub fn state(&self) -> Result<RunState, StoreError> {
        if let Some(verdict) = self.verdict()? {
            return Ok(RunState::Finished(verdict.outcome));
        }
        Ok(if self.is_live()? {
            RunState::Running
        } else {
            RunState::Killed
        })
    }

    /// Whether a control node is writing to it right now.
    pub(crate) fn is_live(&self) -> Result<bool, StoreError> {
        RunLock::is_held(&self.path)
    }

    /// Checks that reading the run cannot leave its folder.
    ///
    /// # Errors
    /// If one of its files is a link.
    pub fn check_for_links(&self) -> Result<(), StoreError> {
        crate::layout::check_for_links(&self.path)
    }

    /// Loads the whole run. This also works for a run that was killed.
    ///
    /// # Errors
    /// If `test.json` or the history cannot be read.
    pub fn read_evidence(&self) -> Result<Evidence, StoreError> {
        // Read `test.json` first: its error best explains why a folder is not a run.
        self.read_test()?;
        let read = read_history(&self.history())?;
        Ok(Evidence {
            history_problem: read.problem,
            ..self.evidence_with(read.history)?
        })
    }

    /// Like [`RunFolder::read_evidence`], for a history that is already in memory.
    ///
    /// # Errors
    /// If one of the other files cannot be read.
    pub fn evidence_with(&self, history: perjury_core::History) -> Result<Evidence, StoreError> {
        let test = self.read_test()?;
        let verdict = self.verdict()?;
        let (mut notices, told) = self.read_notices()?;
        if let Some(verdict) = &verdict {
            crate::elections::backdate_leaders(&mut notices, &verdict.elections);
        }
        if test.system_file.is_some() {
            crate::elections::forget_terms(&mut notices);
        }
        let faults = match read_json(&self.path.join(FAULTS)) {
            Ok(faults) => faults,
            Err(error) if error.is_not_found() => told,
            Err(error) => return Err(error),
        };
        let has_violation = test.system_file.is_some()
            && verdict
                .as_ref()
                .is_some_and(|verdict| verdict.violation().is_some());
        let observations = has_violation
            .then(|| self.observations().ok().flatten())
            .flatten();
        Ok(Evidence {
            responses: observations.map(|seen| seen.responses).unwrap_or_default(),
            test,
            verdict,
            history,
            history_problem: None,
            faults,
            notices,
            logs: self.read_logs()?,
            messages: crate::messages::read(&self.path.join(MESSAGES))?,
            likelihood: self.read_likelihood()?,
            gossip: self.read_gossip()?,
            agreement: self.read_agreement()?,
            crashes: self.read_optional(CRASHES_FILE)?,
        }
        .with_client_names())
    }

    /// Reads `likelihood.json`; `None` if the probability of the failure was not estimated.
    ///
    /// # Errors
    /// If the file is corrupt or has a newer schema.
    pub fn read_likelihood(&self) -> Result<Option<LikelihoodRecord>, StoreError> {
        self.read_optional(LIKELIHOOD)
    }

    /// Writes `likelihood.json`. Reports that are written afterwards include it.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write_likelihood(&self, record: &LikelihoodRecord) -> Result<(), StoreError> {
        write_json(&self.path().join(LIKELIHOOD), record)
    }

    /// Reads `agreement.json`; `None` unless the run is a Byzantine generals test.
    ///
    /// # Errors
    /// If the file is corrupt or has a newer schema.
    pub fn read_agreement(&self) -> Result<Option<AgreementRecord>, StoreError> {
        self.read_optional(AGREEMENT)
    }

    /// Writes `agreement.json`. Reports that are written afterwards include it.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write_agreement(&self, record: &AgreementRecord) -> Result<(), StoreError> {
        write_json(&self.path().join(AGREEMENT), record)
    }

    /// Reads a file that not every run has.
    fn read_optional<T: serde::de::DeserializeOwned>(&self, name: &str) -> Result<Option<T>, StoreError> {
        match read_versioned(&self.path.join(name), SCHEMA) {
            Ok(record) => Ok(Some(record)),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The notices of `cluster.jsonl`, and the faults in them. Reading stops at a truncated or corrupt line.
    fn read_notices(&self) -> Result<(Vec<Notice>, Vec<FaultRecord>), StoreError> {
        let path = self.path.join(CLUSTER);
        let mut notices = Vec::new();
        let mut faults: Vec<FaultRecord> = Vec::new();
        let file = match File::open(&path).map_err(StoreError::io(&path, "read it")) {
            Ok(file) => file,
            Err(error) if error.is_not_found() => return Ok((notices, faults)),
            Err(error) => return Err(error),
        };
        for line in BufReader::new(file).split(b'\n') {
            let line = line.map_err(StoreError::io(&path, "read it"))?;
            match serde_json::from_slice::<Notice>(&line) {
                // The run started over with a new cluster.
                Ok(
                    start @ Notice::Phase {
                        phase: Phase::Start, ..
                    },
                ) if notices.iter().any(|old| matches!(old, Notice::Phase { .. })) => notices = vec![start],
                Ok(Notice::Fault(record)) => match faults.iter_mut().find(|known| known.id == record.id) {
                    Some(known) => *known = record,
                    None => faults.push(record),
                },
                Ok(notice) => notices.push(notice),
                Err(_) => break,
            }
        }
        Ok((notices, faults))
    }

    /// The tails of the nodes' logs, sorted by name. Invalid UTF-8 becomes U+FFFD.
    fn read_logs(&self) -> Result<Vec<NodeLog>, StoreError> {
        let dir = self.path.join(NODES);
        let paths = logs::list(&dir).map_err(StoreError::io(&dir, "list it"))?;
        paths
            .iter()
            .map(|path| NodeLog::read(path).map_err(StoreError::io(path, "read it")))
            .collect()
    }
}
