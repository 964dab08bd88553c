//! Small histories with known exit codes, kept outside the repository in the folder `PERJURY_HISTORIES`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::questions::answer;
use crate::framework::{Sandbox, example};

tests! {
    [Histories]: every_case_has_its_exit_code, every_messaging_case_has_its_exit_code,
        every_layout_case_has_its_exit_code, every_model_case_has_its_exit_code;
    [Histories, Python]: long_generated_histories_are_invalid_and_printed_briefly,
        no_case_gets_a_verdict_from_a_guess, every_generated_layout_is_decided_after_one_edit;
}

fn histories(name: &str) -> PathBuf {
    let root = std::env::var_os("PERJURY_HISTORIES").expect("PERJURY_HISTORIES is set");
    Path::new(&root).join(name)
}

/// Runs a Python script in a folder, and saves its output byte for byte.
fn generate(sandbox: &Sandbox, folder: &Path, script: &str, file: &str) -> PathBuf {
    let mut python = sandbox.command("python3", "");
    python.args(script.split(' ')).current_dir(folder);
    python.stdout(File::create(sandbox.path(file)).expect("a file"));
    python.status().expect("python3 runs");
    sandbox.path(file)
}

fn every_case_has_its_exit_code() {
    check_cases("verdicts");
}

fn every_messaging_case_has_its_exit_code() {
    check_cases("messaging");
}

fn every_layout_case_has_its_exit_code() {
    check_cases("layouts");
}

fn every_model_case_has_its_exit_code() {
    check_cases("models");
}

fn long_generated_histories_are_invalid_and_printed_briefly(sandbox: &Sandbox) {
    for kind in ["append", "chain", "stack", "toggle"] {
        let script = format!("long.py {kind} 30000");
        generate(sandbox, &histories("models"), &script, kind);
        let text = sandbox.expect(&format!("check {kind}"), 1, &[]).output;
        assert!(text.lines().count() < 40, "{text}");
    }
}

/// The options that a row's layout needs besides its own.
fn added_options(file: &str) -> &str {
    match file {
        "steps-as-objects.jsonl" => "--field step.f=op --field step.key=key --field step.value=value",
        "enq-and-deq.csv" => "--mark enqueue:op=enq --mark dequeue:op=deq",
        _ => "",
    }
}

fn no_case_gets_a_verdict_from_a_guess(sandbox: &Sandbox) {
    let folder = histories("guesses");
    let mut failures = Vec::new();
    for name in ["cases.tsv", "generated.tsv"] {
        let table = fs::read_to_string(folder.join(name)).expect("a table");
        assert!(table.lines().count() > 1);
        for row in table.lines().skip(1) {
            let [file, expected, options, ..] = row.split('\t').collect::<Vec<_>>()[..] else {
                panic!("too few columns: {row}");
            };
            let path = match file.strip_prefix("python3 ") {
                Some(script) => generate(sandbox, &folder, script, "generated"),
                None => file.into(),
            };
            // The table's options are not quoted for a shell.
            let mut command = sandbox.command("perjury", "check");
            command.args(format!("{options} {}", added_options(file)).split_whitespace());
            command.current_dir(&folder).env("TMPDIR", sandbox.folder());
            let outcome = sandbox.spawn(command.arg(path)).wait();
            let (code, text) = (outcome.exit.expect("an exit code"), outcome.output);
            // The codes come first, and some have a condition in words.
            let codes = expected
                .split("with")
                .next()
                .and_then(|codes| codes.split("naming").next());
            let holds = codes
                .unwrap_or_default()
                .split([',', ' '])
                .any(|one| one.parse() == Ok(code))
                && !(expected.contains("word bank") && text.contains("bank"))
                && (!expected.contains("line 3") || text.contains("line 3"))
                && (!expected.contains("--initial") || code != 1 || text.contains("--initial"));
            failures.extend(
                (!holds).then(|| format!("{file} {options}: exit code {code}, expected {expected}\n{text}")),
            );
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// The example model and the options for a row that says to add them.
fn own_model_of(file: &str) -> Option<(&str, &str)> {
    match file {
        _ if file.starts_with("version-put-") => Some(("versioned", "--mark refused:Output.Err=ErrVersion")),
        "queue-refuses-with-room.json" => Some(("bounded-queue", "--mark refused:status=full")),
        "hash-loses-field.jsonl" => Some(("hash", "")),
        _ => None,
    }
}

fn example_model(name: &str) -> PathBuf {
    example(&format!("models/{name}.toml"))
}

const STORE_WITH_HASHES: &str = r#"[model.store]
state   = { stored = "", hash = {} }
get     = { returns = { value = "stored" } }
set     = { args.value = "unique", then.stored = "value" }
del     = { returns = { existed = "1 if stored else 0" }, then.stored = "''" }
hset    = { args.fields = "{'f': unique}", returns = { added = "hash|merge(fields)|length - hash|length" }, then.hash = "hash|merge(fields)" }
hgetall = { returns = { hash = "hash" } }
"#;

/// The answers that the author of each layout would give.
const ANSWERS: [(&str, &str); 16] = [
    (
        "02-versions-codes.json",
        "mark get:input.op=0, mark put:input.op=1, mark ok:output.error=1, mark refused:output.error=2, mark info:output.error=3, model versioned.toml",
    ),
    (
        "03-ring.json",
        "mark pop.absent:success=false, mark push.fail:success=false, ignore-field id, model fifo-queue",
    ),
    (
        "04-no-header.txt",
        "field process=0, field f=1, field start=2, field end=3, field key=4, field value=5, field output=6, mark info:7=false, mark ok:7=true, nil-read absent",
    ),
    (
        "05-bounded.json",
        "mark absent:output.dequeue_none=true, mark enqueue.fail:output.enqueue_ok=false, mark enqueue.ok:output.enqueue_ok=true, field output=output.dequeue_value, model fifo-queue",
    ),
    (
        "06-versions.json",
        "mark get:Input.Op=0, mark put:Input.Op=1, mark ok:Output.Err=ErrNoKey, mark refused:Output.Err=ErrVersion, mark info:Output.Err=ErrMaybe, model versioned.toml",
    ),
    ("07-hashes.json", "model store.toml"),
    (
        "08-simulator.json",
        "initial 0, ignore-field id, ignore-field invoke_tick, ignore-field return_tick, ignore-field ctx, ignore-field subs, ignore-field client_bound, ignore-field library_bound, ignore-field write_index",
    ),
    (
        "10-queue-codes.jsonl",
        "mark enqueue:op=0, mark dequeue:op=1, field output=ret, mark dequeue.absent:ret=0, results use, model fifo-queue",
    ),
    (
        "11-payloads.csv",
        "mark read:Action=client_read, mark write:Action=client_write, field output=Payload1, field key=Payload2, field value=Payload3, ignore-field UniqueID, nil-read absent",
    ),
    (
        "12-two-oks.jsonl",
        "mark info:ok=false, mark refused:out.ok=false, nil-read absent",
    ),
    (
        "13-log-events.json",
        "field output=values, ignore-field seq, ignore-field index",
    ),
    ("14-result.jsonl", "nil-read absent"),
    ("15-status.jsonl", ""),
    (
        "16-maps.jsonl",
        "field output=reads, field value=writes, ignore-field id, ignore-field replica, initial 0, model multi-register",
    ),
    (
        "17-append-codes.json",
        "mark read:op=0, mark write:op=1, mark append:op=2",
    ),
    (
        "18-nil-text.json",
        "mark write:Input.Type=0, mark read:Input.Type=1, mark delete:Input.Type=2, mark 'absent:Output.value=<NIL>', mark info:Output.ok=false",
    ),
];

fn every_generated_layout_is_decided_after_one_edit(sandbox: &Sandbox) {
    let mut generator = sandbox.command("python3", "");
    generator.args([histories("models/layouts.py"), sandbox.folder()]);
    sandbox.spawn(&mut generator).wait().expect(0, &[]);
    fs::copy(example_model("versioned"), sandbox.path("versioned.toml")).expect("a file");
    sandbox.write("store.toml", STORE_WITH_HASHES);
    let mut failures = Vec::new();
    for (name, answers) in ANSWERS {
        for (fault, code) in [("-good.", 0), ("-bad.", 1), ("-lost.", 1)] {
            let file = name.replace('.', fault);
            let mut outcome = sandbox.run(&format!("check {file} --save-mapping m.toml"));
            if !matches!(outcome.exit, Some(0 | 1)) {
                answer(sandbox, "m.toml", answers);
                outcome = sandbox.run(&format!("check {file} --mapping m.toml"));
            }
            failures.extend((outcome.exit != Some(code)).then(|| format!("{file}: {}", outcome.output)));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn check_cases(name: &str) {
    let folder = histories(name);
    let table = fs::read_to_string(folder.join("cases.tsv")).expect("cases.tsv");
    let rows: Vec<&str> = table.lines().skip(1).filter(|row| !row.is_empty()).collect();
    assert!(!rows.is_empty());
    let mut failures = Vec::new();
    for row in rows {
        let [file, codes, options, ..] = row.split('\t').collect::<Vec<_>>()[..] else {
            panic!("too few columns: {row}");
        };
        let sandbox = Sandbox::new();
        let check = |variables: &str, more: &str| {
            // The table's options are not quoted for a shell.
            let mut command = sandbox.command("perjury", &format!("{variables} check"));
            command.args(format!("{options} {more}").split_whitespace());
            if let Some((model, options)) = own_model_of(file) {
                command.args(options.split_whitespace());
                command.arg("--model").arg(example_model(model));
            }
            sandbox.spawn(command.arg(folder.join(file))).wait()
        };
        let plain = check("", "");
        let stored = check("GITHUB_STEP_SUMMARY=summary.md", "--store runs");
        let (code, text) = (plain.exit.expect("an exit code").to_string(), &plain.output);
        let junit = fs::read_to_string(sandbox.path("runs/latest/junit.xml")).unwrap_or_default();
        if !codes.split(',').any(|allowed| allowed == code)
            || stored.exit != plain.exit
            || text.lines().any(|line| line.trim_start().starts_with("::"))
            || own_model_of(file).is_some() && sandbox.run("check runs/latest").exit != plain.exit
            || junit.contains(['\u{fffe}', '\u{ffff}'])
        {
            failures.push(format!("{file}: exit code {code}, expected {codes}\n{text}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
