//! Translates the options of Maelstrom's own `test` command.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;

use perjury_engine::repeat::shell_quote;
use perjury_maelstrom::{DEFAULT_WORKLOAD, parse_settings, settings};

use super::CommandError;
use super::args::TestArgs;
use super::maelstrom_args::Translation;

/// Replaces Maelstrom's options with the options and settings that they stand for.
pub fn translate_options(args: &mut TestArgs) -> Result<(), CommandError> {
    let usage = CommandError::Usage;
    let given = args.maelstrom_options.clone();
    let mut settings = given.settings().map_err(usage)?;
    args.nodes = given.node_count.map(Into::into).or(args.nodes);
    args.interval = given
        .nemesis_interval
        .map(|half| half.saturating_mul(2))
        .or(args.interval);
    let first_node = args.nodes.and_then(|nodes| nodes.first);
    if let Some(bin) = &given.bin {
        check_executable(bin)?;
    }
    let Some(program) = given.bin.as_deref().map(shell_quote).or(args.maelstrom.take()) else {
        let problem = match (given.node_args.first(), settings.first()) {
            (Some(word), _) => {
                format!("unexpected argument '{word}'; only a node given by --bin takes arguments")
            }
            (None, Some(setting)) => format!("{} is for Maelstrom nodes; add --bin FILE", setting.option),
            (None, None) if first_node == Some(0) => {
                "only Maelstrom nodes are named from n0; add --bin FILE".to_owned()
            }
            (None, None) => return Ok(()),
        };
        return Err(usage(problem));
    };
    let words: Vec<String> = [program]
        .into_iter()
        .chain(given.node_args.iter().map(|word| shell_quote(word)))
        .collect();
    args.maelstrom = Some(words.join(" "));
    let implied = [
        ("--nodes", "first-node", "n1", first_node == Some(1)),
        (
            "--rate 0",
            "idle",
            "true",
            given.bin.is_some() && args.rate == Some(0.0),
        ),
    ];
    settings.extend(
        implied
            .into_iter()
            .filter(|entry| entry.3)
            .map(|(option, setting, value, _)| Translation {
                option,
                setting,
                value: value.to_owned(),
            }),
    );
    let workload = args.workload.as_deref().unwrap_or(DEFAULT_WORKLOAD);
    let (dialect, _) = parse_settings(workload, &BTreeMap::new())?;
    for Translation {
        option,
        setting,
        value,
    } in settings
    {
        if !settings::names(dialect).contains(&setting) {
            say!("{option} has no effect on the workload {workload}, as in Maelstrom");
        } else if args.settings.iter().all(|(name, _)| name != setting) {
            args.settings.push((setting.to_owned(), value));
        } else if !(option == "--latency" && given.latency.is_none()) {
            return Err(usage(format!(
                "{option} and --set {setting} are the same setting; give only one of them"
            )));
        }
    }
    Ok(())
}

/// `--bin` names a file, not a command.
fn check_executable(bin: &str) -> Result<(), CommandError> {
    let problem = match std::fs::metadata(bin) {
        Ok(file) if file.is_file() && file.permissions().mode() & 0o111 != 0 => return Ok(()),
        Ok(file) if file.is_file() => {
            format!("the file is not executable\nhint: chmod +x {}", shell_quote(bin))
        }
        Ok(_) => "not a file".to_owned(),
        Err(error) => format!("{error}\nhint: for a command such as \"python3 node.py\", use --maelstrom"),
    };
    Err(CommandError::Usage(format!("--bin {bin}: {problem}")))
}
