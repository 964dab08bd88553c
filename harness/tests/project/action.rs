//! The scripts of the GitHub action. Stand-ins replace every program that could change the machine.

use std::process::{Command, Stdio};

use rand::RngExt;
use rand::seq::IndexedRandom;

use crate::framework::Sandbox;

tests! {
    []: unquoted_arguments_are_only_split,
        any_quoted_text_stays_one_word,
        namespaces_are_allowed_on_a_hosted_runner_or_reported_as_missing;
}

fn script(name: &str) -> Command {
    let mut command = Command::new("/bin/bash");
    command
        .arg(format!("{}/../.ci/{name}", env!("CARGO_MANIFEST_DIR")))
        .env_clear()
        .stdin(Stdio::null());
    command
}

/// The words of the input `arguments`, and whether there was a warning.
fn split(sandbox: &Sandbox, text: &str) -> (Vec<String>, bool) {
    let mut command = script("with-arguments");
    command.env("LC_ALL", "C.UTF-8");
    command.args([text, "printf", r"%s\0", "test"]);
    let outcome = sandbox.spawn(&mut command).wait().expect(0, &[]);
    let words = outcome.stdout.split_terminator('\0').skip(1).map(str::to_owned);
    (words.collect(), outcome.stderr.contains("::warning"))
}

fn unquoted_arguments_are_only_split(sandbox: &Sandbox) {
    for (text, warns) in [
        ("", false),
        (r#"a\.b$ j={"a":"b"} it's * ~ $HOME $(pwd) `pwd` ; #"#, false),
        ("--set a='b c", true),
    ] {
        let words = text.split_whitespace().map(str::to_owned).collect();
        assert_eq!(split(sandbox, text), (words, warns));
    }
}

fn any_quoted_text_stays_one_word(sandbox: &Sandbox) {
    let rng = &mut perjury_nemesis::stream(1, "arguments");
    let pieces = [
        "a", "é", " ", "\n", "=", "\\", "'", "\"", "*", "$(pwd)", "`pwd`", "$0",
    ];
    let (mut text, mut words) = (String::new(), Vec::new());
    for _ in 0..200 {
        let length = rng.random_range(0..6);
        let mut pick = |among: &[&'static str]| *among.choose(rng).expect("not empty");
        let (name, quote) = (pick(&["", "a=", "--set=a="]), pick(&["'", "\""]));
        let value = String::from_iter((0..length).map(|_| pick(&pieces))).replace(quote, "");
        text += &format!("{name}{quote}{value}{quote}{}", pick(&[" ", "\t ", "\r\n"]));
        words.push(format!("{name}{value}"));
    }
    assert_eq!(split(sandbox, &text), (words, false));
}

fn namespaces_are_allowed_on_a_hosted_runner_or_reported_as_missing() {
    let (works, unless_restricted) = (r#"shift; "$@""#, r#"[ "$1 $(sysctl -n)" = "--user 0" ]"#);
    let sysctl =
        r#"if [ "$1" = -w ]; then echo "${2#*=}" >setting; else read -r value <setting; echo "$value"; fi"#;
    for (runner, [before, after], sudo, unshare, warning) in [
        ("github-hosted", ["1", "0"], works, unless_restricted, ""),
        ("github-hosted", ["1", "1"], "exit 1", unless_restricted, "failed"),
        ("github-hosted", ["1", "0"], works, "exit 1", "not enough"),
        ("github-hosted", ["", ""], works, "exit 1", "--privileged"),
        ("self-hosted", ["1", "1"], works, unless_restricted, "its owner"),
        ("self-hosted", ["0", "0"], works, unless_restricted, ""),
    ] {
        let sandbox = Sandbox::new();
        sandbox.write("setting", before);
        // Functions, because a script that was just written may still be open in another test's child process.
        let functions = format!("sudo() ( {sudo} )\nsysctl() ( {sysctl} )\nunshare() ( {unshare} )");
        sandbox.write("functions", functions);
        let mut command = script("namespaces");
        command
            .current_dir(sandbox.folder())
            .env("PATH", sandbox.folder());
        command.envs([
            ("BASH_ENV", "./functions"),
            ("RUNNER_ENVIRONMENT", runner),
            ("GITHUB_STEP_SUMMARY", "summary"),
        ]);
        let outcome = sandbox.spawn(&mut command).wait().expect(0, &[]);
        assert_eq!(sandbox.read("setting").trim(), after);
        let summary = std::fs::read_to_string(sandbox.path("summary")).unwrap_or_default();
        for text in [summary, outcome.stdout] {
            assert!(
                text.contains(warning) && text.is_empty() == warning.is_empty(),
                "{warning}: {text}"
            );
        }
    }
}
