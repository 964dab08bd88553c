//! Finds the files whose hash identifies the build under test.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use perjury_system_file::{SystemFile, split_command};

use crate::installed::{DATA, find_program, program_of};
use crate::layout::Layout;

/// The programs and other files that `init` and `start` name; for other hosts, the files in `copy`.
pub(crate) fn started_files(system_file: &SystemFile) -> Vec<PathBuf> {
    let mut files = Vec::from_iter(
        system_file
            .placement
            .copy
            .iter()
            .map(|path| system_file.folder.join(path)),
    );
    let layout = Layout::placeholder(system_file, Path::new(DATA))
        .ok()
        .filter(|_| !system_file.is_remote());
    let groups = system_file.groups.iter().enumerate();
    let commands = groups.flat_map(|(index, group)| {
        group
            .init
            .iter()
            .chain([&group.start])
            .map(move |command| (index, group, command))
    });
    for (index, group, command) in commands {
        let words = layout.as_ref().and_then(|layout| {
            let process = layout.processes.iter().find(|process| process.group == index)?;
            split_command(
                &command
                    .template
                    .fill(&layout.build_context(system_file, process))
                    .ok()?,
            )
            .ok()
        });
        let words: Vec<String> = words.unwrap_or_default();
        let program = program_of(&words).filter(|_| !group.launch.env.contains_key("PATH"));
        files.extend(program.and_then(|program| find_program(system_file, program)));
        // The interpreter alone would make all builds look alike.
        if let [python, flag, module, ..] = &words[..]
            && python.contains("python")
            && flag == "-m"
        {
            match system_file.folder.join(module.replace('.', "/") + ".py") {
                file if file.is_file() => files.push(file),
                _ => return Vec::new(),
            }
        }
        files.extend(words.iter().map(|word| system_file.folder.join(word)));
    }
    // A script's modules are usually beside it.
    for script in files.clone().iter().filter(|path| {
        path.extension()
            .is_some_and(|kind| ["py", "js", "rb"].iter().any(|known| kind == *known))
    }) {
        let siblings = script
            .parent()
            .and_then(|folder| folder.read_dir().ok())
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        files.extend(BTreeSet::from_iter(
            siblings.filter(|path| path.extension() == script.extension()),
        ));
    }
    let mut seen = BTreeSet::new();
    files.retain(|path| path.is_file() && seen.insert(path.clone()));
    files
}
