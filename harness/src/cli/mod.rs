//! The command line: parses arguments, dispatches the command, and maps its result to an exit code.

/// Writes a message to standard error, without the control characters of any text that it quotes. A failed write is ignored.
macro_rules! say {
    ($($text:tt)*) => {{
        let text = perjury_checker::words::sanitize_lines(&format!($($text)*)) + "\n";
        let _ = std::io::Write::write_all(&mut std::io::stderr().lock(), text.as_bytes());
        $crate::cli::heartbeat::note_output();
    }};
}

mod args;
mod check;
mod child;
mod ci;
mod cluster;
mod command;
mod config;
mod doctor;
mod environments;
mod explore;
mod export;
mod generals;
mod generate;
mod heartbeat;
mod help;
mod hunt;
mod ignored;
mod init;
mod interrupt;
mod list;
mod listener;
mod load_args;
mod maelstrom;
mod maelstrom_args;
mod matrix;
mod merge;
mod options;
mod outputs;
mod parse;
mod play;
mod probe;
mod progress;
mod proof_of_work;
mod quorums;
mod regress;
mod replay;
mod run_file;
mod runs;
mod serve;
mod shards;
mod shared_args;
mod shrink;
mod spec;
mod stdout;
mod store;
mod systems;
mod table;
mod test;
mod try_system;

use std::io::Write;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue};
use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches};
use perjury_engine::{Error as CommandError, repeat};
use perjury_runner::exit;

use command::{Cli, Command};

/// For commands that simulate a lot.
fn warn_of_slow_build() {
    if cfg!(debug_assertions) {
        say!(
            "this is a debug build, which simulates about ten times slower than a release build\n\
             hint: use `cargo run --release -- …`"
        );
    }
}

/// The result of a command: an exit code, or why there is none.
type Outcome = Result<u8, CommandError>;

pub use check::allocator::Allocator;

/// Runs the program with the arguments of this process.
pub fn main() -> ExitCode {
    // A copy of this program under another name is not recognized as a helper process before `main`.
    if let Some(code) = crate::subprocess::dispatch(std::env::args_os().skip(1)) {
        return code;
    }
    let code = dispatch().unwrap_or_else(|error| {
        say!("error: {error}");
        error.exit_code()
    });
    ExitCode::from(stdout::finish(code))
}

fn dispatch() -> Outcome {
    let mut words = std::env::args_os().skip(1);
    if words.next().is_some_and(|word| word == child::ROLE)
        && let Some(store) = words.next()
    {
        return child::main(store.into());
    }
    heartbeat::start();
    let asks_for_short_help = std::env::args_os().any(|word| word == "-h");
    let asks_for_main_help = asks_for_short_help || std::env::args_os().any(|word| word == "--help");
    let mut command = options::configure(help::arrange(
        Cli::command(),
        asks_for_short_help,
        asks_for_main_help,
    ))?;
    let matches = match command.try_get_matches_from_mut(std::env::args_os()) {
        Ok(matches) => matches,
        // Help and version are what was asked for; everything else is wrong usage.
        Err(text) if !text.use_stderr() => {
            stdout::attempt(|| text.print());
            return Ok(exit::VALID);
        }
        Err(mut error) => {
            let has_node = std::env::args_os().any(|word| word.to_string_lossy().starts_with("--bin"));
            if let Some(ContextValue::String(option)) = error.get(ContextKind::InvalidArg)
                && let Some(reason) = maelstrom_args::explain_unsupported(option).filter(|_| has_node)
            {
                return Err(CommandError::Usage(format!(
                    "Maelstrom's {option} is not supported: {reason}"
                )));
            }
            if !has_node
                && std::env::args_os()
                    .nth(1)
                    .is_some_and(|command| command == "test")
            {
                // The tip to pass an unknown option on after `--` helps only if there is a node to take it.
                error.remove(ContextKind::Suggested);
            }
            // A closed standard error must not change the exit code.
            let _ = error.print();
            if let Some(variable) = refused_variable(&error) {
                say!("\n  tip: the value comes from the environment variable {variable}");
            }
            return Ok(exit::USAGE);
        }
    };
    let mut cli = Cli::from_arg_matches(&matches).map_err(|error| CommandError::Usage(error.to_string()))?;
    if let Some((name, matches)) = matches.subcommand()
        && let Some(definition) = command.find_subcommand(name)
    {
        outputs::check(definition, matches)?;
        ignored::record(definition, matches);
        name_system(&mut cli.command, matches)?;
        complete(&mut cli.command, matches);
    }
    if let Some(("matrix" | "explore" | "likelihood" | "proof-of-work", _)) = matches.subcommand() {
        warn_of_slow_build();
    }
    match cli.command {
        Command::Test(args) => test::test_command(&args),
        Command::Check(args) => check::check(&args),
        Command::Generate(args) => generate::generate(&args),
        Command::List(args) => list::list_command(&args),
        Command::Show(args) => runs::show_command(&args),
        Command::Report(args) => runs::report_command(&args),
        Command::Export(args) => export::export_command(&args),
        Command::Serve(args) => serve::serve(&args),
        Command::Play(args) => play::play_command(&args),
        Command::Probe(args) => probe::probe_command(&args),
        Command::Replay(args) => replay::replay(&args),
        Command::Shrink(args) => shrink::shrink(&args),
        Command::Regress(args) => regress::regress(&args),
        Command::Likelihood(args) => shrink::likelihood_command(&args),
        Command::Matrix(args) => matrix::matrix_command(&args),
        Command::Hunt(args) => hunt::hunt(&args),
        Command::Merge(args) => merge::merge(&args),
        Command::Explore(args) => explore::explore(&args),
        Command::ProofOfWork(args) => proof_of_work::proof_of_work(&args),
        Command::Prune(args) => runs::prune_command(&args),
        Command::Cluster(args) => cluster::cluster_command(&args),
        Command::Init(args) => init::init_command(&args),
        Command::Try(args) => try_system::try_command(&args),
        Command::Doctor => doctor::doctor_command(),
        Command::Completions { shell } => {
            let mut out = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "perjury", &mut out);
            print(&out)
        }
        Command::Man => {
            let mut out = Vec::new();
            clap_mangen::Man::new(Cli::command()).render(&mut out)?;
            print(&out)
        }
    }
}

/// Takes the system from the positional argument, which overrides the environment and `perjury.toml`.
fn name_system(command: &mut Command, matches: &ArgMatches) -> Result<(), CommandError> {
    let (file, system) = match command {
        Command::Test(args) if args.maelstrom.is_none() && args.maelstrom_options.bin.is_none() => {
            let words = &mut args.maelstrom_options.node_args;
            ((!words.is_empty()).then(|| words.remove(0)), &mut args.system)
        }
        Command::Hunt(args) => (args.file.take(), &mut args.drawn.system),
        Command::Cluster(args) => (args.file.take(), &mut args.system),
        Command::Try(args) => (args.file.take(), &mut args.system),
        _ => return Ok(()),
    };
    match (file, matches.value_source("system")) {
        (Some(file), Some(ValueSource::CommandLine)) => {
            return Err(CommandError::Usage(format!(
                "unexpected argument '{file}': --system already names the system"
            )));
        }
        (Some(file), _) => *system = file,
        (None, Some(ValueSource::DefaultValue)) if system == args::DEFAULT_SYSTEM => {
            let is_plain =
                |args: &args::TestArgs| !args.output.json && args.plan.is_none() && args.mutant.is_none();
            if matches!(command, Command::Test(args) if is_plain(args)) {
                systems::announce_default();
            }
        }
        _ => {}
    }
    Ok(())
}

/// Fills in what clap cannot.
fn complete(command: &mut Command, matches: &ArgMatches) {
    let settings = match command {
        Command::Test(args) => {
            args.expected_by = options::expectation_source(matches);
            &mut args.settings
        }
        Command::Probe(args) => {
            args.expected_by = options::expectation_source(matches);
            &mut args.settings
        }
        Command::Hunt(args) => {
            options::split_settings(&mut args.drawn.settings);
            ignored::warn_for_settings(&args.drawn.settings);
            args.drawn.settings.splice(..0, args.shared.take_settings());
            return;
        }
        Command::Replay(args) => &mut args.drawn.settings,
        Command::Regress(args) => &mut args.settings,
        Command::Shrink(args) => &mut args.settings,
        Command::Explore(args) => &mut args.settings,
        Command::Cluster(args) => &mut args.settings,
        Command::Try(args) => &mut args.settings,
        _ => return,
    };
    options::split_settings(settings);
}

/// The variable of the environment that a refused value is from, if it is from there.
fn refused_variable(error: &clap::Error) -> Option<String> {
    let told = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };
    let option = told(ContextKind::InvalidArg)?.strip_prefix("--")?;
    let name = option.split_whitespace().next()?.replace('-', "_").to_uppercase();
    let variable = format!("PERJURY_{name}");
    let value = std::env::var(&variable).ok()?;
    (told(ContextKind::InvalidValue)? == value).then_some(variable)
}

fn print(bytes: &[u8]) -> Outcome {
    let mut out = stdout::lock();
    out.write_all(bytes)?;
    out.flush()?;
    Ok(exit::VALID)
}
