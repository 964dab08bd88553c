//! Which failures of the simulator real processes reproduce: `cargo bench -p perjury --bench lockstep --profile release --
//! RUNS NAME…`.
//!
//! For each mutant whose name contains a NAME (default: all Raft mutants), hunts in simulation from seed 1 for at
//! most RUNS runs (default: 500), shrinks the failure, and replays it in lockstep on real processes with `perjury
//! test --plan`. Each row says whether they violate the same property, and on what evidence: the client `history`,
//! the nodes' `traces`, or only their `states`, which matched the simulation after every turn.

use std::path::Path;
use std::process::{Command, Stdio};

use perjury_runner::Options;
use perjury_simulator::{
    Campaign, ExpectedOutcome, ReplayCase, Setup, ShrinkBudget, Swarm, hunt, run, shrink,
};
use perjury_systems::registry::SYSTEMS;

/// Default number of runs per mutant.
const RUNS: u64 = 500;

/// Whether real processes reproduced a simulated failure.
enum Reproduction {
    /// They violated the same property. Holds the kind of evidence.
    Same(String),
    /// They did not, or the replay failed. Holds the reason.
    Not(String),
}

fn main() {
    let given: Vec<String> = std::env::args()
        .skip(1)
        .filter(|word| word != "--bench")
        .collect();
    let runs = given.iter().find_map(|word| word.parse().ok()).unwrap_or(RUNS);
    let mut names: Vec<&str> = given
        .iter()
        .map(String::as_str)
        .filter(|word| word.parse::<u64>().is_err())
        .collect();
    if names.is_empty() {
        names.push("raft/");
    }
    let folder = tempfile::tempdir().expect("a directory");
    let (mut missed, mut same, mut not) = (0, Vec::new(), 0);
    for system in SYSTEMS {
        for mutant in system.mutants {
            if !names.iter().any(|name| mutant.name.contains(name)) {
                continue;
            }
            let campaign = Campaign {
                swarm: Swarm::for_mutant(Setup::new(system.name, "cas", Options::default()), mutant),
                first_seed: 1,
                runs,
                jobs: 1,
                keep_going: false,
                invariants: true,
            };
            let tally = hunt(&campaign, &|| false, &mut |_| {}).expect("it can be run");
            let Some(found) = tally.found.first() else {
                println!("{:44} not found in {runs} runs", mutant.name);
                missed += 1;
                continue;
            };
            let small = shrink(
                &found.setup,
                true,
                ShrinkBudget::default(),
                &|| false,
                &mut |_, _| {},
            )
            .expect("it can be run")
            .expect("it fails");
            let mut case = ReplayCase {
                version: env!("CARGO_PKG_VERSION").to_owned(),
                invariants: true,
                setup: small.setup,
                expected: None,
                story: Vec::new(),
            };
            let outcome = run(&case.setup, &case.run_options()).expect("it can be run");
            case.expected = Some(ExpectedOutcome::of(&outcome));
            let (printed, reproduction) = replay(folder.path(), &case, &small.property);
            let words = match &reproduction {
                Reproduction::Same(how) => format!("the same, by {how}"),
                Reproduction::Not(why) => format!("NOT the same: {why}"),
            };
            println!("{:44} {:24} {printed}: {words}", mutant.name, small.property);
            match reproduction {
                Reproduction::Same(how) => same.push(how),
                Reproduction::Not(_) => not += 1,
            }
        }
    }
    let of = |how: &str| same.iter().filter(|known| *known == how).count();
    println!(
        "{} failures, {} broken in the same way on real processes ({} by history, {} by traces, {} by states), {not} not; \
         {missed} bugs not found",
        same.len() + not,
        same.len(),
        of("history"),
        of("traces"),
        of("states"),
    );
}

/// Replays a case on real processes. Returns the lockstep status line and the result.
fn replay(folder: &Path, case: &ReplayCase, property: &str) -> (String, Reproduction) {
    let file = folder.join("small.json");
    std::fs::write(&file, serde_json::to_vec(case).expect("JSON")).expect("it is written");
    let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(["test", "--json", "--plan"])
        .arg(&file)
        .arg("--store")
        .arg(folder.join("runs"))
        .stdin(Stdio::null())
        .output()
        .expect("it runs");
    let printed = String::from_utf8_lossy(&output.stderr);
    let turns = printed
        .lines()
        .find(|line| line.contains(" steps, ") || line.contains("the processes did not"))
        .unwrap_or("not led")
        .to_owned();
    let Ok(verdict) = serde_json::from_slice::<serde_json::Value>(&output.stdout) else {
        return (turns, Reproduction::Not(printed.into_owned()));
    };
    let verdict = &verdict["verdict"];
    let invalid = verdict["findings"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|finding| finding["verdict"] == "invalid");
    let mut others = Vec::new();
    for finding in invalid {
        let text = |field: &str| finding[field].as_str().unwrap_or_default().to_owned();
        let (named, sentence, method) = (text("property"), text("sentence"), text("method"));
        // A verdict has one property for all invariants; its sentence names the violated one.
        if named == property || sentence.contains(&format!("{property} (")) {
            let how = match method.split(' ').next() {
                Some("node") => "states",
                Some("traces") => "traces",
                _ => "history",
            };
            return (turns, Reproduction::Same(how.to_owned()));
        }
        others.push(sentence);
    }
    let failures = verdict["system_failures"].as_array().map_or(0, Vec::len);
    let by_runner = [
        "node-died",
        "does-not-recover",
        "does-not-rejoin",
        "final-reads-failed",
    ];
    if failures > 0 && by_runner.contains(&property) {
        return (turns, Reproduction::Same("history".to_owned()));
    }
    (turns, Reproduction::Not(others.join(" ")))
}
