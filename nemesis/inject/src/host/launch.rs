//! The working directory and environment of a supervised program.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

use super::disk_users::DiskUse;

/// The word that precedes a [`Launch`] as JSON, at the start of a command.
const OPTION: &str = "--launch";

/// A supervisor gets that JSON in this variable, because `ps` would show an argument to every user.
const VARIABLE: &str = "PERJURY_LAUNCH";

/// How a program is started. By default, it inherits everything from its supervisor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Launch {
    /// Its working directory, relative to the supervisor's.
    pub cwd: Option<PathBuf>,
    /// Whether that directory is created if it is missing.
    pub creates_cwd: bool,
    /// Further environment variables.
    pub env: BTreeMap<String, String>,
    /// The simulated disk of a short command.
    pub disk: Option<DiskUse>,
}

impl Launch {
    /// The words that go before all others of a command.
    pub fn to_words(&self) -> Vec<String> {
        match serde_json::to_string(self) {
            Ok(json) if *self != Self::default() => vec![OPTION.to_owned(), json],
            _ => Vec::new(),
        }
    }

    /// Whether a launch at the start of `words` may change where their program is looked up.
    pub(super) fn changes_lookup(words: &[String]) -> bool {
        matches!(words, [option, json, ..] if option == OPTION
            && serde_json::from_str(json).is_ok_and(|launch: Launch| launch.cwd.is_some() || !launch.env.is_empty()))
    }

    /// Passes the launch at the start of `words`, if there is one, to a supervisor. Returns the remaining words.
    pub fn hand_over<'w>(words: &'w [String], supervisor: &mut Command) -> &'w [String] {
        match words {
            [option, json, rest @ ..] if option == OPTION => {
                supervisor.env(VARIABLE, json);
                rest
            }
            _ => words,
        }
    }

    /// In a supervisor, the launch that it was handed.
    pub(super) fn received() -> io::Result<Launch> {
        match std::env::var(VARIABLE) {
            Ok(json) => Ok(serde_json::from_str(&json)?),
            Err(_) => Ok(Launch::default()),
        }
    }

    /// In a supervisor, builds the command for these words. The directory is entered only when it is spawned, so that it can be
    /// on a disk that is mounted later.
    pub(super) fn command(mut words: Vec<OsString>) -> io::Result<Command> {
        let launch = Launch::received()?;
        let cwd = launch.cwd.map(std::path::absolute).transpose()?;
        if let Some(cwd) = &cwd {
            if launch.creates_cwd {
                std::fs::create_dir_all(cwd)?;
            } else if !cwd.is_dir() {
                let problem = format!("its `cwd`, {}, is not a directory", cwd.display());
                return Err(io::Error::other(problem));
            }
            resolve_program(&mut words, &std::env::current_dir()?, cwd);
        }
        let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let mut command = Command::new(program);
        command.args(arguments).env_remove(VARIABLE);
        if let Some(cwd) = cwd {
            command.env("PWD", &cwd).current_dir(cwd);
        }
        // Python would keep its output in a buffer, so its lines would reach the log late or never.
        if std::env::var_os("PYTHONUNBUFFERED").is_none() {
            command.env("PYTHONUNBUFFERED", "1");
        }
        command.envs(launch.env);
        Ok(command)
    }
}

/// Programs that take the file to run as an argument. A version may follow the name.
const INTERPRETERS: &str =
    "bash bun dash deno dotnet elixir escript java lua node perl php pypy python ruby sh";

/// Finds the program, and an interpreter's script, in `folder` if `cwd` lacks them. Other arguments may name data, and stay as they are.
fn resolve_program(words: &mut [OsString], folder: &Path, cwd: &Path) {
    let resolve = |word: &mut OsString| {
        if !cwd.join(&word).exists() && folder.join(&word).is_file() {
            *word = folder.join(&word).into();
        }
    };
    let has = |word: &OsString, byte| word.as_encoded_bytes().contains(&byte);
    let mut words = words
        .iter_mut()
        .skip_while(|word| *word == "env" || has(word, b'='));
    let Some(program) = words.next() else { return };
    if has(program, b'/') {
        resolve(program);
    }
    let name = Path::new(program)
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    let name = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    if INTERPRETERS.split(' ').any(|interpreter| interpreter == name)
        && let Some(script) = words.find(|word| *word != "run" && !word.as_encoded_bytes().starts_with(b"-"))
    {
        resolve(script);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_programs_and_scripts_are_found_outside_the_working_directory() {
        let (folder, cwd) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        for file in ["kv", "old.wal", "both"] {
            std::fs::write(folder.path().join(file), "").unwrap();
        }
        std::fs::write(cwd.path().join("both"), "").unwrap();
        for (line, expected) in [
            ("./kv old.wal", "F/./kv old.wal"),
            ("kv old.wal", "kv old.wal"),
            (
                "env A=1 python3.11 -u kv old.wal",
                "env A=1 python3.11 -u F/kv old.wal",
            ),
            ("java -jar kv", "java -jar F/kv"),
            ("sh both old.wal", "sh both old.wal"),
        ] {
            let mut words = Vec::from_iter(line.split(' ').map(OsString::from));
            resolve_program(&mut words, folder.path(), cwd.path());
            let line = words.join(" ".as_ref()).into_string().unwrap();
            assert_eq!(line.replace(folder.path().to_str().unwrap(), "F"), expected);
        }
    }
}
