//! The command line.

#[global_allocator]
static ALLOCATOR: perjury::cli::Allocator = perjury::cli::Allocator;

fn main() -> std::process::ExitCode {
    perjury::cli::main()
}
