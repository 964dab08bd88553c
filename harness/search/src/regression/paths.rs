//! Keeps this machine's paths out of a regression file, and finds files again in another clone.

use std::path::{Path, PathBuf};

use perjury_engine::{Error, Result};

/// In a setting, the absolute path of the folder that has the system file.
pub(super) const SYSTEM_DIR: &str = "${system_dir}";

fn is_separator(character: char) -> bool {
    character.is_whitespace() || "=,:;\"'()".contains(character)
}

/// Replaces `folder` wherever a path begins with it.
fn replace_folder(text: &str, folder: &Path, replacement: &str) -> String {
    let Some(folder) = folder.to_str().filter(|folder| folder.len() > 1) else {
        return text.to_owned();
    };
    let mut replaced = text.to_owned();
    for (at, _) in text.rmatch_indices(folder) {
        let (before, after) = (&text[..at], &text[at + folder.len()..]);
        if (before.chars().next_back().is_none_or(is_separator) || before.ends_with("://"))
            && after
                .chars()
                .next()
                .is_none_or(|next| next == '/' || is_separator(next))
        {
            replaced.replace_range(at..at + folder.len(), replacement);
        }
    }
    replaced
}

/// Whether a text names something on this machine's disks, unlike `/api/v1` and `http://host/`.
fn has_absolute_path(text: &str) -> bool {
    text.replace("://", ":").split(is_separator).any(|word| {
        let top = word.strip_prefix('/').and_then(|rest| rest.split('/').next());
        top.is_some_and(|top| !top.is_empty() && Path::new("/").join(top).exists())
    })
}

/// A setting with its paths relative to the system file. `None` if one is outside both folders, which must be absolute.
pub(super) fn portable_setting(value: &str, system_dir: &Path, project: &Path) -> Option<String> {
    let mut value = replace_folder(value, system_dir, SYSTEM_DIR);
    if let Ok(below) = system_dir.strip_prefix(project) {
        let up = "/..".repeat(below.components().count());
        value = replace_folder(&value, project, &format!("{SYSTEM_DIR}{up}"));
    }
    (!has_absolute_path(&value)).then_some(value)
}

/// The path of a system file, relative to the project. Outside it, only the name is kept.
pub(super) fn portable_system(system: &str, project: &Path) -> String {
    let path = Path::new(system);
    let inside = path.strip_prefix(project).ok();
    match inside.or(path.file_name().map(Path::new)) {
        Some(relative) if path.is_absolute() => format!("./{}", relative.display()),
        _ => system.to_owned(),
    }
}

/// The same for the paths in a command line.
pub(super) fn portable_command(command: &str, project: &Path) -> String {
    shorten_paths(&replace_folder(command, project, "."), has_absolute_path)
}

/// A kind of failure without the folders of the files that it names, which differ between clones.
pub(super) fn portable_kind(kind: &str) -> String {
    shorten_paths(kind, |word| word.starts_with('/'))
}

fn shorten_paths(text: &str, is_path: fn(&str) -> bool) -> String {
    text.split_inclusive(is_separator)
        .map(|word| word.rsplit('/').next().filter(|_| is_path(word)).unwrap_or(word))
        .collect()
}

/// Finds a system file from the working directory, or else from the folders that contain the regression file, up to the root
/// of its Git repository. Without one, the search ends one folder above the file's.
pub(super) fn find_system(system: &str, file: &Path) -> Option<String> {
    if Path::new(system).is_file() {
        return Some(system.to_owned());
    }
    let file = file.canonicalize().ok()?;
    let folders = file.ancestors().skip(1);
    let root = folders.clone().position(|folder| folder.join(".git").exists());
    let mut candidates = folders
        .take(root.unwrap_or(1) + 1)
        .map(|folder| folder.join(system));
    let found = std::path::absolute(candidates.find(|path| path.is_file())?).ok()?;
    found.to_str().map(str::to_owned)
}

/// The folder that [`SYSTEM_DIR`] stands for. That of a shipped system is the working directory.
pub(super) fn system_dir(system: &str) -> Result<PathBuf> {
    let folder = Path::new(system).parent().unwrap_or(Path::new("")).join(".");
    folder
        .canonicalize()
        .map_err(|error| Error::Usage(format!("{system}: {error}")))
}

/// The path itself, or the `.json` files in and below a folder, sorted. Hidden ones are left out.
pub(super) fn list_files(path: &Path) -> Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let unreadable = |error| Error::Usage(format!("{}: {error}", path.display()));
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let name = entry.file_name().to_string_lossy().to_lowercase();
        if !name.starts_with('.')
            && (name.ends_with(".json") || entry.file_type().map_err(unreadable)?.is_dir())
        {
            files.extend(list_files(&entry.path())?);
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_become_relative_or_are_left_out() {
        let (system_dir, project) = (Path::new("/usr/my kv/tests"), Path::new("/usr/my kv"));
        for (value, expected) in [
            ("/usr/my kv/target/kv", Some("${system_dir}/../target/kv")),
            ("--conf=/usr/my kv/tests/a -v", Some("--conf=${system_dir}/a -v")),
            ("/usr/my kv2/kv", None),
            ("file:///usr/kv", None),
            (
                "http://dev/v1 /kv-api/ target/kv",
                Some("http://dev/v1 /kv-api/ target/kv"),
            ),
        ] {
            assert_eq!(portable_setting(value, system_dir, project).as_deref(), expected);
        }
        assert_eq!(
            portable_system("/usr/my kv/tests/kv.toml", project),
            "./tests/kv.toml"
        );
        assert_eq!(portable_system("/usr/other/kv.toml", project), "./kv.toml");
        assert_eq!(
            portable_command("/usr/bin/python3 '/usr/my kv/n.py'", project),
            "python3 './n.py'"
        );
        assert_eq!(portable_kind("panic at /a/b/log.rs:7"), "panic at log.rs:7");
    }
}
