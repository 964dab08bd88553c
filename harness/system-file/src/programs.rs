//! The `[table]` table, which declares the steps of the workload `table`.

use std::collections::BTreeSet;

use minijinja::context;
use perjury_workloads::table::{Config, Feature, NAME, TABLE_NAME};

use crate::check::Validator;
use crate::keys::{self, Kind};
use crate::read::{Item, Key, SystemFileReader};
use crate::read_tables::parse_choice;
use crate::{LocatedTemplate, SystemFile, Template};

pub(super) const TABLE_KEYS: &[keys::Key] = &[
    keys::Key {
        name: "sql",
        kind: Kind::Boolean,
        about: "Whether steps are SQL statements, or operations on keys. Default: false.",
        example: "true",
    },
    keys::Key {
        name: "supports",
        kind: Kind::OneOrMore,
        about: "Any of `transactions`, `savepoints`, `cursors`, `reopen` and `restart`, which kills all nodes in runs without other faults. With SQL, also `indexes`; without, `descending` and `seek`.",
        example: r#"["transactions", "indexes"]"#,
    },
    keys::Key {
        name: "snapshot",
        kind: Kind::String,
        about: "When a transaction takes its snapshot: `begin`, `first-statement` or `each-statement`. Required with transactions.",
        example: r#""first-statement""#,
    },
    keys::Key {
        name: "maintenance",
        kind: Kind::OneOrMore,
        about: "Statements, or names of tasks, that change no data and end no transaction.",
        example: r#"["VACUUM {{ table }}"]"#,
    },
    keys::Key {
        name: "begin",
        kind: Kind::String,
        about: "The statement that begins a transaction. Default: `BEGIN`.",
        example: r#""BEGIN CONCURRENT""#,
    },
    keys::Key {
        name: "create",
        kind: Kind::OneOrMore,
        about: "Alternatives for the statement that creates a table, with these four columns and a unique `k`.",
        example: r#""CREATE TABLE {{ table }} (k INT PRIMARY KEY, g INT, v INT, p TEXT)""#,
    },
    keys::Key {
        name: "connect",
        kind: Kind::OneOrMore,
        about: "For `postgres://` and `mysql://`: statements for each new connection. Default: a short lock timeout.",
        example: r#""SET lock_timeout = 5""#,
    },
];

/// What a file declares about the workload `table`.
#[derive(Clone, Debug, Default)]
pub struct ProgramTable {
    line: usize,
    /// Whether steps are SQL statements.
    pub is_sql: bool,
    supports: BTreeSet<Feature>,
    /// The values of all other keys.
    texts: Vec<LocatedTemplate>,
}

impl SystemFileReader<'_> {
    pub(super) fn read_programs(&mut self, name: Key<'_, '_>, item: Item<'_, '_>) -> Option<ProgramTable> {
        let mut table = ProgramTable {
            line: self.line_at(name.span().start),
            ..ProgramTable::default()
        };
        for (key, item) in self.read_table(name, item)? {
            match &**key.get_ref() {
                "sql" => table.is_sql = self.read_flag(key, item),
                "supports" => table.supports = self.read_choices(key, item),
                "snapshot" | "begin" => table.texts.extend(self.read_template(key, item)),
                "maintenance" | "create" | "connect" => {
                    table.texts.extend(self.read_each(key, item, |key, line, source| {
                        Ok(LocatedTemplate {
                            key: key.to_owned(),
                            line,
                            template: Template::parse(source).map_err(|error| format!("`{key}`: {error}"))?,
                        })
                    }))
                }
                _ => self.report_unknown_key(key, "[table]", &keys::names(TABLE_KEYS)),
            }
        }
        Some(table)
    }
}

impl SystemFile {
    /// The values of a key under `[table]`, without those that the settings leave empty.
    pub fn table_texts(&self, key: &str) -> Result<Vec<String>, String> {
        let context = context! { table => TABLE_NAME, ..self.settings_context() };
        let texts = self
            .table
            .iter()
            .flat_map(|table| &table.texts)
            .filter(|text| text.key == key);
        let texts = texts.map(|text| {
            Ok(text
                .template
                .fill(&context)
                .map_err(|why| format!("`{key}`: {why}"))?
                .trim()
                .to_owned())
        });
        texts
            .filter(|text: &Result<String, String>| text.as_deref() != Ok(""))
            .collect()
    }

    /// The configuration of the workload `table`.
    pub fn table_config(&self) -> Result<Config, String> {
        let table = self.table.as_ref().ok_or("the file has no [table]")?;
        Ok(Config {
            is_sql: table.is_sql,
            supports: table.supports.clone(),
            snapshot: self
                .table_texts("snapshot")?
                .pop()
                .as_deref()
                .map(parse_choice)
                .transpose()?,
            begin: self.table_texts("begin")?.pop(),
            create: self.table_texts("create")?,
            maintenance: self.table_texts("maintenance")?,
        })
    }

    /// Whether a workload or an operation is the built-in `table`.
    pub fn is_table(&self, name: &str) -> bool {
        name == NAME && self.table.is_some()
    }

    /// Whether the built-in client sends the statements of a table's steps itself.
    pub fn sends_statements(&self) -> bool {
        self.table.is_some() && self.clients.driver.is_none() && !self.clients.operations.contains_key(NAME)
    }
}

impl ProgramTable {
    fn problem(&self, file: &SystemFile) -> Option<String> {
        let config = match file.table_texts("connect").and(file.table_config()) {
            Ok(config) => config,
            Err(why) => return Some(why),
        };
        let (has, sets) = (
            |feature| self.supports.contains(&feature),
            |key| self.texts.iter().any(|text| text.key == key),
        );
        let problems = [
            (
                has(Feature::Restart) && file.losses.includes_kills,
                "\"restart\" needs kills that lose no writes",
            ),
            (
                file.built_in_operation(NAME).is_none() || file.own_workload(NAME).is_some(),
                "the name table is reserved; rename your own workload or operation",
            ),
            (
                has(Feature::Transactions) != config.snapshot.is_some(),
                "`snapshot` and \"transactions\" in `supports` need each other",
            ),
            (
                has(Feature::Savepoints) && !has(Feature::Transactions),
                "\"savepoints\" needs \"transactions\"",
            ),
            (
                has(Feature::Seek) && (self.is_sql || !has(Feature::Cursors)),
                "\"seek\" needs \"cursors\", and no SQL",
            ),
            (
                !self.is_sql && (has(Feature::Indexes) || sets("begin") || sets("create")),
                "\"indexes\", `begin` and `create` need sql = true",
            ),
            (
                config.create.iter().any(|text| !text.contains(TABLE_NAME)),
                "`create` does not use {{ table }}",
            ),
            (
                sets("connect") && !file.sends_statements(),
                "`connect` does not apply to a host or a driver, which opens its own connections",
            ),
            (
                file.clients.create.is_some() || file.clients.is_idempotent(NAME),
                "it does not work with `create` or `idempotent` under [client]",
            ),
        ];
        problems
            .into_iter()
            .find(|(applies, _)| *applies)
            .map(|(_, what)| what.to_owned())
    }
}

impl Validator<'_> {
    pub(super) fn check_programs(&mut self, used: &mut BTreeSet<String>) {
        let file = self.system_file;
        let Some(table) = &file.table else {
            if let Some(request) = file
                .built_in_operation(NAME)
                .and(file.clients.operations.get(NAME))
            {
                self.add_problem(
                    Some(request.text.line),
                    "`table` needs a [table], which declares the steps that the system supports".to_owned(),
                );
            }
            return;
        };
        for text in &table.texts {
            self.check_names(text, None, &[NAME], used);
        }
        if let Some(what) = table.problem(file) {
            self.add_problem(Some(table.line), format!("[table]: {what}"));
        }
    }
}
