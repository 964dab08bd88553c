//! A store whose rejections no system file describes. It speaks HTTP, gRPC or text lines, with random names and words.
//!
//! A correct one must not be accused, and the line that Perjury suggests has to work. A bug among ordinary responses should still
//! be invalid.

pub mod server;

use std::path::Path;
use std::sync::Mutex;
use std::{fmt, fs};

use libtest_mimic::Failed;

use crate::random::{Random, Stream};
use crate::run::{self, OUTPUT, run_line};

/// The seeds below this have each protocol with and without a bug.
pub const QUICK_SEEDS: u64 = 12;

/// The share of the observed bugs that a campaign has to find.
const MIN_INVALID_PERCENT: usize = 85;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Http,
    Grpc,
    Text,
}

/// How a rejection differs from a success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// A flag is false, and there is a message.
    Flag,
    /// The flag is left out.
    NoFlag,
    /// A number is not 0.
    Code,
    /// There is a message.
    Message,
    /// Reads get "not found" with a message, and others a false flag.
    NotFound,
}

/// Which requests are rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejections {
    Never,
    /// This percentage, without effect.
    Some(u64),
    /// This percentage, of which a third takes effect at once and a third a little later.
    Timeouts(u64),
    /// All in the second second.
    Outage,
    /// All at two of three nodes.
    Followers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    LostWrite,
    /// A key seems not to exist.
    MissingKey,
    Phantom,
}

#[derive(Clone, Debug)]
pub struct Case {
    pub seed: u64,
    pub protocol: Protocol,
    pub workload: &'static str,
    pub style: Style,
    pub rejections: Rejections,
    pub bug: Option<Bug>,
    /// Whether successes have an ID, a version and a flag for a new key.
    pub has_extras: bool,
    /// Whether a missing key is "not found", and not an empty value.
    pub has_not_found: bool,
    /// The names of the fields, by their number less 1.
    pub names: [String; 7],
    /// The messages of rejections.
    pub errors: Vec<String>,
    pub mismatch: String,
    pub missing: String,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Case {
            seed,
            protocol,
            workload,
            style,
            rejections,
            bug,
            ..
        } = self;
        write!(
            f,
            "responses {seed}: {protocol:?}, {workload}, {style:?}, {rejections:?}, bug {bug:?}"
        )
    }
}

fn word(random: &mut Random) -> String {
    let syllable = |random: &mut Random| [random.pick(b"bdgkmnpstvz"), random.pick(b"aeiou")].map(char::from);
    (0..3 + random.below(2)).flat_map(|_| syllable(random)).collect()
}

fn words(random: &mut Random) -> String {
    Vec::from_iter((0..=random.below(3)).map(|_| word(random))).join(" ")
}

impl Case {
    pub fn generate(seed: u64) -> Self {
        use {Bug::*, Rejections::*, Style::*};
        let random = &mut Random::new(seed, Stream::Responses);
        let percent = random.pick(&[2, 5, 15, 30]);
        Case {
            seed,
            protocol: [Protocol::Http, Protocol::Grpc, Protocol::Text][seed as usize % 3],
            workload: random.pick(&["register", "register", "cas", "cas", "set", "counter"]),
            style: random.pick(&[Flag, NoFlag, Code, Message, NotFound]),
            rejections: random.pick(&[
                Never,
                Rejections::Some(percent),
                Timeouts(percent),
                Outage,
                Followers,
            ]),
            bug: (seed % 2 == 1).then(|| random.pick(&[LostWrite, LostWrite, MissingKey, Phantom])),
            has_extras: random.percent(50),
            has_not_found: random.percent(50),
            names: std::array::from_fn(|_| word(random)),
            errors: (0..random.pick(&[1, 1, 3, 12])).map(|_| words(random)).collect(),
            mismatch: words(random),
            missing: words(random),
        }
    }

    /// The file that a user would write who has never seen a rejection.
    fn system_file(&self, program: &str) -> String {
        let [flag, _, _, value, ..] = &self.names;
        let swapped = format!("json.{}", if self.style == Style::Code { value } else { flag });
        let list = |text: &str| format!("({text} or '')|split(',')");
        let operation = |f: &str, arguments: &str| {
            let path = format!("/{f}/{{{{ key }}}}{arguments}");
            let result = match (f, self.protocol) {
                ("read", Protocol::Text) => "json".to_owned(),
                ("members", Protocol::Text) => list("json"),
                ("cas", Protocol::Text) => "text == 'YES'".to_owned(),
                ("read", _) => format!("json.{value}"),
                ("members", _) => list(&format!("json.{value}")),
                ("cas", _) => swapped.clone(),
                // Without an expression, a message with flags or texts is refused.
                (_, Protocol::Grpc) if self.style != Style::Code => "code == 'OK'".to_owned(),
                _ => String::new(),
            };
            let request = match (self.protocol, f) {
                (Protocol::Http, _) => format!("POST {path}"),
                (Protocol::Grpc, "read" | "members" | "cas") => format!(r#"Get {{"path": "{path}"}}"#),
                (Protocol::Grpc, _) => format!(r#"Put {{"path": "{path}"}}"#),
                (Protocol::Text, _) => path,
            };
            let mut table = format!("{f}.request = {request:?}\n");
            if !result.is_empty() {
                table += &format!("{f}.result = {result:?}\n");
            }
            if self.protocol == Protocol::Text {
                let pattern = match f {
                    "read" | "members" => "IS ?([0-9,]*)",
                    "cas" => "YES|NO .*",
                    _ => "YES",
                };
                table += &format!("{f}.response = '{pattern}'\n");
            }
            table
        };
        let operations: &[_] = match self.workload {
            "set" => &[("members", ""), ("add", "/{{ value }}")],
            "counter" => &[("read", ""), ("increment", "/{{ value }}")],
            _ => &[
                ("read", ""),
                ("write", "/{{ value }}"),
                ("cas", "/{{ new }}/{{ old|default('') }}"),
            ],
        };
        let url = match self.protocol {
            Protocol::Http => "",
            Protocol::Grpc => "url = 'grpc://{{ client }}'\nproto = 'kv.proto'\n",
            Protocol::Text => "url = 'text://{{ client }}'\n",
        };
        let count = if self.rejections == Rejections::Followers {
            3
        } else {
            1
        };
        format!(
            "[node]\ncount = {count}\nfailover = 'never'\nstart = \"{program} {{{{ client.listen }}}} {{{{ index }}}}\"\n[client]\n{url}"
        ) + &String::from_iter(operations.iter().map(|(f, arguments)| operation(f, arguments)))
    }

    fn proto(&self) -> String {
        let types = ["bool", "int32", "string", "string", "string", "int64", "bool"];
        let fields = |numbers: &[usize]| {
            String::from_iter(
                numbers
                    .iter()
                    .map(|n| format!("{} {} = {n}; ", types[n - 1], self.names[n - 1])),
            )
        };
        let all = [1, 2, 3, 4, 5, 6, 7];
        format!(
            "syntax = 'proto3'; service KV {{ rpc Get(Request) returns (Found); rpc Put(Request) returns (Done); }}\n\
             message Request {{ string path = 1; }} message Found {{ {} }} message Done {{ {} }}",
            fields(&all),
            fields(if self.style == Style::Code { &[2, 6] } else { &all }),
        )
    }

    /// Returns whether the run was invalid, if it showed the bug.
    fn run(&self) -> Result<Option<bool>, Failed> {
        let folder = tempfile::Builder::new()
            .prefix(&format!("perjury-responses-{}-", self.seed))
            .disable_cleanup(std::env::var_os("CONFORMANCE_KEEP").is_some())
            .tempdir()?;
        let (path, seed) = (folder.path(), self.seed);
        let program = format!(
            "'{}' {} {seed} '{}'",
            std::env::current_exe()?.display(),
            crate::REJECTING_NODE,
            path.display()
        );
        fs::write(path.join("kv.proto"), self.proto())?;
        let test = |more: &str| {
            fs::write(path.join(OUTPUT), "")?;
            fs::write(path.join("store.toml"), self.system_file(&program) + more)?;
            run_line(
                path,
                &format!(
                    "test --system ./store.toml -w {} -t 3s --rate 120 --recovery-limit 3s --seed {seed}",
                    self.workload
                ),
            )
        };
        let code = test("")?;
        let is_observed = !read(path, server::WITNESSES).is_empty();
        let suggestion = || {
            read(path, OUTPUT)
                .lines()
                .map(str::trim)
                .find(|line| line.starts_with("ok = "))
                .map(str::to_owned)
        };
        let line = suggestion().filter(|_| self.bug.is_none());
        println!("{self}: exit code {code:?}, observed {is_observed}, {line:?}");
        let problem = match (code, line) {
            (Some(1), _) if self.bug.is_none() => "a correct store was accused",
            (Some(0), _) if is_observed => "a violation passed",
            (Some(2), Some(line)) if !matches!(test(&line)?, Some(0 | 2)) || suggestion().is_some() => {
                "the suggested line does not work"
            }
            (Some(0..=2), _) => return Ok(is_observed.then_some(code == Some(1))),
            _ => "there is no verdict",
        };
        let (output, program) = (folder.keep().join(OUTPUT), run::perjury());
        Err(format!("{self}: {problem}\n  output   {}\n  repeat   CONFORMANCE_MATCH=responses .ci/conformance {} {seed} 1", output.display(), program.display()).into())
    }
}

fn read(folder: &Path, name: &str) -> String {
    fs::read_to_string(folder.join(name)).unwrap_or_default()
}

/// Runs these cases. With `checks_share`, most of the observed bugs have to be invalid.
pub fn campaign(cases: Vec<Case>, jobs: u64, checks_share: bool) -> Result<(), Failed> {
    let (pending, results) = (Mutex::new(cases.into_iter()), Mutex::new(Vec::new()));
    let next = || pending.lock().expect("no panic").next();
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some(case) = next() {
                    let result = case.run();
                    results.lock().expect("no panic").push(result);
                }
            });
        }
    });
    let results = results.into_inner().expect("no panic");
    let mut problems = Vec::from_iter(
        results
            .iter()
            .filter_map(|result| Some(result.as_ref().err()?.message()?.to_owned())),
    );
    let observed = Vec::from_iter(results.iter().flatten().flatten());
    let invalid = observed.iter().filter(|is_invalid| ***is_invalid).count();
    let share = format!("{invalid} of {} observed bugs were invalid", observed.len());
    println!("responses: {share}");
    problems.extend((checks_share && invalid * 100 < observed.len() * MIN_INVALID_PERCENT).then_some(share));
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems.join("\n").into())
    }
}
