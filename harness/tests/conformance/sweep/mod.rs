//! Lets a store misbehave at any point in the life of a command, which then must not exit with 0.
//!
//! The sweep knows no phase of Perjury. It counts the requests and starts of a run in which the store behaves, and chooses
//! among them. The store's own log is the witness, whatever Perjury has recorded.

pub mod store;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Mutex, OnceLock};
use std::{fmt, io};

use serde::{Deserialize, Serialize};

use crate::conformance::campaign::{Campaign, Cases};
use crate::conformance::folder::{Folder, Mode, OUTPUT};
use crate::conformance::outcome::{Mistake, Outcome, Scenario, Truth, Verdict};
use crate::conformance::programs::SWEPT_NODE;
use crate::conformance::random::{Random, Stream};
use crate::framework::Test;
use crate::framework::needs::CRASH_STATES;
use crate::size::size;

/// A busy machine can leave a correct store without a verdict.
const MAX_TRIES: u64 = 3;

const OPTIONS: &str = "--system ./store.toml --rate 60 --recovery-limit 3s";

const COMMANDS: [&str; 5] = [
    "test OPTIONS -n kill -t 3s",
    "test OPTIONS -t 1s --crash-states 2s",
    "hunt OPTIONS -n kill -t 3s --runs 3 --jobs 1 --workload WORKLOAD",
    "hunt OPTIONS --crash-states --for 9s --jobs 1 --workload WORKLOAD",
    "regress regression.json --runs 3",
];

const CLUSTER: &str = r#"
[node]
count = 3
failover = "never"
start_timeout = "5s"
start = "PROGRAM {{ http.listen }} {{ data }} {{ '-' if index == 1 else all[0].http }}"

[client]
read = ["GET /read/{{ key }}", "json"]
write = "POST /write/{{ key }}/{{ value }}"
"#;

const SERVICE: &str = r#"
[role.db]
protocol = "http"
start_timeout = "5s"
start = "PROGRAM {{ http.listen }} {{ data }} -"

[role.api]
count = 2
start = "PROGRAM {{ http.listen }} {{ data }} {{ db.http }}"

[client]
idempotent = "add"
members = ["GET /members/{{ key }}", "json"]
add = "POST /add/{{ key }}/{{ value }}"
"#;

/// It replaces the client of the service. The first member of a set shows that it was created.
const MODEL: &str = r#"
[model.guests]
state = { guests = [0] }
invite = { args.guest = "unique", when = "guests|length < 8", then.guests = "(guests + [guest])|sort" }
list = { returns = "guests" }

[client]
idempotent = "invite"
create = "POST /add/{{ key }}/0"
invite = { request = "POST /invite/{{ key }}/{{ guest }}", refused = "status == 409" }
list = ["GET /members/{{ key }}", "(json or [])|sort"]
"#;

/// Their number has no common factor with that of the commands.
const SYSTEMS: [&str; 3] = ["cluster", "service", "model"];

const REGRESSION: &str = r#"{"perjury_regression": 1, "failure": "node crashed", "reproduced": {"failures": 10, "runs": 10},
  "coverage": {"effective_faults": 1}, "target": {"external": {"system": "./store.toml"}}, "settings": {},
  "options": {"time_limit": "2s", "rate": 60, "recovery_limit": "3s"},
  "plan": {"steps": [{"at_ms": 700, "id": 1, "inject": {"kind": "kill", "crash": "kill", "target": {"nodes": ["n2"]}}},
    {"at_ms": 900, "id": 1, "heal": true}]}}"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Misbehaviour {
    Crashes,
    /// Its reads return a value that nobody wrote.
    Invents,
    /// Its reads miss acknowledged writes.
    Forgets,
    /// It responds with an error, also after a restart.
    FailsForGood,
}

/// Requests and starts are counted from 1, across all processes and clusters of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Trigger {
    Request(u64),
    Start(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Setting {
    command: &'static str,
    system: &'static str,
}

/// How many requests and starts a command has if the store behaves.
#[derive(Clone, Copy)]
struct Life {
    requests: u64,
    starts: u64,
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.command.split(' ').next().unwrap_or_default();
        let images = if self.has_images() { " with images" } else { "" };
        write!(f, "{name}{images}, {}", self.system)
    }
}

impl Setting {
    fn has_images(self) -> bool {
        self.command.contains("--crash-states")
    }

    /// Runs the command in a new folder, and returns that with the exit code.
    fn run(
        self,
        mode: Mode,
        seed: u64,
        order: Option<(Misbehaviour, Trigger)>,
    ) -> io::Result<(Folder, Option<i32>)> {
        let mut folder = Folder::new(mode, &format!("sweep-{seed}"))?;
        let program = format!("{} '{}'", folder.program(SWEPT_NODE, 0)?, folder.path().display());
        let (file, workload) = match self.system {
            "cluster" => (CLUSTER.to_owned(), "register"),
            "service" => (SERVICE.to_owned(), "set"),
            _ => (
                [SERVICE.split("[client]").next().unwrap_or_default(), MODEL].concat(),
                "guests",
            ),
        };
        folder.write("store.toml", file.replace("PROGRAM", &program))?;
        folder.write("regression.json", REGRESSION)?;
        folder.write(store::ORDER, serde_json::to_vec(&order)?)?;
        let line = self
            .command
            .replace("OPTIONS", OPTIONS)
            .replace("WORKLOAD", workload);
        let code = folder.run(&format!("{line} --seed {seed}"))?;
        Ok((folder, code))
    }

    /// Measures it once. A correct store has to pass.
    fn life(self, mode: Mode) -> Result<Life, String> {
        type Measurement = Arc<OnceLock<Result<Life, String>>>;
        static LIVES: LazyLock<Mutex<BTreeMap<(Setting, Mode), Measurement>>> = LazyLock::new(Mutex::default);
        let life = Arc::clone(LIVES.lock().expect("no panic").entry((self, mode)).or_default());
        let measure = || {
            for seed in 1..=MAX_TRIES {
                let (folder, code) = self.run(mode, seed, None).map_err(|error| error.to_string())?;
                let [requests, starts] =
                    [store::REQUESTS, store::STARTS].map(|name| folder.read(name).len() as u64);
                match code {
                    Some(0) => return Ok(Life { requests, starts }),
                    Some(2) if seed < MAX_TRIES => {}
                    _ => {
                        return Err(format!(
                            "a correct store got the exit code {code:?}:\n{}",
                            std::fs::read_to_string(folder.keep().join(OUTPUT)).unwrap_or_default()
                        ));
                    }
                }
            }
            unreachable!("the last try returns")
        };
        life.get_or_init(measure).clone()
    }
}

/// A command and a system. The seed chooses the misbehaviour.
pub struct Case {
    seed: u64,
    setting: Setting,
}

impl Case {
    pub fn generate(seed: u64) -> Self {
        let setting = Setting {
            command: COMMANDS[seed as usize % COMMANDS.len()],
            system: SYSTEMS[seed as usize % SYSTEMS.len()],
        };
        Case { seed, setting }
    }

    /// A simulation has only the command `test`, so each seed gets that.
    pub fn of_test(seed: u64) -> Self {
        let mut case = Self::generate(seed);
        case.setting.command = COMMANDS[0];
        case
    }

    pub fn into_test(self) -> Test {
        let (name, has_images) = (self.to_string(), self.setting.has_images());
        let cases: Cases = vec![Box::new(self)];
        let test = test!(name, move || Campaign::run(&cases, Mode::Processes)?
            .check_verdicts());
        test.needs(has_images.then_some(CRASH_STATES).as_slice())
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sweep {}: {}", self.seed, self.setting)
    }
}

/// Seeds that have each command once, or at the full size once for each system.
pub fn first_seeds() -> impl Iterator<Item = u64> {
    0..(COMMANDS.len() * size(1, SYSTEMS.len())) as u64
}

/// Short phases are at either end of a run, so those get half of the requests.
fn choose(seed: u64, life: Life) -> (Misbehaviour, Trigger) {
    use Misbehaviour::*;
    let mut random = Random::new(seed, Stream::Sweep);
    let misbehaviour = random.pick(&[Crashes, Invents, Forgets, FailsForGood]);
    let trigger = match random.below(8) {
        0 | 1 => Trigger::Start(1 + random.below(life.starts)),
        2 => Trigger::Request(1 + random.below(30)),
        3 => Trigger::Request(1 + random.below(300)),
        4 => Trigger::Request(life.requests.saturating_sub(random.below(150)).max(1)),
        _ => Trigger::Request(1 + random.below(life.requests)),
    };
    (misbehaviour, trigger)
}

impl Scenario for Case {
    fn seed(&self) -> u64 {
        self.seed
    }

    fn run(&self, mode: Mode) -> io::Result<Outcome> {
        let order @ (misbehaviour, _) = choose(self.seed, self.setting.life(mode).map_err(io::Error::other)?);
        let (folder, code) = self.setting.run(mode, self.seed, Some(order))?;
        let [witnesses, output] = [store::WITNESSES, OUTPUT].map(|name| folder.read(name));
        let mut allowed = output
            .lines()
            .filter(|line| line.trim_start().to_lowercase().starts_with("allowed "));
        let is_allowed = match misbehaviour {
            Misbehaviour::Crashes => allowed.any(|line| line.contains(store::LAST_WORDS)),
            Misbehaviour::FailsForGood => allowed.any(|line| line.contains("counts as a follower")),
            Misbehaviour::Invents | Misbehaviour::Forgets => false,
        };
        let witness = witnesses.lines().next();
        let truth = match witness {
            Some(_) if !is_allowed => Truth::Violated,
            // A kill can come between a wrong response and its witness, but not in a crash.
            None if misbehaviour == Misbehaviour::Crashes => Truth::Legal,
            _ => Truth::Unproven,
        };
        let mut outcome = Outcome {
            // A failure outside the history may keep the test from running.
            is_disturbed: true,
            witness: witness.map(|line| format!("{order:?}: {line}")),
            ..Outcome::of(truth, Verdict::of_exit_code(code), code)
        };
        if code == Some(130) {
            outcome.mistake = Some(Mistake::NoVerdict);
        }
        Ok(outcome.close(folder))
    }
}
