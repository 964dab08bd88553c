//! The locations and permissions of data directories.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use perjury_inject::host::guard::Guard;
use perjury_system_file::SystemFile;

/// Words of a command or script that runs a program as another user.
const USER_SWITCHES: &[&str] = &[
    "chown",
    "chpst",
    "doas",
    "docker",
    "gosu",
    "podman",
    "runuser",
    "setpriv",
    "setuid",
    "setuidgid",
    "su",
    "su-exec",
    "sudo",
    "-u",
    "--user",
];

/// How the name of a cluster's temporary directory begins.
pub(crate) const ROOT_PREFIX: &str = "perjury-";

/// The link in such a directory to a root whose own path would need quoting.
pub(crate) const LINK_NAME: &str = "data";

/// Larger files are not read as scripts.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// The content of the scripts that a command names.
pub(super) fn scripts_in(command: &str, folder: &Path) -> impl Iterator<Item = String> {
    command
        .split_whitespace()
        .map(|word| folder.join(word.trim_matches(['"', '\''])))
        .filter(|path| fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() < MAX_SCRIPT_BYTES))
        .filter_map(|path| fs::read_to_string(path).ok())
}

/// The modes of a cluster's directories. No other user can list any of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Modes {
    /// The directory that contains the others.
    pub root: u32,
    /// `{{ data }}` and `{{ shared }}`.
    pub data: u32,
}

impl Modes {
    pub fn of(system_file: &SystemFile) -> Self {
        let switches = |text: &str| {
            let mut words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
            words.any(|word| USER_SWITCHES.contains(&word))
        };
        let commands = system_file
            .groups
            .iter()
            .flat_map(|group| group.init.iter().chain([&group.start]));
        let mut scripts =
            commands.flat_map(|command| scripts_in(command.template.source(), &system_file.folder));
        let other_user = switches(&system_file.text) || scripts.any(|script| switches(&script));
        let mode = |traversable| if traversable { 0o711 } else { 0o700 };
        Modes {
            root: mode(other_user),
            // Anyone who can traverse a directory can open a configuration file whose path `ps` shows.
            data: mode(other_user && !system_file.uses_password()),
        }
    }
}

/// Creates the directory for a cluster's data in `TMPDIR`, and returns a path to it that needs no quoting. Templates put the
/// path into commands, scripts and configuration files, each of which quotes in its own way.
pub(crate) fn create_root(mode: u32, guard: &mut Guard) -> io::Result<PathBuf> {
    let mut create_in = |parent: &Path| -> io::Result<PathBuf> {
        let mut builder = tempfile::Builder::new();
        builder
            .prefix(ROOT_PREFIX)
            .permissions(Permissions::from_mode(0o700));
        let path = builder.tempdir_in(parent)?.keep();
        guard.remove(&path);
        create(&path, mode)?;
        Ok(path)
    };
    let root = create_in(&std::env::temp_dir())?;
    if root
        .to_string_lossy()
        .chars()
        .all(|letter| letter.is_alphanumeric() || "/._-+".contains(letter))
    {
        return Ok(root);
    }
    let Some(plain) = ["/tmp", "/var/tmp"]
        .into_iter()
        .find_map(|parent| create_in(Path::new(parent)).ok())
    else {
        return Ok(root);
    };
    let link = plain.join(LINK_NAME);
    std::os::unix::fs::symlink(&root, &link)?;
    Ok(link)
}

/// Writes a new file that only this user can read.
pub(super) fn write_private(path: &Path, content: &str) -> io::Result<()> {
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(content.as_bytes())
}

/// Creates a directory with exactly this mode.
pub(crate) fn create(path: &Path, mode: u32) -> io::Result<()> {
    fs::create_dir_all(path)?;
    fs::set_permissions(path, Permissions::from_mode(mode))
}
