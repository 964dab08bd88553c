//! Strings from a history are escaped on the terminal, in a CI log, in JUnit XML and in the report.

use super::models::history;
use crate::framework::Sandbox;
use crate::size::size;

tests! {
    []: control_characters_and_workflow_commands_are_not_passed_on, huge_values_are_abbreviated;
}

/// Histories with a violation or an error that quotes `TEXT`.
const TEMPLATES: [&str; 10] = [
    "0 txn [[:append TEXT TEXT]]; 1 txn [[:r TEXT nil]] > [[:r TEXT []]]",
    "0 txn [[:w TEXT 1]]; 1 txn [[:r TEXT nil]] > [[:r TEXT TEXT]]",
    "0 txn [[:append 1 1] [TEXT 1 1]]",
    "0 write [TEXT TEXT], :node TEXT; 0 write [TEXT 2]; 1 read [TEXT nil] > [TEXT TEXT]",
    "0 write TEXT ! nil, :error TEXT; 1 read nil > TEXT",
    "0 add TEXT; 1 read nil > []",
    "0 enqueue TEXT; 1 dequeue nil > TEXT; 1 dequeue nil > TEXT",
    "0 send [[:send TEXT TEXT]] > [[:send TEXT [0 TEXT]]]; 0 send [[:send TEXT 2]] > [[:send TEXT [0 2]]]",
    "0 read nil > {TEXT -1, 1 5}",
    "0 FUNCTION 1",
];

/// Every human-readable output of `check` and `show`, by name.
fn outputs(template: &str, text: &str, file: &str) -> Vec<(&'static str, String)> {
    let sandbox = Sandbox::new();
    let quoted = serde_json::to_string(text).expect("a string");
    let events = history(template)
        .replace(":FUNCTION", "TEXT")
        .replace("TEXT", &quoted);
    sandbox.write(file, events);
    let job = "GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=summary.md";
    let line = format!("{job} check --format edn --store runs --witness");
    let files = [file, file, &format!("{file}.missing")];
    let checked = sandbox
        .spawn(sandbox.command("perjury", &line).args(files))
        .wait();
    let shown = sandbox.run("show latest --store runs");
    let read = |name: &str| std::fs::read_to_string(sandbox.path(name)).expect(&checked.output);
    vec![
        ("summary", read("summary.md")),
        ("junit", read("runs/latest/junit.xml")),
        ("report", read("runs/latest/report.html")),
        ("show", shown.output),
        ("check", checked.output),
    ]
}

fn control_characters_and_workflow_commands_are_not_passed_on() {
    let text = "::error::forged\n::error::forged\r\u{1b}[2J\u{9b}\u{fffe}\u{ffff} ##[error]forged";
    for template in TEMPLATES {
        let outputs = outputs(template, text, "::error::forged\n\u{1b}[2J.edn");
        for (name, output) in outputs.iter().filter(|(name, _)| *name != "report") {
            let is_raw = |c: char| c != '\n' && c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}');
            let is_command = |line: &str| line.trim_start().starts_with("::error::") || line.contains("##[");
            assert!(!output.contains(is_raw), "{name} of {template}: {output:?}");
            assert!(!output.lines().any(is_command), "{name} of {template}: {output}");
        }
    }
}

fn huge_values_are_abbreviated() {
    for text in [
        "x".repeat(size(40_000, 400_000)),
        "x ".repeat(size(20_000, 200_000)),
    ] {
        for template in TEMPLATES {
            for (name, output) in outputs(template, &text, "history.edn") {
                assert!(!output.contains(&text[..5_000]), "{name} of {template}");
            }
        }
    }
}
