//! Starts a system on the images of a recording.

use std::path::Path;
use std::time::Duration;

use perjury_disk::CrashState;
use perjury_engine::{Error, ExecutedTest, ImageSource, Recording, Restart, Result, RunContext, StartError};
use perjury_inject::host::failpoints::RecordingOptions;
use perjury_results::TestRecord;
use perjury_runner::{Failure, Resume};
use perjury_verdict::{Doubt, DoubtKind, Incident};

use super::ExternalSystem;
use crate::crash_states::{Site, faults};
use crate::environment::{ExternalCluster, ExternalConfig};

fn cannot_install(error: std::io::Error) -> Error {
    Error::Harness(format!("cannot write the image: {error}"))
}

impl ExternalSystem {
    /// The site of a recording, which is opened unless it is the current one.
    fn site_of(&mut self, record: &TestRecord, description: &serde_json::Value) -> Result<&mut Site> {
        let site = match self.site.take().filter(|site| site.matches(description)) {
            Some(site) => site,
            None => Site::reopen(&self.system_file(record)?, record.nodes, description)?,
        };
        Ok(self.site.insert(site))
    }

    pub(super) fn run_restart(
        &mut self,
        record: &TestRecord,
        restart: &Restart<'_>,
        context: &mut RunContext<'_>,
    ) -> Result<ExecutedTest> {
        let description = match restart.image {
            ImageSource::Recorded(recording, _) => &recording.cluster,
            ImageSource::Saved { cluster, .. } => cluster,
        };
        let site = self.site_of(record, description)?;
        site.install(&restart.image).map_err(cannot_install)?;
        let (system_file, baseline) = (site.system_file.clone(), site.integrity_baseline.clone());
        let harmless_lines = site.harmless_lines.clone();
        let (pid_files, net) = (site.pid_files(), site.take_net()?);
        let resume = Resume {
            description: restart.description.to_owned(),
            is_power_failure: restart.is_power_failure,
            seed: restart.seed,
            maintenance: faults::choose_maintenance(&system_file, record.nodes, restart.seed),
        };
        let runner = self.runner(record, &system_file, true)?;
        let runner = runner.resume(restart.checkpoint, resume).map_err(Error::usage)?;
        let mut config = self.config(record, system_file.clone(), context);
        config.disks = restart.records;
        // A replay shows the failure with nothing between the system and its files.
        config.instrumentation.skips_fsyncs =
            !restart.records && matches!(restart.image, ImageSource::Recorded(..));
        config.instrumentation.recording = restart.records.then_some(RecordingOptions {
            seed: restart.seed,
            max_delay: Duration::ZERO,
            sync_delay: Duration::ZERO,
        });
        let mut cluster = match ExternalCluster::prepare(config, net) {
            Ok(cluster) => cluster,
            Err(error) => {
                return Ok(ExecutedTest::not_started(
                    self.runner(record, &system_file, true)?,
                    &error,
                ));
            }
        };
        let start_ns = runner.start_ns();
        cluster.resume(start_ns, restart, baseline, harmless_lines);
        // A program may refuse to start while the process of its pid file seems to run.
        let find_reused = || {
            pid_files
                .iter()
                .find(|(pid, _)| Path::new(&format!("/proc/{pid}")).exists())
        };
        let reused = find_reused();
        let (mut finished, cluster) = context.drive(runner, cluster.interrupter(), |step, listener| {
            cluster.run(step, listener)
        });
        let unfinished = faults::unfinished(&system_file, &finished.faults, start_ns);
        finished.unconfirmed_heals.extend(unfinished);
        let has_exit = finished
            .failures
            .iter()
            .any(|failure| matches!(failure, Failure::NodeDied { .. }));
        let reused = reused
            .or_else(find_reused)
            .filter(|_| has_exit)
            .map(|(pid, path)| {
                format!(
                    "a node exited, and another process now has the id {pid} in {}",
                    path.display()
                )
            });
        let problem = cluster.start_problem().or(reused);
        let mut executed = self.conclude(record, &system_file, (finished, cluster), context)?;
        // The next restart replaces the data, and a finding keeps its image.
        executed.node_data = None;
        if let Some(problem) = problem {
            let finished = &mut executed.finished;
            finished
                .harness_errors
                .push(StartError::new(problem).to_harness_error());
            finished.doubts.push(Doubt::new(
                DoubtKind::NeedsReboot,
                "a reboot would have let the node start",
            ));
        }
        Ok(executed)
    }

    pub(super) fn start_disk(
        &mut self,
        record: &TestRecord,
        (recording, state): (&Recording, &CrashState),
        disk: usize,
        logs: &Path,
    ) -> Result<Vec<Incident>> {
        let site = self.site_of(record, &recording.cluster)?;
        site.install_disk(&recording.disks, state, disk)
            .map_err(cannot_install)?;
        let mut system_file = site.system_file.clone();
        // No request is sent, and a driver can take longer to start than the node.
        system_file.clients.driver = None;
        system_file
            .groups
            .iter_mut()
            .for_each(|group| group.leader = None);
        let programs = match system_file.shared_disk {
            true => (0..site.layout.processes.len()).collect(),
            false => vec![disk],
        };
        let mut config = ExternalConfig {
            layout: Some(site.layout.clone()),
            ..ExternalConfig::new(system_file, record.nodes, logs.to_owned())
        };
        config.instrumentation.skips_fsyncs = true;
        let mut cluster = ExternalCluster::prepare(config, site.take_net()?).map_err(Error::harness)?;
        let exits = cluster.start_alone(&programs);
        site.net = Some(cluster.into_net());
        exits.map_err(Error::harness)
    }
}
