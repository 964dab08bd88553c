//! Completes parsed options with what clap leaves out: where a value came from, and lists in `--set`.

use std::path::Path;

use clap::builder::FalseyValueParser;
use clap::parser::ValueSource;
use clap::{ArgAction, ArgMatches, Args, Command, FromArgMatches};
use perjury_engine::repeat::split_setting;

use super::args::TestArgs;
use super::{CommandError, config};

/// Lets `perjury.toml` supply defaults, and a flag be given in the environment as 1 or 0 too.
pub fn configure(command: Command) -> Result<Command, CommandError> {
    config::apply(accept_numeric_flags(command), Path::new(config::FILE)).map_err(CommandError::usage)
}

fn accept_numeric_flags(command: Command) -> Command {
    command.mut_subcommands(|subcommand| {
        subcommand.mut_args(|arg| match arg.get_action() {
            ArgAction::SetTrue if arg.get_env().is_some() => arg.value_parser(FalseyValueParser::new()),
            _ => arg,
        })
    })
}

/// Splits each value of `--set` into the settings that it lists.
pub fn split_settings(settings: &mut Vec<(String, String)>) {
    *settings = settings
        .iter()
        .flat_map(|(name, value)| split_setting(name, value))
        .collect();
}

/// The option, environment variable or file that asks for a guarantee, if any does.
pub fn expectation_source(matches: &ArgMatches) -> Option<String> {
    let ids = matches.ids().map(clap::Id::as_str);
    let sources = ids
        .filter(|id| ["expect", "isolation"].contains(id))
        .filter_map(|id| Some((matches.value_source(id)?, id)));
    Some(match sources.max()? {
        (ValueSource::CommandLine, id) => format!("--{id}"),
        (ValueSource::EnvVariable, id) => format!("PERJURY_{}", id.to_uppercase()),
        _ => config::FILE.to_owned(),
    })
}

/// The options that `perjury test` takes from `perjury.toml` and the environment. The runs of a search start from them.
pub fn test_defaults() -> Result<TestArgs, CommandError> {
    test_defaults_with(std::iter::empty())
}

/// The same, overridden by these arguments.
pub fn test_defaults_with(words: impl Iterator<Item = String>) -> Result<TestArgs, CommandError> {
    let test = TestArgs::augment_args(Command::new("test"));
    let command = accept_numeric_flags(Command::new("perjury").subcommand(test));
    let command =
        config::apply_section(command, Path::new(config::FILE), Some("test")).map_err(CommandError::usage)?;
    let invalid = |error: clap::Error| {
        CommandError::Usage(format!(
            "the environment has an invalid option for `perjury test`\n{error}"
        ))
    };
    // PERJURY_RUNS may be meant for the search.
    let matches = command
        .try_get_matches_from(
            ["perjury", "test", "--runs", "1"]
                .map(str::to_owned)
                .into_iter()
                .chain(words),
        )
        .map_err(invalid)?;
    let matches = matches.subcommand_matches("test").unwrap_or(&matches);
    let mut args = TestArgs::from_arg_matches(matches).map_err(invalid)?;
    split_settings(&mut args.settings);
    args.settings = args.quorums.settings().chain(args.settings).collect();
    args.expected_by = expectation_source(matches);
    Ok(args)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::cli::args::HuntArgs;
    use crate::cli::maelstrom_args::MaelstromArgs;

    /// The options of `test` that do not apply to a hunt, besides Maelstrom's.
    const INAPPLICABLE: &[(&str, &str)] = &[
        ("maelstrom", "a hunt on processes needs a system file"),
        ("env", "the system decides it"),
        ("plan", "a hunt generates its faults"),
        ("combine", "a hunt chooses its ingredients"),
        ("election-time", "a hunt measures it"),
        ("traitor", "the simulator chooses Byzantine nodes"),
        ("unsafe", "it stays within what the protocol tolerates"),
        ("verbose", "a hunt prints no verdict in full"),
    ];

    fn names<T: Args>() -> BTreeSet<String> {
        let command = T::augment_args(Command::new("any"));
        command
            .get_arguments()
            .filter_map(|option| option.get_long().map(str::to_owned))
            .collect()
    }

    #[test]
    fn hunt_accepts_every_option_of_test_that_applies() {
        assert_eq!(
            &(&names::<TestArgs>() - &names::<HuntArgs>()) - &names::<MaelstromArgs>(),
            INAPPLICABLE.iter().map(|(name, _)| (*name).to_owned()).collect(),
            "list a new option in shared_args.rs, or here"
        );
    }
}
