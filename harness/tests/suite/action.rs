//! The scripts of the GitHub action. Stand-ins replace every program that could change the machine.

use std::process::Command;

use rand::RngExt;
use rand::seq::IndexedRandom;

fn script(name: &str) -> Command {
    let mut command = Command::new("/bin/bash");
    command
        .arg(format!("{}/../.ci/{name}", env!("CARGO_MANIFEST_DIR")))
        .env_clear();
    command
}

/// The words of the input `arguments`, and whether there was a warning.
fn split(text: &str) -> (Vec<String>, bool) {
    let output = script("with-arguments")
        .env("LC_ALL", "C.UTF-8")
        .args([text, "printf", r"%s\0", "test"])
        .output()
        .expect("it runs");
    assert!(output.status.success(), "{output:?}");
    let words = String::from_utf8(output.stdout).expect("UTF-8");
    (
        words.split_terminator('\0').skip(1).map(str::to_owned).collect(),
        String::from_utf8_lossy(&output.stderr).contains("::warning"),
    )
}

#[test]
fn unquoted_arguments_are_only_split() {
    for (text, warns) in [
        ("", false),
        (r#"a\.b$ j={"a":"b"} it's * ~ $HOME $(pwd) `pwd` ; #"#, false),
        ("--set a='b c", true),
    ] {
        assert_eq!(
            split(text),
            (text.split_whitespace().map(str::to_owned).collect(), warns)
        );
    }
}

#[test]
fn any_quoted_text_stays_one_word() {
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
    assert_eq!(split(&text), (words, false));
}

#[test]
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
        let folder = tempfile::tempdir().expect("a folder");
        let folder = folder.path();
        std::fs::write(folder.join("setting"), before).expect("written");
        // Functions, because a script that was just written may still be open in another test's child process.
        let functions = format!("sudo() ( {sudo} )\nsysctl() ( {sysctl} )\nunshare() ( {unshare} )");
        std::fs::write(folder.join("functions"), functions).expect("written");
        let output = script("namespaces")
            .current_dir(folder)
            .env("PATH", folder)
            .envs([
                ("BASH_ENV", "./functions"),
                ("RUNNER_ENVIRONMENT", runner),
                ("GITHUB_STEP_SUMMARY", "summary"),
            ])
            .output()
            .expect("it runs");
        let read = |name| std::fs::read_to_string(folder.join(name)).unwrap_or_default();
        assert_eq!((output.status.code(), read("setting").trim()), (Some(0), after));
        for text in [
            read("summary"),
            String::from_utf8_lossy(&output.stdout).into_owned(),
        ] {
            assert!(
                text.contains(warning) && text.is_empty() == warning.is_empty(),
                "{warning}: {text}"
            );
        }
    }
}
