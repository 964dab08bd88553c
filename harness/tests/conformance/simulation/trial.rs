//! Runs the checks of `perjury try` in virtual time.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Write;
use std::path::Path;
use std::{fs, io};

use perjury_engine::{Events, Expectation};
use perjury_external::environment::{ExternalCluster, ExternalConfig};
use perjury_external::try_system::{Report, Trial, TrialError};
use perjury_external::{feasible, repertoire, systems};
use perjury_runner::exit;

use super::world::World;
use super::{PROGRAM, Simulation, machine};
use crate::conformance::folder::OUTPUT;

impl Simulation<'_> {
    /// Returns the exit code. The report goes to [`OUTPUT`], without the lines that the command line adds.
    pub fn try_file(&self, name: &str) -> io::Result<u8> {
        fs::write(self.folder.join(PROGRAM), "")?;
        perjury_external::simulation::install(&machine::SimulatedMachine);
        let mut output = Vec::new();
        let mistakes = World::run(self.folder, 1, self.slowdown, self.programs.clone(), || {
            count_mistakes(self.folder, name, &mut output)
        });
        if let Err(error) = &mistakes {
            writeln!(output, "error: {error}")?;
        }
        fs::write(self.folder.join(OUTPUT), output)?;
        Ok(match mistakes {
            Ok(0) => exit::VALID,
            _ => exit::USAGE,
        })
    }
}

fn count_mistakes(folder: &Path, name: &str, output: &mut Vec<u8>) -> Result<usize, Box<dyn Error>> {
    let file = systems::open(&folder.join(name).to_string_lossy(), &BTreeMap::new(), true)?;
    let nodes = file.nodes();
    let workload = repertoire::default_workload(&file, nodes, None, Expectation::default());
    let config = ExternalConfig {
        workload: workload.unwrap_or("register").to_owned(),
        ..ExternalConfig::new(file.clone(), nodes, folder.join("logs"))
    };
    let net = feasible::network_without_faults(&file, nodes, None, &Events::default())?;
    let mut cluster = ExternalCluster::prepare(config, net)?;
    let mut report = Report::new(output, cluster.secrets().clone());
    cluster.bring_up()?;
    match Trial::new(&file, cluster, nodes, &mut report).run() {
        Ok(()) | Err(TrialError::Unresponsive) => Ok(report.mistakes()),
        Err(TrialError::Cluster(error)) => Err(error.into()),
        Err(TrialError::Output(error)) => Err(error.into()),
    }
}
