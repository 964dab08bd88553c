//! Commands change only their own files: their outputs, and what they wrote into a store.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;

use regex::Regex;

use crate::framework::{Sandbox, USAGE};

tests! {
    []: every_option_with_a_path_is_an_input_or_a_tested_output,
        commands_create_no_file_by_themselves,
        an_output_replaces_only_its_own_kind,
        an_output_never_replaces_an_input,
        an_output_that_fails_leaves_the_earlier_one,
        links_and_pipes_are_written_through,
        only_a_history_with_our_mark_is_replaced,
        a_downloaded_latest_is_merged_into_its_run,
        another_latest_is_not_replaced,
        pruning_deletes_only_what_perjury_wrote,
        serve_follows_no_link;
    [Linux]: json_needs_paths_in_utf8;
}

/// Each option that names an output, with arguments under which the command writes it. A command has several rows if it writes several kinds.
const OUTPUTS: [(&str, &str, &str); 10] = [
    ("check", "report", "h.jsonl"),
    ("check", "save-mapping", "h.jsonl"),
    ("export", "output", ""),
    ("export", "output", "--trace"),
    ("generate", "output", "--operations 5 --seed 1"),
    ("matrix", "page", MATRIX),
    ("merge", "page", ""),
    ("proof-of-work", "picture", "--shares 30 --runs 100 --seed 1"),
    ("shrink", "output", "case.json --noises 0"),
    // Only a run on real processes has one, so `external::regressions` writes it.
    ("shrink", "regression", "case.json"),
];

/// The options with a path that is only read. `--store` has tests of its own.
const INPUTS: [&str; 8] = [
    "baseline", "bin", "continue", "mapping", "matrix", "plan", "records", "store",
];

const MATRIX: &str =
    "--campaigns 1 --runs 1 --seed 1 --no-black-box --no-hints --only read-local-at-any-node";
const TEST: &str = "test --env sim -t 1s --seed 1";

/// Creates the inputs of [`OUTPUTS`].
fn prepare(sandbox: &Sandbox) {
    sandbox.expect("generate --operations 5 --seed 1 -o h.jsonl", 0, &[]);
    sandbox.write("case.json", include_str!("../released/shrunk.json"));
    sandbox.expect(TEST, 0, &[]);
    sandbox.run(&format!("matrix {MATRIX} --shard 1/1"));
}

/// The names, kinds and contents of all files.
fn snapshot(sandbox: &Sandbox) -> String {
    let script =
        "find . -type l -exec ls -d {} + | sort; find . | sort; find . -type f -exec cksum {} + | sort";
    sandbox.shell(script).expect(0, &[]).stdout
}

#[track_caller]
fn expect_refusal(sandbox: &Sandbox, line: &str, message: &str) {
    let before = snapshot(sandbox);
    sandbox.expect(line, USAGE, &[message]);
    assert_eq!(snapshot(sandbox), before, "`{line}` changed something");
}

/// The completions come from the definitions of the options, and mark every path, whatever its value is called.
fn every_option_with_a_path_is_an_input_or_a_tested_output(sandbox: &Sandbox) {
    let path = Regex::new(r"--([\w-]+)=\[.*\]:+(?:(?:FILE|DIR|PATH|FOLDER):|.*:_files)").expect("a pattern");
    let script = sandbox.expect("completions zsh", 0, &[]).stdout;
    let (mut command, mut outputs) = ("", BTreeSet::new());
    for line in script.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
            command = name;
        } else if let Some(option) = path.captures(line).and_then(|found| found.get(1)) {
            outputs.extend((!INPUTS.contains(&option.as_str())).then_some((command, option.as_str())));
        }
    }
    let tested = BTreeSet::from(OUTPUTS.map(|(command, option, _)| (command, option)));
    assert_eq!(outputs, tested, "add the option to OUTPUTS or INPUTS");
}

/// An output without an option has to be an `OutputFile` too.
fn commands_create_no_file_by_themselves(sandbox: &Sandbox) {
    let calls = "fs::(write|copy|rename|remove_)|File::(create|options)|OpenOptions";
    let script = format!(
        "cd '{}'; find src search/src -name '*.rs' ! -path '*/tests/*' | sort | while read -r file; do
           if sed '/^#.cfg(test)/,$d' \"$file\" | grep -qE '{calls}'; then echo \"$file\"; fi
         done",
        env!("CARGO_MANIFEST_DIR")
    );
    // It only appends to the job's summary.
    assert_eq!(sandbox.shell(&script).stdout, "src/cli/ci.rs\n");
}

fn an_output_replaces_only_its_own_kind(sandbox: &Sandbox) {
    prepare(sandbox);
    let lines = OUTPUTS.map(|(command, option, rest)| format!("{command} {rest} --{option}"));
    let mut files = Vec::new();
    for (number, line) in lines
        .iter()
        .enumerate()
        .filter(|(_, line)| !line.ends_with("regression"))
    {
        let file = format!("output-{number}");
        for _ in 0..2 {
            let outcome = sandbox.run(&format!("{line} {file}"));
            assert!(matches!(outcome.exit, Some(0..=2)), "{line}: {}", outcome.output);
        }
        assert!(
            sandbox.path(&file).metadata().is_ok_and(|found| found.len() > 0),
            "{line}"
        );
        files.push((file, line.as_str()));
    }
    for (file, text) in [
        ("notes.md", "# My notes\n"),
        ("page.html", "<!doctype html>\n<title>Mine</title>"),
        ("recipe.json", "{\"steps\": [\"boil\"]}"),
        (
            "recorded.jsonl",
            "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n",
        ),
    ] {
        sandbox.write(file, text);
        files.push((file.to_owned(), ""));
    }
    sandbox
        .shell("ln -s notes.md link; : >results/runs/latest/nodes/n9.log")
        .expect(0, &[]);
    let others = [
        "link",
        "results",
        "results/runs/latest/plan.json",
        "results/runs/latest/nodes/n9.log",
    ];
    files.extend(others.map(|file| (file.to_owned(), "")));

    let before = snapshot(sandbox);
    for line in &lines {
        let is_own = |writer: &str| writer == line || writer.ends_with("--page") && line.ends_with("--page");
        for (file, _) in files.iter().filter(|(_, writer)| !is_own(writer)) {
            sandbox.expect(&format!("{line} {file}"), USAGE, &[file, "name another file"]);
        }
    }
    assert_eq!(snapshot(sandbox), before);
}

fn an_output_never_replaces_an_input(sandbox: &Sandbox) {
    prepare(sandbox);
    let script = "perjury export -o run.zip && ln run.zip same.zip && cp case.json shrunk.json && : >empty &&
                  perjury check h.jsonl --save-mapping m.toml";
    sandbox.shell(script).expect(0, &[]);
    for line in [
        "export run.zip -o ./same.zip",
        "shrink case.json -o case.json",
        "shrink shrunk.json",
        "check empty --report empty",
        "check h.jsonl --mapping m.toml --save-mapping m.toml",
        "check h.jsonl --report new --save-mapping ./new",
    ] {
        expect_refusal(sandbox, line, "is also an input or another output");
    }
    // The user has named neither of these.
    sandbox.write("shrunk.json", "mine");
    expect_refusal(sandbox, "shrink case.json", "shrunk.json: already exists");
    sandbox.write("results/runs/latest/junit.xml", "mine");
    expect_refusal(sandbox, "report", "junit.xml: already exists");
}

fn an_output_that_fails_leaves_the_earlier_one(sandbox: &Sandbox) {
    sandbox.expect("generate --operations 5 -o h", 0, &[]);
    expect_refusal(
        sandbox,
        "generate -m append-list -f kv-log -o h",
        "cannot represent",
    );
    expect_refusal(
        sandbox,
        "check h --save-mapping m.toml --report no/page.html",
        "no/page.html",
    );
}

fn links_and_pipes_are_written_through(sandbox: &Sandbox) {
    sandbox.expect(TEST, 0, &[]);
    let script = "set -ex
        for write in 'export' 'export --trace' 'generate --operations 5 --seed 1'; do
          rm -f file target link hard pipe got private; echo mine >file.tmp
          perjury $write -o file; grep mine file.tmp
          ln -s target link; perjury $write -o link; test -L link; cmp file target
          : >target; ln target hard; perjury $write -o hard; cmp file target
          : >private; chmod 600 private; perjury $write -o private; ls -l private | grep '^-rw-------'
          mkfifo pipe; perjury $write -o pipe & cat pipe >got; wait $!; test -p pipe; cmp file got
          perjury $write -o /dev/stdout | cmp file -
          echo first >got; perjury $write -o /dev/stdout >>got; { echo first; cat file; } | cmp got -
        done";
    // A build that replaces the pipe would leave `cat` waiting; it fails at `file.tmp` first.
    sandbox.shell(script).expect(0, &[]);
}

fn only_a_history_with_our_mark_is_replaced(sandbox: &Sandbox) {
    for format in ["json", "edn", "jsonl"] {
        for seed in 1..=3 {
            let line = format!("generate -m register --operations 2 --seed {seed} -f {format} -o h");
            sandbox.expect(&line, 0, &[]);
        }
    }
    sandbox.expect("generate -f etcd-log -o h", 0, &[]);
    sandbox.expect("generate -f etcd-log -o h", USAGE, &["already exists"]);
}

fn a_downloaded_latest_is_merged_into_its_run(sandbox: &Sandbox) {
    sandbox.expect(TEST, 0, &[]);
    let script = "set -ex; run=copy/$(readlink results/runs/latest); cp -RL results/runs copy
        echo notes >copy/latest/notes.txt; echo edited >copy/latest/nodes/n9.log; echo old >$run/nodes/n9.log";
    let checks = "test -L copy/latest; grep notes $run/notes.txt; grep old $run/nodes/n9.log
        grep edited $run/nodes/n9.log.copy; test ! -e $run/test.json.copy";
    sandbox
        .shell(&format!("{script}; perjury {TEST} --store copy; {checks}"))
        .expect(0, &[]);
}

fn another_latest_is_not_replaced(sandbox: &Sandbox) {
    for create in ["echo mine >latest", "ln -s v2 latest", "mkdir latest"] {
        sandbox.shell(&format!("rm -rf latest; {create}")).expect(0, &[]);
        expect_refusal(sandbox, &format!("{TEST} --store ."), "this name is reserved");
    }
}

fn pruning_deletes_only_what_perjury_wrote(sandbox: &Sandbox) {
    sandbox.expect(&format!("{TEST} --store ."), 0, &[]);
    let run = sandbox
        .path("latest")
        .read_link()
        .expect("a link")
        .display()
        .to_string();
    let mut mine = [
        "./src/my-module/test.json".to_owned(),
        "./.scratch-notes/.lock".to_owned(),
        "./@hunts/20200101T000000.000000Z-abcdef/notes.txt".to_owned(),
        format!("./{run}.bak/test.json"),
        format!("./{run}/notes.txt"),
        format!("./{run}/shrunk.md"),
        format!("./{run}/nodes/notes.txt"),
    ];
    mine.iter().for_each(|file| sandbox.write(file, "mine"));
    sandbox.write("@hunts/20200101T000000.000000Z-abcdef/hunt.json", "{}");
    sandbox.expect("prune --keep 0 --store .", 0, &["1 run and 1 hunt deleted"]);
    sandbox.expect("prune --keep 0 --store .", 0, &["0 runs deleted"]);
    mine.sort();
    let left = sandbox.shell("find . -type f | LC_ALL=C sort").stdout;
    assert_eq!(Vec::from_iter(left.lines()), mine);
}

fn serve_follows_no_link(sandbox: &Sandbox) {
    let run = sandbox.expect(&format!("{TEST} --json"), 0, &[]).json();
    let id = run["test"]["id"].as_str().expect("an id");
    let mut server = sandbox
        .start("serve --port 0")
        .until(|output| output.ends_with("/\n"));
    let url = server.outcome().stdout;
    let get = |page: &str| {
        let mut stream = TcpStream::connect(url.split('/').nth(2).expect(&url)).expect("a connection");
        write!(stream, "GET {page} HTTP/1.0\r\nHost: localhost\r\n\r\n").expect("a request");
        let mut response = Vec::new();
        stream.read_to_end(&mut response).expect("a response");
        String::from_utf8_lossy(&response).into_owned()
    };
    sandbox.write("results/runs/latest/nodes/n1.log", "");
    let mut record = run["test"].clone();
    record["system"] = "OUTSIDE".into();
    sandbox.write("outside/n1.log", record.to_string());
    let report = format!("/runs/{id}/report.html");
    for (name, target) in [
        ("report.html", "outside/n1.log"),
        ("test.json", "outside/n1.log"),
        ("nodes/n1.log", "outside/n1.log"),
        ("nodes", "outside"),
    ] {
        assert!(get(&report).starts_with("HTTP/1.0 200"));
        let file = format!("results/runs/latest/{name}");
        let link = format!("mv {file} saved; ln -s \"$PWD/{target}\" {file}");
        sandbox.shell(&link).expect(0, &[]);
        assert!(get(&report).starts_with("HTTP/1.0 403"), "{name}");
        for page in ["/", &format!("/compare?run={id}&run={id}")] {
            assert!(!get(page).contains("OUTSIDE"), "{name}: {page}");
        }
        sandbox
            .shell(&format!("rm {file}; mv saved {file}"))
            .expect(0, &[]);
    }
    let hunt = "outside/hunts/20200101T000000.000000Z-abcdef/hunt.json";
    sandbox.write(
        hunt,
        r#"{"format": "perjury-hunt", "schema": 1, "system": "OUTSIDE"}"#,
    );
    sandbox
        .shell("ln -s \"$PWD/outside/hunts\" results/runs/@hunts")
        .expect(0, &[]);
    for page in ["/", "/hunts/abcdef/hunt.html"] {
        assert!(!get(page).contains("OUTSIDE"), "{page}");
    }
}

fn json_needs_paths_in_utf8(sandbox: &Sandbox) {
    let test = format!("perjury {TEST} --store \"$(printf 'r\\351sultats')\"");
    sandbox
        .shell(&format!("{test} --json"))
        .expect(USAGE, &["not UTF-8"]);
    sandbox.shell(&test).expect(0, &[]);
}
