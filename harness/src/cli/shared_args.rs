//! The options of `test` that `hunt` passes on to its runs. They are derived from the definitions of `test`.

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

use super::load_args::LoadArgs;
use super::repeat::shell_quote;

/// The options that are passed on, besides all load options.
const NAMES: &[&str] = &[
    "expect",
    "isolation",
    "concurrency",
    "rate",
    "keys",
    "values",
    "txn-length",
    "reads",
    "request-timeout",
    "recovery-limit",
    "stop-on-violation",
    "interval",
    "target",
    "overlap",
    "restart-crashed",
    "network",
    "check-limit",
    "name",
];

/// These stand for settings, so simulated hunts take them too.
const QUORUMS: &[&str] = &["n", "w", "r"];

/// Those options of `Test` that were given to `hunt`, by name. A flag has no value.
#[derive(Debug)]
pub struct SharedArgs<Test>(Vec<(String, Option<String>)>, std::marker::PhantomData<Test>);

impl<Test: Args> SharedArgs<Test> {
    pub fn has(&self, name: &str) -> bool {
        self.names().any(|given| given == name)
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| &**name)
    }

    /// As arguments of `perjury test`.
    pub fn words(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(name, value)| match value {
            Some(value) => format!("--{name}={value}"),
            None => format!("--{name}"),
        })
    }

    /// As the end of a shell command.
    pub fn as_given(&self) -> String {
        self.words()
            .map(|word| format!(" {}", shell_quote(&word)))
            .collect()
    }

    /// Removes the quorum sizes, and returns them as settings.
    pub fn take_settings(&mut self) -> Vec<(String, String)> {
        let quorums = self.0.extract_if(.., |(name, _)| QUORUMS.contains(&&**name));
        quorums.filter_map(|(name, value)| Some((name, value?))).collect()
    }

    /// The copies have no default and no variable: without the option, the seed or the default of `test` decides.
    fn definitions() -> Vec<Arg> {
        let copy = |option: &Arg| {
            let name = option.get_long()?;
            let help = option.get_help()?.to_string();
            let summary = help.split(". ").next()?;
            let help = match QUORUMS.contains(&name) {
                true => summary.to_owned(),
                false if LoadArgs::has(name) || NAMES.contains(&name) => {
                    format!("{summary}. As for `test`, in every run of an external system")
                }
                false => return None,
            };
            let aliases = option.get_visible_aliases().into_iter().flatten();
            let copy = Arg::new(name.to_owned())
                .long(name.to_owned())
                .short(option.get_short())
                .visible_aliases(aliases.map(str::to_owned))
                .action(option.get_action().clone())
                .value_parser(option.get_value_parser().clone())
                .value_names(option.get_value_names().unwrap_or_default())
                .help(help);
            Some(copy)
        };
        let test = Test::augment_args(Command::new("test"));
        test.get_arguments().filter_map(copy).collect()
    }
}

impl<Test: Args> FromArgMatches for SharedArgs<Test> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut given = Vec::new();
        for option in Self::definitions() {
            let name = option.get_id().as_str();
            if option.get_action().takes_values() {
                let values = matches.get_raw(name).into_iter().flatten();
                given.extend(
                    values.map(|value| (name.to_owned(), Some(value.to_string_lossy().into_owned()))),
                );
            } else if matches.get_flag(name) {
                given.push((name.to_owned(), None));
            }
        }
        Ok(SharedArgs(given, std::marker::PhantomData))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|given| *self = given)
    }
}

impl<Test: Args> Args for SharedArgs<Test> {
    fn augment_args(command: Command) -> Command {
        command.args(Self::definitions())
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}
