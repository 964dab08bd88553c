//! A file with a `url` and no nodes, for a service that is already running.

use toml::de::DeTable;

use super::check::Validator;
use super::read::{Item, SystemFileReader};
use super::{ProcessGroup, SystemFile, placement};

/// The variable for the number that makes the keys of a run unique.
pub const RUN_ID: &str = "run_id";

/// The key number `count` of a sample. For a running service, neighbours differ only in the first or the last digit of their run.
pub(super) fn sample_key(system_file: &SystemFile, count: usize) -> String {
    match system_file.is_running_service {
        true => format!(
            "k{}{}",
            [100_000_000, 200_000_000, 100_000_001][count % 3],
            count / 3
        ),
        false => format!("k{count}"),
    }
}

/// The operations whose keys are neither in `{{ key }}` nor apart from those of other operations.
const UNSCOPED: [&str; 4] = ["scan", "delete_range", "log_txn", "table"];

impl SystemFileReader<'_> {
    /// The process that stands for the service.
    pub(super) fn read_running_service(
        &mut self,
        url: Item<'_, '_>,
        file: &DeTable<'_>,
    ) -> Option<ProcessGroup> {
        for key in file.keys() {
            let name = &**key.get_ref();
            if placement::KEYS.contains(&name) || ["membership", "scan", "table"].contains(&name) {
                self.report(
                    key,
                    format!("`{name}` needs [node]; it does not apply to a service that is already running"),
                );
            }
        }
        let line = self.line_at(url.span().start);
        Some(ProcessGroup::new("node", line, self.parse("start", line, "")?))
    }
}

impl SystemFile {
    /// The rendered `url` of a running service.
    pub fn service_url(&self) -> Option<String> {
        let url = self.clients.url.as_ref().filter(|_| self.is_running_service)?;
        Some(
            url.template
                .preview(&self.settings_context())
                .ok()?
                .trim()
                .to_owned(),
        )
    }
}

impl Validator<'_> {
    pub(super) fn check_running_service(&mut self) {
        let system_file = self.system_file;
        let clients = &system_file.clients;
        if let Some(driver) = &clients.driver {
            self.add_problem(Some(driver.line), "`driver` needs [node]".to_owned());
        }
        for fault in system_file
            .faults
            .iter()
            .filter(|fault| fault.stopped || fault.crashes)
        {
            let what =
                "`stopped` and `crashes` need [node]\nhint: let `do` stop the service, and `undo` start it";
            self.add_problem(Some(fault.line), what.to_owned());
        }
        for (name, first) in &clients.operations {
            let is_built_in =
                system_file.built_in_operation(name).is_some() && system_file.modelled(name).is_none();
            if is_built_in && UNSCOPED.contains(&name.as_str()) {
                let what = format!("`{name}` needs [node], because its keys cannot be unique to a run");
                self.add_problem(Some(first.text.line), what);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(lines: &str) -> Result<SystemFile, String> {
        let text = format!("[client]\nurl = 'http://localhost:1'\n{lines}");
        SystemFile::parse("x.toml", ".".as_ref(), &text, &Default::default()).map_err(|all| all.to_string())
    }

    #[test]
    fn only_what_can_reach_a_running_service_is_accepted() {
        const READ: &str = "read = 'GET /{{ key }}'";
        let file = parse(&format!(
            "{READ}\n[fault.flush]\ndo = 'POST /flush/{{{{ run_id }}}}'"
        ))
        .unwrap();
        assert!(file.cluster_size(None) == Ok(1) && file.cluster_size(Some(3)).is_err());
        for (lines, expected) in [
            ("driver = 'x'", "needs [node]"),
            (
                &format!("{READ}\n[fault.a]\ndo = 'x'\nstopped = true"),
                "need [node]",
            ),
            (&format!("{READ}\n[scan]\natomic = true"), "`scan` needs [node]"),
        ] {
            let problem = parse(lines).expect_err(lines);
            assert!(problem.contains(expected), "{problem}");
        }
    }
}
