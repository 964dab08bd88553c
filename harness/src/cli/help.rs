//! The layout of `-h` and `--help`: groups of commands and options, and a short form that fits on one screen.

use std::fmt::Write;

use clap::{Arg, Command};

use super::load_args::LoadArgs;
use super::table;

/// The commands by group. `-h` describes those of the first group, and only names the others.
const COMMANDS: &[(&str, &[&str])] = &[
    ("Test a system", &["test", "check", "init", "try"]),
    (
        "Stored runs",
        &["show", "report", "serve", "replay", "export", "prune"],
    ),
    ("Search", &["hunt", "shrink", "regress", "merge"]),
    ("Simulation", &["likelihood", "explore", "play", "matrix"]),
    ("Experiments", &["probe", "cluster", "generate", "proof-of-work"]),
    ("Information", &["list", "doctor", "completions", "man"]),
];

/// The options by group, for commands that have more than [`FEW_OPTIONS`]. Load options join "Workload", and the rest stay under
/// "Options".
const OPTIONS: &[(&str, &[&str])] = &[
    (
        "System",
        &[
            "system",
            "maelstrom",
            "nodes",
            "set",
            "env",
            "network",
            "mutant",
            "n",
            "w",
            "r",
        ],
    ),
    (
        "Input",
        &[
            "format",
            "field",
            "ignore-field",
            "mark",
            "records",
            "mapping",
            "save-mapping",
            "in-order",
            "nil-read",
        ],
    ),
    (
        "Workload",
        &[
            "workload",
            "concurrency",
            "rate",
            "keys",
            "values",
            "txn-length",
            "reads",
            "request-timeout",
        ],
    ),
    (
        "Faults",
        &[
            "nemesis",
            "interval",
            "target",
            "failpoints",
            "overlap",
            "combine",
            "election-time",
            "crash-states",
            "plan",
            "traitor",
            "unsafe",
        ],
    ),
    (
        "Duration and repetition",
        &[
            "time-limit",
            "recovery-limit",
            "stop-on-violation",
            "restart-crashed",
            "continue",
            "seed",
            "runs",
            "for",
            "jobs",
            "shard",
        ],
    ),
    (
        "Checking",
        &[
            "model",
            "expect",
            "isolation",
            "initial",
            "overdrafts",
            "total",
            "check-limit",
            "memory-limit",
            "black-box",
            "baseline",
        ],
    ),
    (
        "Output",
        &[
            "name",
            "store",
            "keep-data",
            "report",
            "page",
            "witness",
            "json",
            "verbose",
        ],
    ),
];

/// The options that `-h` shows for such a command.
const COMMON: &[&str] = &[
    "system",
    "nodes",
    "set",
    "env",
    "mutant",
    "workload",
    "nemesis",
    "time-limit",
    "seed",
    "runs",
    "for",
    "model",
    "isolation",
    "format",
    "report",
    "regression",
    "json",
];

const SPECIALIZED: &[&str] = &[
    "maelstrom",
    "env",
    "mutant",
    "n",
    "w",
    "r",
    "traitor",
    "unsafe",
    "scheduler",
    "black-box",
    "keep-going",
];

const FEW_OPTIONS: usize = 8;

const FOOTER: &str = "Example: perjury test --nemesis partition --time-limit 10s\n\n\
                      Exit codes: 0 valid, 1 violation, 2 unknown, 130 interrupted, 254 usage error,\n255 harness error.";

/// Arranges the help of the program and of each command. The few options of `-h` get no headings.
pub fn arrange(program: Command, is_short: bool, is_main: bool) -> Command {
    let (short, long) = (list_commands(&program, false), list_commands(&program, true));
    program
        .help_template("{about}\n\n{usage-heading} {usage}{after-help}")
        .after_help(short)
        .after_long_help(long)
        .mut_subcommands(|command| arrange_options(command, is_short))
        .mut_subcommands(|command| {
            if is_main {
                hide_specialized(command)
            } else {
                command
            }
        })
}

/// Leaves the options for bundled protocols and Maelstrom to `perjury help COMMAND`.
fn hide_specialized(command: Command) -> Command {
    let name = command.get_name().to_owned();
    if !["test", "hunt", "cluster"].contains(&&*name) {
        return command;
    }
    let footer = format!(
        "{}\n`perjury help {name}` adds the options for bundled protocols{}.",
        command.get_after_help().unwrap_or_default(),
        if name == "test" { " and Maelstrom" } else { "" }
    );
    command.after_help(footer).mut_args(|option| {
        let is_specialized = option.get_help_heading() == Some(super::maelstrom_args::HEADING)
            || SPECIALIZED.contains(&option.get_long().unwrap_or_default());
        if is_specialized { option.hide(true) } else { option }
    })
}

fn list_commands(program: &Command, long: bool) -> String {
    let width = table::terminal_width().unwrap_or(usize::MAX).min(110);
    let mut text = String::new();
    // Writing to a string does not fail.
    for (index, (group, names)) in COMMANDS.iter().enumerate() {
        if index > 0 && !long {
            let _ = writeln!(text, "{:<13} {}", format!("{group}:"), names.join(", "));
            continue;
        }
        let _ = writeln!(text, "{group}:");
        for command in names.iter().filter_map(|name| program.find_subcommand(name)) {
            let name = format!("  {:<14}", command.get_name());
            let indent = " ".repeat(name.len());
            let layout = textwrap::Options::new(width)
                .initial_indent(&name)
                .subsequent_indent(&indent);
            let _ = writeln!(
                text,
                "{}",
                textwrap::fill(&command.get_about().unwrap_or_default().to_string(), layout)
            );
        }
        text.push('\n');
    }
    let more = match long {
        true => "`perjury COMMAND --help` lists a command's options; `--version` prints the version.",
        false => "\n`perjury --help` describes every command, and `perjury COMMAND -h` its options.",
    };
    format!("{text}{more}\n\n{FOOTER}")
}

fn arrange_options(command: Command, is_short: bool) -> Command {
    let has_many = command.get_arguments().count() > FEW_OPTIONS;
    // For `check`, `--keys` is about the input.
    let reads_files = command.get_name() == "check";
    command.mut_args(|option| {
        let name = option.get_long().unwrap_or_default().to_owned();
        let mut option = shorten(option);
        if has_many && (!option.is_positional() || option.get_help_heading().is_some()) {
            option = option.hide_short_help(!COMMON.contains(&&*name));
        }
        let group = OPTIONS
            .iter()
            .filter(|_| has_many && !is_short)
            .find(|(heading, names)| {
                names.contains(&&*name) || *heading == "Workload" && LoadArgs::has(&name)
            });
        match group {
            Some(_) if reads_files && name == "keys" => option.help_heading("Input"),
            Some((heading, _)) => option.help_heading(heading),
            None => option,
        }
    })
}

/// Leaves the first sentence for `-h`, and the rest and the environment variable for `--help`.
fn shorten(option: Arg) -> Arg {
    let Some(help) = option.get_help().map(ToString::to_string) else {
        return option;
    };
    let first = help.split([';', '\n']).next().unwrap_or_default();
    let first = first.split(". ").next().unwrap_or_default().to_owned();
    let mut long = format!(
        "{}.",
        option
            .get_long_help()
            .map_or(help, ToString::to_string)
            .trim_end_matches('.')
    );
    if let Some(variable) = option.get_env() {
        long += &format!(" [env: {}]", variable.display());
    }
    // clap would also print the variable's value, which may be a credential.
    let has_variable = option.get_env().is_some();
    option.help(first).long_help(long).hide_env(has_variable)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::command::Cli;

    #[test]
    fn every_command_is_in_one_group() {
        let mut grouped: Vec<&str> = COMMANDS
            .iter()
            .flat_map(|(_, names)| names.iter().copied())
            .collect();
        let program = Cli::command();
        let mut defined: Vec<&str> = program.get_subcommands().map(Command::get_name).collect();
        grouped.sort_unstable();
        defined.sort_unstable();
        assert_eq!(grouped, defined);
    }
}
