//! The part of `perjury try` that uses the file's own faults, membership changes, releases, checkers and log patterns.

use std::time::Duration;

use perjury_checker::{HistoryBuilder, Outcome, Verdict};
use perjury_engine::StartError;
use perjury_nemesis::{ExternalFault, FaultSort, Node, ResolvedFault, TargetClass};
use serde_json::{Value as Json, json};

use super::{Examination, ExaminationError, RETRY_PAUSE};
use crate::foreign::driver::meaning::without_objects;
use crate::foreign::{checker, targets};

type Result<T> = std::result::Result<T, ExaminationError>;

const CHECK_LIMIT: Duration = Duration::from_secs(60);

impl Examination<'_> {
    /// Performs each operation of the file's own workloads once, and gives that history to the checker.
    pub(super) fn try_own_workloads(&mut self) -> Result<()> {
        for table in &self.description.workloads {
            let mut history = HistoryBuilder::default();
            let changes = table.operations.iter().filter(|f| !table.finals.contains(f));
            for (number, f) in (1..).zip(changes.chain(&table.finals)) {
                let value = if f == "read" || table.finals.contains(f) {
                    Json::Null
                } else {
                    json!(number)
                };
                let Some(result) = self.perform_raw(f, "k0", &value)? else {
                    continue;
                };
                let [value, result] = [value, without_objects(result)]
                    .map(|json| serde_json::from_value::<perjury_checker::Value>(json).unwrap_or_default());
                // One process, one operation at a time: the builder has nothing to reject.
                let _ = history.invoke(0, 2 * number, f.as_str(), "k0", value);
                let _ = history.complete(0, 2 * number + 1, Outcome::Ok, result);
            }
            let name = &table.name;
            match checker::run(self.description, table, &history.finish(), CHECK_LIMIT) {
                Ok((Verdict::Invalid, lines)) => self.print_mistake(&format!(
                    "the checker of {name} rejects a history without faults: {}",
                    lines[0]
                ))?,
                Ok((_, lines)) => self.print_success(&format!("the checker of {name} runs: {}", lines[0]))?,
                Err(why) => self.print_mistake(&format!("`check` of {name}: {why}"))?,
            }
        }
        Ok(())
    }

    pub(super) fn try_tables(&mut self) -> Result<()> {
        let (description, count) = (self.description, self.nodes.len() as u16);
        for (process, pattern) in self
            .cluster
            .unmatched_patterns()
            .into_iter()
            .filter(|_| !description.is_remote())
        {
            self.print_mistake(&format!(
                "`corrupt`: {pattern:?} matches no file in the data directory of {process}"
            ))?;
        }
        let last_of = |role: &Option<String>| {
            let group = role
                .as_ref()
                .and_then(|role| description.group_named(role))
                .unwrap_or(0);
            description.groups[group].nodes(count).last().unwrap_or(Node(1))
        };
        if description.groups.iter().any(|group| !group.releases.is_empty()) {
            self.try_upgrade()?;
        }
        if let Some(table) = &description.membership {
            let before = self.mistakes;
            match targets::obstacle(description, count, FaultSort::Membership) {
                Some(why) => self.print_note(&format!("membership changes are not possible: {why}"))?,
                None => self.try_fault(
                    "[membership]",
                    ResolvedFault::Leave {
                        nodes: [last_of(&table.role)].into(),
                    },
                )?,
            }
            if self.mistakes > before && !description.faults.is_empty() {
                return Ok(self.print_note(
                    "the file's own faults were not tried, since a node may not have rejoined",
                )?);
            }
        }
        // A fault that stops its node may leave it down, so those come last.
        let mut faults: Vec<_> = description.faults.iter().collect();
        faults.sort_by_key(|table| table.stopped);
        for table in faults {
            let leader = self
                .cluster
                .query_leader()?
                .pop()
                .filter(|_| table.target == Some(TargetClass::Leader));
            let action = ExternalFault::Defined {
                name: table.name,
                stopped: table.stopped,
            };
            let nodes = [leader.unwrap_or(last_of(&table.role))].into();
            self.try_fault(
                &format!("[fault.{}]", table.name),
                ResolvedFault::External { nodes, action },
            )?;
        }
        Ok(())
    }

    fn try_upgrade(&mut self) -> Result<()> {
        let count = self.nodes.len() as u16;
        if let Some(why) = targets::obstacle(self.description, count, FaultSort::Upgrade) {
            return Ok(self.print_note(&format!("an upgrade is not possible: {why}"))?);
        }
        let most = self
            .description
            .groups
            .iter()
            .map(|group| group.releases.len())
            .max()
            .unwrap_or(0);
        for release in 2..=most {
            let groups = self
                .description
                .groups
                .iter()
                .filter(|group| group.releases.len() >= release);
            let nodes: std::collections::BTreeSet<Node> =
                groups.flat_map(|group| group.nodes(count)).collect();
            for node in nodes {
                let action = ExternalFault::Upgrade {
                    release: release as u16,
                };
                self.try_fault(
                    "`releases`",
                    ResolvedFault::External {
                        nodes: [node].into(),
                        action,
                    },
                )?;
            }
        }
        Ok(())
    }

    fn try_fault(&mut self, what: &str, fault: ResolvedFault) -> Result<()> {
        self.faults_tried += 1;
        let id = self.faults_tried;
        let hint = match fault {
            ResolvedFault::External {
                action: ExternalFault::Defined { .. },
                ..
            } => "\nhint: if this fault may end the node, add crashes = true",
            _ => "",
        };
        let injected = self.cluster.apply_fault(id, Some(fault));
        std::thread::sleep(RETRY_PAUSE);
        // Whatever has happened, the fault is undone: it may have changed the machine.
        let healed = self.cluster.apply_fault(id, None);
        if self.cluster.is_interrupted() {
            return Err(StartError::new("interrupted".to_owned()).into());
        }
        let explain = |error: StartError| StartError::new(format!("during {what}, {error}{hint}"));
        match (injected.map_err(explain)?, healed.map_err(explain)?) {
            (Err(why), _) => self.print_mistake(&format!("{what} could not be injected: {why}"))?,
            (_, Err(why)) => self.print_mistake(&format!("{what} could not be healed: {why}"))?,
            (Ok(injected), Ok(healed)) => {
                let evidence = if healed.evidence.is_empty() {
                    injected.evidence
                } else {
                    healed.evidence
                };
                match injected.bit || healed.bit {
                    true => self.print_success(&format!("{what}: {evidence}"))?,
                    false => self.print_mistake(&format!("{what} had no effect: {evidence}"))?,
                }
            }
        }
        self.find_serving_node()
    }

    /// Stops the cluster. A pattern that matches now would fail every test.
    pub(super) fn try_output(&mut self) -> Result<()> {
        match self.cluster.query_version()? {
            Ok(Some(version)) => self.print_success(&format!("the version is {version}"))?,
            Ok(None) => {}
            Err(problem) => self.print_mistake(&problem)?,
        }
        for finding in self.cluster.inspect().findings {
            match finding.verdict {
                Verdict::Valid => self.print_success(&finding.sentence)?,
                _ => self.print_mistake(&finding.sentence)?,
            }
        }
        Ok(())
    }
}
