//! A store whose rejections no system file describes. It speaks HTTP, gRPC or text lines, with random names and words.
//!
//! A correct one must not be accused, and the line that Perjury suggests has to work. A bug among ordinary responses should still
//! be invalid.

pub mod server;

use std::time::Duration;
use std::{fmt, io};

use crate::conformance::files::FORMS_ARE_NORMAL;
use crate::conformance::folder::{Folder, Mode, OUTPUT};
use crate::conformance::outcome::{Mistake, Outcome, Scenario, Truth, Verdict};
use crate::conformance::programs::REJECTING_NODE;
use crate::conformance::random::{Random, Stream};
use crate::conformance::speed::Speed;

const TIME_LIMIT: Duration = Duration::from_secs(3);

/// A hint may be about only one message of one operation, and a workload has at most this many operations.
const HINTS_PER_MESSAGE: usize = 3;

const ALL_FIELDS: [usize; 8] = [1, 2, 3, 4, 5, 6, 7, 8];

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
    /// This percentage, all of which take effect.
    LostAcknowledgements(u64),
    /// All in this second, from 0. The final reads are in the fourth.
    Outage(u64),
    /// All at two of three nodes.
    Followers,
}

/// The requests that can be rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    All,
    Reads,
    Updates,
    NewKeys,
    ExistingKeys,
}

/// A further field of successes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extra {
    Id,
    /// That of the key.
    Version,
    /// A flag for a key that had no value.
    Created,
    /// A small number that grows every two seconds.
    Term,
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
    pub scope: Scope,
    pub speed: Speed,
    pub bug: Option<Bug>,
    pub bug_percent: u64,
    pub extras: Vec<Extra>,
    /// Whether a missing key is "not found", and not an empty value.
    pub has_not_found: bool,
    /// The names of the fields, by their number less 1.
    pub names: [String; ALL_FIELDS.len()],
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
            scope,
            speed,
            bug,
            extras,
            ..
        } = self;
        write!(
            f,
            "responses {seed}: {protocol:?}, {workload}, {style:?}, {rejections:?} of {scope:?}, {speed:?}, bug {bug:?}, extras {extras:?}"
        )
    }
}

fn word(random: &mut Random) -> String {
    let syllable = |random: &mut Random| [random.pick(b"bdgkmnpstvz"), random.pick(b"aeiou")].map(char::from);
    (0..3 + random.below(2)).flat_map(|_| syllable(random)).collect()
}

/// A message cannot have two fields of one name.
fn field_names<const N: usize>(random: &mut Random) -> [String; N] {
    let mut used = std::collections::BTreeSet::new();
    let mut names = std::iter::repeat_with(|| word(random)).filter(|name| used.insert(name.clone()));
    std::array::from_fn(|_| names.next().expect("an endless iterator"))
}

fn words(random: &mut Random) -> String {
    Vec::from_iter((0..=random.below(3)).map(|_| word(random))).join(" ")
}

impl Case {
    pub fn generate(seed: u64) -> Self {
        use {Bug::*, Rejections::*, Style::*};
        let random = &mut Random::new(seed, Stream::Responses);
        let (percent, second) = (random.pick(&[1, 3, 8, 15, 30, 60]), random.below(4));
        let mut case = Case {
            seed,
            protocol: [Protocol::Http, Protocol::Grpc, Protocol::Text][seed as usize % 3],
            workload: random.pick(&["register", "register", "cas", "cas", "set", "counter", "delete"]),
            style: random.pick(&[Flag, NoFlag, Code, Message, NotFound]),
            rejections: random.pick(&[
                Never,
                Rejections::Some(percent),
                Timeouts(percent),
                LostAcknowledgements(percent),
                Outage(second),
                Followers,
            ]),
            bug: (seed % 2 == 1).then(|| random.pick(&[LostWrite, LostWrite, MissingKey, Phantom])),
            bug_percent: random.pick(&[2, 10]),
            extras: [Extra::Id, Extra::Version, Extra::Created, Extra::Term]
                .into_iter()
                .filter(|_| random.percent(35))
                .collect(),
            has_not_found: random.percent(50),
            names: field_names(random),
            errors: (0..random.pick(&[1, 1, 3, 12])).map(|_| words(random)).collect(),
            mismatch: words(random),
            missing: words(random),
            scope: random.pick(&[
                Scope::All,
                Scope::All,
                Scope::All,
                Scope::Reads,
                Scope::Updates,
                Scope::NewKeys,
                Scope::ExistingKeys,
            ]),
            // The witnesses rely on every response to arrive.
            speed: random.pick(&[Speed::Instant, Speed::Instant, Speed::Jittery]),
        };
        if case.workload == "delete" {
            // The store does not know whether a delete explains a missing value.
            case.bug = case.bug.and(Option::Some(Phantom));
        }
        case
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
            "delete" => &[("read", ""), ("write", "/{{ value }}"), ("delete", "")],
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

    /// The line that a hint suggests for the one of two forms that is a rejection.
    fn suggestion(&self, folder: &Folder) -> Option<String> {
        let (output, [_, code, ..]) = (folder.read(OUTPUT), &self.names);
        let lines = || output.lines().map(str::trim);
        let is_rejection = |form: &str| match self.style {
            Style::Code => form.contains(code) && !form.contains(&format!("\"{code}\":0")),
            Style::NoFlag if form.ends_with("{}") => true,
            _ => self.errors.iter().any(|error| form.contains(error)),
        };
        ["second", "first"].into_iter().find_map(|which| {
            lines().find(|line| line.starts_with(&format!("{which} (")) && is_rejection(line))?;
            let mut hint = lines().skip_while(|line| !line.starts_with(&format!("hint: if the {which} is")));
            hint.nth(1)
                .filter(|line| line.starts_with("ok = "))
                .map(str::to_owned)
        })
    }

    /// Repeats the test with each suggested line, and returns whether that made it invalid.
    fn follow_hints(
        &self,
        folder: &mut Folder,
        test: impl Fn(&mut Folder, &str) -> io::Result<Option<i32>>,
    ) -> io::Result<Result<bool, Mistake>> {
        let mut followed = Vec::new();
        while let Some(line) = self.suggestion(folder) {
            if followed.contains(&line) || followed.len() > HINTS_PER_MESSAGE * self.errors.len() {
                return Ok(Err(Mistake::WrongHint));
            }
            match test(folder, &line)? {
                Some(0) if !folder.read(server::WITNESSES).is_empty() => {
                    return Ok(Err(Mistake::MissedViolation));
                }
                Some(0 | 2) => followed.push(line),
                Some(1) => return Ok(Ok(true)),
                _ => return Ok(Err(Mistake::WrongHint)),
            }
        }
        Ok(Ok(false))
    }

    /// The fields of gRPC's response to an update.
    fn fields_of_done(&self) -> &'static [usize] {
        if self.style == Style::Code {
            &[2, 6]
        } else {
            &ALL_FIELDS
        }
    }

    fn proto(&self) -> String {
        let types = [
            "bool", "int32", "string", "string", "string", "int64", "bool", "int32",
        ];
        let fields = |numbers: &[usize]| {
            String::from_iter(
                numbers
                    .iter()
                    .map(|n| format!("{} {} = {n}; ", types[n - 1], self.names[n - 1])),
            )
        };
        format!(
            "syntax = 'proto3'; service KV {{ rpc Get(Request) returns (Found); rpc Put(Request) returns (Done); }}\n\
             message Request {{ string path = 1; }} message Found {{ {} }} message Done {{ {} }}",
            fields(&ALL_FIELDS),
            fields(self.fields_of_done()),
        )
    }
}

impl Scenario for Case {
    fn seed(&self) -> u64 {
        self.seed
    }

    fn run(&self, mode: Mode) -> io::Result<Outcome> {
        let (mut folder, seed) = (Folder::new(mode, &format!("responses-{}", self.seed))?, self.seed);
        let program = format!(
            "{} '{}'",
            folder.program(REJECTING_NODE, seed)?,
            folder.path().display()
        );
        folder.write("kv.proto", self.proto())?;
        let workload = self.workload;
        let test = |folder: &mut Folder, more: &str| {
            folder.write(OUTPUT, "")?;
            folder.write(server::WITNESSES, "")?;
            folder.write("store.toml", self.system_file(&program) + more)?;
            folder.run(&format!(
                "test --system ./store.toml -w {workload} -t {TIME_LIMIT:?} --rate 50 --recovery-limit 3s --seed {seed}"
            ))
        };
        let code = test(&mut folder, "")?;
        let witness = Some(folder.read(server::WITNESSES)).filter(|text| !text.is_empty());
        let truth = match (self.bug, &witness) {
            (None, _) => Truth::Legal,
            (_, None) => Truth::Unproven,
            _ => Truth::Violated,
        };
        let mut outcome = Outcome {
            is_disturbed: truth == Truth::Legal && self.rejections != Rejections::Never,
            witness,
            ..Outcome::of(truth, Verdict::of_exit_code(code), code)
        };
        if !matches!(code, Some(0..=2)) {
            outcome.mistake = Some(Mistake::NoVerdict);
        } else if (truth, code, mode) == (Truth::Violated, Some(2), Mode::Simulated)
            && self.rejections == Rejections::Never
        {
            let is_confirmed = folder.read(OUTPUT).contains(FORMS_ARE_NORMAL)
                && test(&mut folder, FORMS_ARE_NORMAL)? == Some(1);
            outcome.mistake = (!is_confirmed).then_some(Mistake::ExcusedViolation);
        } else if code == Some(2) && truth != Truth::Unproven {
            match self.follow_hints(&mut folder, test)? {
                Ok(false) => {}
                Ok(true) if truth == Truth::Violated => outcome.is_invalid_after_hints = true,
                Ok(true) => outcome.mistake = Some(Mistake::WrongHint),
                Err(mistake) => outcome.mistake = Some(mistake),
            }
        }
        Ok(outcome.close(folder))
    }
}
