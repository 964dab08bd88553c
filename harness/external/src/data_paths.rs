//! Finds the data directories that commands name. A process sees only one simulated disk, and works below all others.

use std::path::{Path, PathBuf};

use super::layout::{Layout, Process};
use perjury_system_file::{LocatedTemplate, SystemFile, unprotect};

/// The endings of files that other processes only read, so that it does not matter through which mount.
const READ_ONLY_ENDINGS: [&str; 9] = [
    ".cert", ".cnf", ".conf", ".cookie", ".crt", ".key", ".pem", ".pid", "token",
];

fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || "._-".contains(letter)
}

/// The paths in a text that are in a directory.
pub(super) fn paths_in<'t>(text: &'t str, directory: &Path) -> Vec<&'t str> {
    let directory = directory.to_string_lossy();
    let paths = text.match_indices(&*directory).filter_map(|(start, _)| {
        let (before, after) = (&text[..start], &text[start + directory.len()..]);
        // After a port, it is a path that a server opens, as in MinIO's list of drives.
        let without_port = before.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let is_url = without_port.len() < before.len() && without_port.ends_with(':');
        let rest = after.trim_start_matches(|letter| is_in_name(letter) || letter == '/');
        (!is_url && !after.starts_with(is_in_name)).then(|| &text[start..text.len() - rest.len()])
    });
    paths.collect()
}

/// The `file` entries of all processes.
#[derive(Debug, Default)]
pub(super) struct ConfigFiles(Vec<(PathBuf, String)>);

impl ConfigFiles {
    pub fn of(system_file: &SystemFile, layout: &Layout) -> Self {
        let of_process = |process: &Process| {
            let context = layout.build_context(system_file, process);
            // An error is reported when the file is written.
            let fill = |text: &LocatedTemplate| text.template.fill(&context).ok();
            let files = system_file.groups[process.group].files.iter();
            Vec::from_iter(files.filter_map(|(path, content)| {
                Some((process.data.join(fill(path)?), unprotect(&fill(content)?)))
            }))
        };
        ConfigFiles(layout.processes.iter().flat_map(of_process).collect())
    }

    /// A command with the content of the scripts and configuration files that it names, also relative to `cwd`.
    pub fn expand(&self, command: &str, cwd: Option<&Path>) -> String {
        let is_named = |path: &Path| {
            let relative = cwd.and_then(|cwd| path.strip_prefix(cwd).ok());
            !paths_in(command, relative.unwrap_or(path)).is_empty()
        };
        let named = self.0.iter().filter(|(path, _)| is_named(path));
        named.fold(command.to_owned(), |text, (_, content)| text + "\n" + content)
    }

    /// Whether a text names something in a directory other than configuration and credentials.
    pub fn names_data(&self, text: &str, directory: &Path) -> bool {
        paths_in(text, directory).into_iter().any(|path| {
            !READ_ONLY_ENDINGS.iter().any(|ending| path.ends_with(ending))
                && self.0.iter().all(|(file, _)| file != Path::new(path))
        })
    }
}

/// Describes a program or driver that is given the data of another process. It cannot use that process's disk, which it outlives.
pub fn outside_user(system_file: &SystemFile) -> Option<String> {
    if system_file.shared_disk {
        return None;
    }
    let layout = Layout::placeholder(system_file, Path::new("/perjury-data")).ok()?;
    let files = ConfigFiles::of(system_file, &layout);
    let describe = |key: &LocatedTemplate, owner: &Process| {
        format!(
            "`{}` at {}:{} is given the data directory of {}, but runs outside its simulated disk",
            key.key, system_file.file, key.line, owner.name
        )
    };
    let program = layout.processes.iter().find_map(|process| {
        let (start, context) = (
            &system_file.groups[process.group].start,
            layout.build_context(system_file, process),
        );
        let launch = crate::layout::launch(system_file, process.group, &process.data, &context).ok()?;
        let line = unprotect(&start.template.fill(&context).ok()?) + " " + &launch.to_words().join(" ");
        let text = files.expand(&line, launch.cwd.as_deref());
        let is_reachable =
            |other: &&Process| *other != process && (other.node == process.node || !system_file.is_remote());
        let mut others = layout.processes.iter().filter(is_reachable);
        let owner = others.find(|other| files.names_data(&text, &other.data))?;
        Some(describe(start, owner) + "; keep common files in {{ shared }}, and set `shared_disk = true`")
    });
    program.or_else(|| {
        let clients = &system_file.clients;
        let driver = clients
            .driver
            .as_ref()
            .filter(|_| !clients.embedded && !system_file.is_remote())?;
        let node = layout.client_node(system_file, perjury_nemesis::Node(1));
        let line = driver
            .template
            .fill(&layout.client_context(system_file, node, None))
            .ok()?;
        let owner = layout
            .processes
            .iter()
            .find(|process| files.names_data(&line, &process.data))?;
        Some(describe(driver, owner) + "; let only the node open its files")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_data_of_another_process_is_outside_its_disk() {
        for (second, driver, is_outside) in [
            ("start = 'b {{ data }}/db'", "", false),
            ("start = 'b {{ store[0].data }}/db'", "", true),
            ("start = 'b -D{{ others[0].data }}'", "", true),
            ("start = 'b'\nenv.DB = '{{ store[0].data }}'", "", true),
            (
                "start = 'b {{ data }}/c'\nfile.c = '{{ store[0].data }}/db'",
                "",
                true,
            ),
            (
                "start = 'b c'\ncwd = '{{ data }}'\nfile.c = '{{ store[0].data }}/db'",
                "",
                true,
            ),
            (
                "start = 'b {{ store[0].data }}/settings {{ store[0].data }}/tls/ca.pem'",
                "",
                false,
            ),
            (
                "start = 'b http://{{ http }}{{ store[0].data }}/drive'",
                "",
                false,
            ),
            (
                "start = 'b {{ store[0].data }}0 {{ store[0].data }}.log'",
                "",
                false,
            ),
            ("start = 'b'", "{{ store[0].data }}/db", true),
            ("start = 'b'", "{{ store[0].data }}/settings", false),
        ] {
            let text = format!(
                "[node.store]\nstart = 'a {{{{ http.listen }}}} {{{{ data }}}}'\nfile.settings = ''\n[node.second]\n{second}\n[client]\ndriver = 'd {driver}'"
            );
            let file = SystemFile::parse("x.toml", Path::new("/"), &text, &Default::default()).unwrap();
            assert_eq!(outside_user(&file).is_some(), is_outside, "{text}");
        }
    }
}
