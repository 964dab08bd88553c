//! Options reach the stored spec, and the output names their source.

use super::{assert_contains, expect_usage_error};
use crate::framework::Sandbox;

tests! {
    []: config_file_sets_defaults_and_errors_name_the_line,
        environment_sets_options_and_errors_name_the_variable,
        the_source_of_an_expectation_is_named,
        stop_on_violation_warns_if_it_cannot_stop,
        an_option_without_effect_is_named_and_does_not_change_the_exit_code;
}

const SHORT_TEST: &str = "test --env sim --nodes 3 --time-limit 1s --seed 1 --json";

fn config_file_sets_defaults_and_errors_name_the_line(sandbox: &Sandbox) {
    sandbox.write("perjury.toml", "[generate]\noperations = 7\n");
    let history = sandbox.run("generate --seed 1").stdout;
    let invocations = history.lines().filter(|line| line.contains("\"invoke\""));
    assert_eq!(invocations.count(), 7);
    sandbox.write("perjury.toml", "[generate]\noperation = 7\n");
    expect_usage_error(sandbox, "generate --seed 1", "perjury.toml:2");
}

fn environment_sets_options_and_errors_name_the_variable(sandbox: &Sandbox) {
    let test = "test --env sim --time-limit 1s";
    expect_usage_error(sandbox, &format!("PERJURY_NODES=many {test}"), "PERJURY_NODES");
    for (flag, is_json) in [("1", true), ("true", true), ("0", false), ("", false)] {
        let outcome = sandbox.expect(&format!("PERJURY_JSON={flag} {test}"), 0, &[]);
        assert_eq!(outcome.stdout.starts_with('{'), is_json, "{flag:?}");
    }
}

fn the_source_of_an_expectation_is_named(sandbox: &Sandbox) {
    sandbox.write("perjury.toml", "[test]\nexpect = 'eventual'");
    let variable = "PERJURY_EXPECT=regular";
    for (variable, option, source, expected) in [
        ("", "", "perjury.toml", "eventual"),
        (variable, "", "PERJURY_EXPECT", "regular"),
        (variable, "--expect linearizable", "--expect", "linearizable"),
    ] {
        let line = format!("{variable} {SHORT_TEST} -w register {option}");
        let outcome = sandbox.expect(&line, 0, &[]);
        let record = &outcome.json()["test"];
        assert_eq!(record["expected_by"], source);
        assert_eq!(record["spec"]["expect"], expected);
        assert_contains(&outcome.stderr, &[source]);
    }
}

fn stop_on_violation_warns_if_it_cannot_stop(sandbox: &Sandbox) {
    let flag = "--stop-on-violation";
    for (options, warns) in [
        ("-w register", false),
        ("-w register --expect regular", true),
        ("-w set", true),
    ] {
        let outcome = sandbox.expect(&format!("{SHORT_TEST} {flag} {options}"), 0, &[]);
        assert!(outcome.json().is_object());
        let stderr = outcome.stderr;
        assert_eq!(stderr.contains(flag), warns, "{options}: {stderr}");
    }
}

fn an_option_without_effect_is_named_and_does_not_change_the_exit_code(sandbox: &Sandbox) {
    sandbox.write("plan.json", r#"{"steps": []}"#);
    let run = |line: &str| {
        let line = line.replace("SIM", "test --env sim --nodes 3 -t 2s --seed 1");
        let outcome = sandbox.run(&format!("PERJURY_READS=5% {line}"));
        let lines = outcome.stderr.lines();
        let warnings = lines.filter(|line| line.starts_with("warning: ignoring"));
        (outcome.exit, String::from_iter(warnings))
    };
    for (line, ignored) in [
        (
            "SIM --values 3",
            "--txn-length=2 --interval=1s --target=one --unsafe",
        ),
        (
            "test --env sim --plan results/runs/latest/plan.json",
            "--keys=2 --rate=200",
        ),
        ("SIM -n kill --target one --interval 1s --json", "--verbose"),
        ("SIM -n partition-halves", "--target=leader"),
        ("SIM --plan plan.json", "--nemesis=kill --interval=1s"),
        ("SIM --system nwr --set w=2", "--w=3"),
        (
            "test --system om --set agreements=1",
            "--env=sim --keys=2 --overlap",
        ),
        (
            "hunt --system sm --nodes 3 --runs 1 --seed 1",
            "--workload=set --jobs=3",
        ),
        (
            "matrix --only read-local-at-any --campaigns 1 --runs 1 --no-black-box --seed 1",
            "--interval=2s",
        ),
        ("list models", "--store=runs"),
        ("play", "--mutant=double-vote"),
    ] {
        let (code, warnings) = run(&format!("{line} {ignored}"));
        assert_eq!(run(line), (code, String::new()), "{line}");
        for option in ignored.split([' ', '=']).filter(|word| word.starts_with("--")) {
            assert!(warnings.contains(option), "{line} {option}: {warnings}");
        }
    }
}
