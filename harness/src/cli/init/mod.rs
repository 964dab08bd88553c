//! `perjury init`: writes a system file to start from.

use std::io::Write;

use perjury_results::OutputFile;
use perjury_results::file_kinds::FileKind;
use perjury_runner::exit;

use super::Outcome;
use super::repeat::program_invocation;

/// The files are there to be edited, so none is ever replaced.
const TEMPLATE: FileKind = FileKind {
    name: "replaced by `perjury init`",
    recognizes: |_| false,
};

/// The options of `init`.
#[derive(Debug, clap::Args)]
pub struct InitArgs {
    /// How clients talk to the system.
    #[arg(value_enum, default_value = "http")]
    pub protocol: Protocol,
    /// Name of the system; the file is NAME.toml.
    #[arg(long, default_value = "mykv", value_parser = name)]
    pub name: String,
    /// Print the JSON Schema of system files instead.
    #[arg(long, conflicts_with_all = ["protocol", "name"])]
    pub schema: bool,
}

/// How clients talk to the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Protocol {
    /// HTTP requests.
    Http,
    /// Unary gRPC calls, from your .proto files.
    Grpc,
    /// Lines of text over TCP.
    Text,
    /// The Redis protocol.
    Redis,
    /// The PostgreSQL or MySQL protocol.
    Sql,
    /// Your own client library, in a driver program. Also writes driver.py.
    Driver,
    /// An embedded database, behind a small host program. Also writes host.py.
    Embedded,
    /// An HTTP service that keeps its state in PostgreSQL, Redis or S3.
    Service,
}

/// The name goes into a file name and a command, so it is restricted to characters that need no quotes.
fn name(text: &str) -> Result<String, &'static str> {
    let name = text.strip_suffix(".toml").unwrap_or(text);
    let is_plain = name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name
            .chars()
            .all(|character| character.is_ascii_alphanumeric() || "-_.".contains(character));
    is_plain
        .then(|| name.to_owned())
        .ok_or("expected letters, digits, '-', '_' and '.'")
}

/// Writes the files, unless one of them exists.
pub fn init_command(args: &InitArgs) -> Outcome {
    let mut out = super::stdout::lock();
    if args.schema {
        writeln!(out, "{:#}", perjury_system_file::schema())?;
        return Ok(exit::VALID);
    }
    let template = match args.protocol {
        Protocol::Http => include_str!("http.toml"),
        Protocol::Grpc => include_str!("grpc.toml"),
        Protocol::Text => include_str!("text.toml"),
        Protocol::Redis => include_str!("redis.toml"),
        Protocol::Sql => include_str!("sql.toml"),
        Protocol::Driver => include_str!("driver.toml"),
        Protocol::Embedded => include_str!("embedded.toml"),
        Protocol::Service => include_str!("service.toml"),
    };
    let system_file = format!("{}.toml", args.name);
    let mut files = vec![(
        &*system_file,
        template.replace("./NAME", &format!("./{}", args.name)),
    )];
    match args.protocol {
        Protocol::Driver => files.push(("driver.py", include_str!("driver.py").to_owned())),
        Protocol::Embedded => files.push(("host.py", include_str!("host.py").to_owned())),
        _ => {}
    }
    for (path, _) in &files {
        OutputFile::unnamed(*path, TEMPLATE).check(&[])?;
    }
    for (path, text) in &files {
        OutputFile::unnamed(*path, TEMPLATE).write(text.as_bytes())?;
        writeln!(out, "wrote {path}")?;
    }
    let edit = match args.protocol {
        Protocol::Driver => "`start` and `perform`",
        Protocol::Embedded => "`Database` in host.py",
        Protocol::Grpc => "`start`, `proto` and the requests",
        _ => "`start` and the requests",
    };
    writeln!(
        out,
        "next: edit {edit}, then run: {} ./{system_file}",
        program_invocation("try")
    )?;
    Ok(exit::VALID)
}
