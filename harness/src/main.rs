//! The command line.

fn main() -> std::process::ExitCode {
    perjury::cli::main()
}
