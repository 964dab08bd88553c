//! Tests `--crash-states` against a second store, whose way of saving is known to be legal or broken.

mod methods;
pub mod server;
mod storage;

use std::{fmt, io};

use libtest_mimic::Failed;
use serde_json::Value;

use crate::conformance::folder::{Folder, Mode, OUTPUT, RUNS};
use crate::conformance::programs::SAVING_NODE;
use crate::conformance::random::{Random, Stream};
use crate::framework::needs::CRASH_STATES;
use crate::framework::{Test, program};
use methods::{Expected, METHODS, Method};

/// The seeds below this have one method each, and short searches.
pub const FIRST_SEEDS: u64 = METHODS.len() as u64;

/// A busy machine can leave a run without a verdict, and a search can miss a bug.
const MAX_TRIES: u64 = 3;

const CLIENT: &str = "[client]
read = ['GET /read/{{ key }}', 'json']
members = ['GET /members/{{ key }}', 'json']
write = 'POST /write/{{ key }}/{{ value }}'
cas = ['POST /cas/{{ key }}/{{ old }}/{{ new }}', 'json']
delete = 'POST /delete/{{ key }}'
add = 'POST /add/{{ key }}/{{ value }}'
append = 'POST /append/{{ key }}/{{ value }}'
";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    OneNode,
    ThreeDisks,
    SharedDisk,
}

pub struct Case {
    seed: u64,
    pub method: Method,
    expected: Expected,
    layout: Layout,
    workload: &'static str,
    nemesis: &'static str,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "crash states {}: {:?}, {:?}, {}, {}",
            self.seed, self.method, self.layout, self.workload, self.nemesis
        )
    }
}

enum Mistake {
    /// Another try may do better.
    Weak(String),
    Wrong(String),
}

impl Case {
    pub fn generate(seed: u64) -> Self {
        let (method, expected) = METHODS[(seed % FIRST_SEEDS) as usize];
        let mut random = Random::new(seed, Stream::Crashes);
        let mut case = Case {
            seed,
            method,
            expected,
            layout: Layout::OneNode,
            workload: "set",
            nemesis: "none",
        };
        if expected == Expected::Valid || seed >= FIRST_SEEDS && method != Method::Outside {
            case.layout = random.pick(&[Layout::OneNode, Layout::ThreeDisks, Layout::SharedDisk]);
            case.workload = random.pick(&["set", "append", "cas"]);
        }
        // Live faults would find some of the bugs first.
        if expected == Expected::Valid {
            let nemeses = ["none", "kill", "disk-lose-unsynced", "disk-torn-write"];
            case.nemesis = random.pick(&nemeses[..if case.survives_only_kills() { 2 } else { 4 }]);
        }
        case
    }

    fn survives_only_kills(&self) -> bool {
        matches!(self.method, Method::UnsyncedForKills | Method::MappedForKills)
    }

    pub fn into_test(self) -> Test {
        test!(self.to_string(), move || self.run()).needs(&[CRASH_STATES])
    }

    fn system_file(&self, folder: &Folder) -> io::Result<String> {
        let (count, disk) = match self.layout {
            Layout::OneNode => (1, "data"),
            Layout::ThreeDisks => (3, "data"),
            Layout::SharedDisk => (3, "shared"),
        };
        let arguments = ["name", "http.listen", disk, "all.http"].map(|name| format!("{{{{ {name} }}}}"));
        let start = format!(
            "{} {}",
            folder.program(SAVING_NODE, self.seed)?,
            arguments.join(" ")
        );
        let (start, is_shared) = (Value::from(start), self.layout == Layout::SharedDisk);
        let skip = Vec::from_iter(self.survives_only_kills().then_some("disk-lose-unsynced"));
        Ok(format!(
            "[node]\ncount = {count}\nfailover = 'never'\nshared_disk = {is_shared}\nstart = {start}\n[hunt]\nskip = {skip:?}\n{CLIENT}"
        ))
    }

    fn run(&self) -> Result<(), Failed> {
        for attempt in 1..=MAX_TRIES {
            let mut folder = Folder::new(Mode::Processes, &format!("crash-states-{}", self.seed))?;
            match self.search(&mut folder, attempt)? {
                None => break,
                Some(Mistake::Weak(what)) if attempt < MAX_TRIES => eprintln!("{self}: {what}; trying again"),
                Some(Mistake::Weak(what) | Mistake::Wrong(what)) => {
                    let (output, program) = (folder.keep().join(OUTPUT), program());
                    let repeat = format!(
                        "CONFORMANCE_MATCH='crash states' .ci/conformance {} {} 1",
                        program.display(),
                        self.seed
                    );
                    return Err(format!(
                        "{what}\n  expected {:?}\n  output   {}\n  repeat   {repeat}",
                        self.expected,
                        output.display()
                    )
                    .into());
                }
            }
        }
        Ok(())
    }

    fn search(&self, folder: &mut Folder, attempt: u64) -> io::Result<Option<Mistake>> {
        folder.write("store.toml", self.system_file(folder)?)?;
        let seconds = match self.expected {
            // The search ends with its finding.
            Expected::Invalid(..) => 30,
            _ if self.seed < FIRST_SEEDS => 2 * attempt,
            _ => 6 * attempt,
        };
        let (workload, nemesis, seed) = (self.workload, self.nemesis, self.seed * MAX_TRIES + attempt);
        let length = if nemesis == "none" { attempt } else { attempt + 1 };
        let line =
            format!("test --system ./store.toml --workload {workload} --nemesis {nemesis} --seed {seed}");
        let code = folder.run(&format!(
            "{line} -t {length}s --rate 150 --keys 3 --crash-states {seconds}s"
        ))?;
        let images = stored(folder, "verdict.json")["coverage"]["crash_states"]["images"]
            .as_u64()
            .unwrap_or(0);
        let result = format!("exit code {code:?} after {images} images");
        Ok(match (self.expected, code) {
            (Expected::Valid, Some(0)) if images > 0 => None,
            (Expected::Unknown, Some(2)) => None,
            (Expected::Invalid(count, kinds), Some(1)) => check_finding(folder, count, kinds)?,
            (_, Some(2 | 255)) | (Expected::Invalid(..), Some(0)) => Some(Mistake::Weak(result)),
            _ => Some(Mistake::Wrong(result)),
        })
    }
}

fn check_finding(folder: &mut Folder, count: usize, mildest: &[&str]) -> io::Result<Option<Mistake>> {
    let crashes = stored(folder, "crashes.json");
    let all = crashes["crashes"].as_array().into_iter().flatten();
    let kinds = Vec::from_iter(all.filter_map(|crash| crash["kind"].as_str()));
    for command in ["check", "replay"] {
        let code = folder.run(&format!("{command} {RUNS}/latest"))?;
        let result = format!("`{command}` has the exit code {code:?}");
        return Ok(Some(match (command, code) {
            _ if stored(folder, "crashes.json") != crashes => {
                Mistake::Wrong(format!("`{command}` lost the crash state"))
            }
            (_, Some(1)) => continue,
            // The image does not determine a loss that comes after the restart.
            ("replay", Some(0 | 2)) => Mistake::Weak(result),
            _ => Mistake::Wrong(result),
        }));
    }
    let is_expected = kinds.len() >= count && mildest.contains(&kinds[kinds.len() - 1]);
    Ok((!is_expected).then(|| Mistake::Weak(format!("the crashes are {kinds:?}"))))
}

/// A file of the latest run.
fn stored(folder: &Folder, name: &str) -> Value {
    serde_json::from_str(&folder.read(format!("{RUNS}/latest/{name}"))).unwrap_or_default()
}
