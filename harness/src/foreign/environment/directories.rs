//! The permissions of data directories.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::foreign::description::Description;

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

/// Larger files are not read as scripts.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// The modes of a cluster's directories. No other user can list any of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Modes {
    /// The directory that contains the others.
    pub root: u32,
    /// `{{ data }}` and `{{ shared }}`.
    pub data: u32,
}

impl Modes {
    pub fn of(description: &Description) -> Self {
        let switches = |text: &str| {
            let mut words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
            words.any(|word| USER_SWITCHES.contains(&word))
        };
        let commands = description
            .groups
            .iter()
            .flat_map(|group| group.init.iter().chain([&group.start]));
        let mut scripts = commands
            .flat_map(|command| command.template.source().split_whitespace())
            .map(|word| description.folder.join(word.trim_matches(['"', '\''])))
            .filter(|path| {
                fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() < MAX_SCRIPT_BYTES)
            })
            .filter_map(|path| fs::read_to_string(path).ok());
        let other_user = switches(&description.text) || scripts.any(|script| switches(&script));
        let mode = |traversable| if traversable { 0o711 } else { 0o700 };
        Modes {
            root: mode(other_user),
            // Anyone who can traverse a directory can open a configuration file whose path `ps` shows.
            data: mode(other_user && !description.uses_password()),
        }
    }
}

/// Creates a directory with exactly this mode.
pub(super) fn create(path: &Path, mode: u32) -> io::Result<()> {
    fs::create_dir_all(path)?;
    fs::set_permissions(path, Permissions::from_mode(mode))
}
