//! `perjury list`: prints the catalogues and the stored runs.

use std::io::Write;

use perjury_checker::formats::FileFormat;
use perjury_generals::mutants::{MUTANTS, Mutant};
use perjury_results::{RunState, RunStore};
use perjury_runner::exit;
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::check::model::Model;
use super::store::StoreArg;
use super::{Outcome, generals, table};
use perjury_systems::registry::SYSTEMS;
use perjury_systems::skeleton::settings::Setting;

/// The options of `list`.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// What to list.
    #[arg(value_enum)]
    pub what: ListSubject,
    /// The store, for `list runs`.
    #[command(flatten)]
    pub store: StoreArg,
    /// Print JSON.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

/// The subject of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum ListSubject {
    /// Bundled and external systems.
    Systems,
    /// Settings of the bundled systems.
    Settings,
    /// Client workloads.
    Workloads,
    /// Faults that can be injected.
    Nemeses,
    /// Mutants: deliberate bugs in the bundled systems.
    Mutants,
    /// Models that a history can be checked against.
    Models,
    /// History formats that `check` reads.
    Formats,
    /// Stored runs.
    Runs,
}

/// One thing of a list: a name, and columns of text about it.
#[derive(Debug)]
struct ListRow {
    name: String,
    columns: Vec<(&'static str, String)>,
}

impl ListRow {
    fn cells(&self) -> Vec<&str> {
        std::iter::once(&*self.name)
            .chain(self.columns.iter().map(|(_, text)| &**text))
            .collect()
    }

    fn new(name: &str, columns: &[(&'static str, &str)]) -> Self {
        let columns = columns
            .iter()
            .map(|(column, text)| (*column, (*text).to_owned()))
            .collect();
        ListRow {
            name: name.to_owned(),
            columns,
        }
    }
}

impl Serialize for ListRow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.columns.len() + 1))?;
        map.serialize_entry("name", &self.name)?;
        for (column, text) in &self.columns {
            map.serialize_entry(column, text)?;
        }
        map.end()
    }
}

/// Prints a list.
pub fn list_command(args: &ListArgs) -> Outcome {
    if args.what != ListSubject::Runs {
        super::ignored::warn(&["store"], "only for `list runs`");
    }
    let rows = match args.what {
        ListSubject::Systems => list_systems(),
        ListSubject::Settings => settings(),
        ListSubject::Workloads => perjury_workloads::all()
            .map(|entry| {
                ListRow::new(
                    entry.name,
                    &[("models", &entry.models.join(",")), ("about", entry.about)],
                )
            })
            .collect(),
        ListSubject::Nemeses => perjury_nemesis::catalogue::CATALOGUE
            .iter()
            .map(|entry| ListRow::new(entry.name, &[("about", entry.about)]))
            .collect(),
        ListSubject::Mutants => list_mutants(),
        ListSubject::Models => Model::all()
            .map(|model| ListRow::new(model.name(), &[("about", model.describe())]))
            .collect(),
        ListSubject::Formats => FileFormat::ALL
            .iter()
            .map(|format| ListRow::new(format.name(), &[("about", format.describe())]))
            .collect(),
        ListSubject::Runs => list_runs(args)?,
    };
    let mut out = super::stdout::lock();
    if args.json {
        for row in &rows {
            writeln!(
                out,
                "{}",
                serde_json::to_string(row).map_err(std::io::Error::from)?
            )?;
        }
    } else if let Some(first) = rows.first() {
        let heads: Vec<&str> = std::iter::once("name")
            .chain(first.columns.iter().map(|(head, _)| *head))
            .collect();
        let cells: Vec<Vec<&str>> = rows.iter().map(ListRow::cells).collect();
        match args.what {
            ListSubject::Mutants => table::print_list(&mut out, &heads, &cells, table::terminal_width())?,
            _ => table::print(&mut out, &heads, &cells, table::terminal_width())?,
        }
    }
    if args.what == ListSubject::Systems && !args.json {
        for system in super::systems::described_systems() {
            if let Some(how) = system.install_hint {
                say!("{} is not installed here: {how}", system.name);
            }
        }
    }
    Ok(exit::VALID)
}

fn list_systems() -> Vec<ListRow> {
    let memory = "a single in-memory node, for measuring the harness's own throughput";
    let bundled = SYSTEMS.iter().map(|system| {
        let columns = [
            ("promise", system.promise),
            ("workloads", &system.workloads.join(",")),
            ("mutants", &system.mutants.len().to_string()),
            ("about", system.about),
        ];
        ListRow::new(system.name, &columns)
    });
    let columns = [
        ("promise", "linearizable"),
        ("workloads", "any"),
        ("mutants", "0"),
        ("about", memory),
    ];
    let generals = generals::PROTOCOLS.iter().map(|protocol| {
        let of = |mutant: &&Mutant| mutant.info.name.starts_with(protocol.name);
        let columns = [
            ("promise", protocol.promise),
            ("workloads", "order"),
            ("mutants", &MUTANTS.iter().filter(of).count().to_string()),
            ("about", protocol.about),
        ];
        ListRow::new(protocol.name, &columns)
    });
    bundled
        .chain(generals)
        .chain([ListRow::new("memory", &columns)])
        .chain(super::systems::described_systems().iter().map(|system| {
            let columns = [
                ("promise", system.promise),
                ("workloads", &*system.workloads),
                ("mutants", "0"),
                ("about", &*system.about),
            ];
            ListRow::new(system.name, &columns)
        }))
        .collect()
}

fn settings() -> Vec<ListRow> {
    let of = |system: &'static str, settings: &'static [Setting]| {
        let row = move |setting: &Setting| {
            let columns = [
                ("system", system),
                ("default", setting.default),
                ("values", setting.values),
                ("about", setting.help),
            ];
            ListRow::new(setting.name, &columns)
        };
        settings.iter().map(row).collect::<Vec<_>>()
    };
    let bundled = SYSTEMS.iter().flat_map(|system| of(system.name, system.settings));
    let generals = generals::PROTOCOLS
        .iter()
        .flat_map(|protocol| of(protocol.name, &generals::SETTINGS));
    bundled.chain(generals).collect()
}

fn list_mutants() -> Vec<ListRow> {
    let row = |mutant: &perjury_systems::replica::MutantInfo| {
        let difficulty = format!("{:?}", mutant.difficulty).to_lowercase();
        let nodes = if mutant.moment == "even" { " --nodes 4" } else { "" };
        let unmask = format!(
            "--workload {} --nemesis {}{nodes}",
            mutant.workload, mutant.nemesis
        );
        let columns = [
            ("id", mutant.id),
            ("difficulty", &difficulty),
            ("change", mutant.change),
            ("source", mutant.source),
            ("unmask", &*unmask),
            ("settings", &mutant.settings.join(", ")),
            ("finding", mutant.finding),
        ];
        ListRow::new(mutant.name, &columns)
    };
    SYSTEMS
        .iter()
        .flat_map(|system| system.mutants)
        .chain(MUTANTS.iter().map(|mutant| &mutant.info))
        .map(row)
        .collect()
}

fn list_runs(args: &ListArgs) -> Result<Vec<ListRow>, super::CommandError> {
    let mut rows = Vec::new();
    for run in RunStore::at(&args.store.dir).list()? {
        let state = match &run.state {
            Ok(RunState::Finished(outcome)) => outcome.word().to_owned(),
            Ok(state) => state.word().to_owned(),
            Err(error) => format!("corrupt: {error}"),
        };
        let (started, name, seed) = match &run.test {
            Ok(test) => (
                test.started_at.to_string(),
                test.name.clone(),
                test.seed.to_string(),
            ),
            Err(error) => (String::new(), format!("corrupt: {error}"), String::new()),
        };
        let folder = run.folder.path().display().to_string();
        let columns = [
            ("verdict", &*state),
            ("started", &started),
            ("test", &name),
            ("seed", &seed),
            ("folder", &folder),
        ];
        rows.push(ListRow::new(&run.id, &columns));
    }
    Ok(rows)
}
