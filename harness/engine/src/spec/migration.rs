//! Builds the spec of a run that was stored without one, from its rerun command. No other code parses that command.

use perjury_nemesis::Node;
use perjury_results::TestRecord;

use super::text::Text;
use super::{Bundled, Target, TestSpec};

/// `None` if the command is not a `perjury test` that planning generated.
pub(super) fn spec_of(record: &TestRecord) -> Option<TestSpec> {
    let mut programs = ["perjury test ", "cargo run -- test "].into_iter();
    let line = programs.find_map(|program| record.command.strip_prefix(program))?;
    let mut words = shlex::split(line)?.into_iter();
    let (mut bundled, mut network) = (Bundled::default(), None);
    let mut spec = TestSpec::new(Target::Bundled(Bundled::default()), record.seed);
    while let Some(option) = words.next() {
        match option.as_str() {
            "--stop-on-violation" => spec.stop_on_violation = true,
            "--unsafe" => bundled.exceeds_tolerance = true,
            "--network" => network = Some(Text::from_text(&words.next()?)?),
            option => apply(option, words.next()?, &mut spec, &mut bundled)?,
        }
    }
    // Commands that replay a run file have none.
    spec.workload.as_ref()?;
    spec.target = match record {
        TestRecord {
            system_file: Some(_), ..
        } => Target::External {
            system: bundled.system,
            network,
        },
        TestRecord { maelstrom: true, .. } => Target::Maelstrom {
            program: bundled.system,
        },
        _ => Target::Bundled(bundled),
    };
    Some(spec)
}

fn apply(option: &str, value: String, spec: &mut TestSpec, bundled: &mut Bundled) -> Option<()> {
    match option {
        "--system" | "--maelstrom" => bundled.system = value,
        "--env" => bundled.simulated = value == "sim",
        "--mutant" => bundled.mutant = Some(value),
        "--traitor" => {
            let mut parts = value.splitn(2, '=');
            let node: Node = parts.next()?.parse().ok()?;
            bundled.traitors.push((node, parts.next().map(str::to_owned)));
        }
        "--workload" => spec.workload = Some(value),
        "--nemesis" => spec.nemesis = value,
        "--nodes" => spec.nodes = Some(value.parse().ok()?),
        "--concurrency" => spec.concurrency = value.parse().ok()?,
        "--rate" => spec.rate = value.parse().ok()?,
        "--keys" => spec.keys = Some(value.parse().ok()?),
        "--values" => spec.values = Some(value.parse().ok()?),
        "--txn-length" => spec.txn_length = Some(value.parse().ok()?),
        "--reads" => spec.reads = Some(value.strip_suffix('%')?.parse().ok()?),
        "--time-limit" => spec.time_limit = Some(Text::from_text(&value)?),
        "--request-timeout" => spec.request_timeout = Text::from_text(&value)?,
        "--recovery-limit" => spec.recovery_limit = Some(Text::from_text(&value)?),
        "--interval" => spec.interval = Some(Text::from_text(&value)?),
        "--target" => {
            (spec.fault_role, spec.fault_target) = match value.split_once(':') {
                Some((role, class)) => (Some(role.to_owned()), Some(class.parse().ok()?)),
                None => match value.parse() {
                    Ok(class) => (None, Some(class)),
                    Err(_) => (Some(value), None),
                },
            };
        }
        "--set" => {
            let (name, value) = value.split_once('=')?;
            spec.settings.push((name.to_owned(), value.to_owned()));
        }
        "--plan" => spec.plan = Some(value.into()),
        "--expect" => spec.expect = Some(value.parse().ok()?),
        "--isolation" => spec.isolation = Some(value.parse().ok()?),
        "--seed" => spec.seed = value.parse().ok()?,
        _ => return None,
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn record(command: &str, is_external: bool) -> TestRecord {
        let file = json!({"file": "my kv.toml", "folder": "/", "text": ""});
        TestRecord {
            command: command.to_owned(),
            system_file: serde_json::from_value(file).ok().filter(|_| is_external),
            maelstrom: command.contains("--maelstrom"),
            ..TestRecord::default()
        }
    }

    #[test]
    fn every_option_of_an_old_command_survives_migration_and_storage() {
        const LIMITS: &str = "--request-timeout 1s500ms --recovery-limit 1m";
        let external = format!(
            "--system 'my kv.toml' --workload txn-append --nemesis kill,wipe --nodes 3 --concurrency 2n --rate 0.5 --keys 2 \
             --values 5 --txn-length 4 --reads 25% --time-limit 1m30s {LIMITS} --interval 2s --target storage:all \
             --network proxies --set a=1 --set 'b=it'\\''s' --plan 'a plan.json' --isolation serializable \
             --seed 18446744073709551615 --stop-on-violation"
        );
        let bundled = format!(
            "--system pbft --workload cas --nemesis traitors --traitor n1=equivocate --traitor n4 --nodes 4 --concurrency 10 \
             --rate 200 {LIMITS} --target leader --env sim --mutant pbft/x --expect regular --seed 1 --unsafe"
        );
        let maelstrom = format!(
            "--maelstrom 'python3 node.py' --workload lin-kv --nemesis none --concurrency 1 --rate 0 {LIMITS} --seed 2"
        );
        for (options, kind) in [
            (external, "external"),
            (bundled, "bundled"),
            (maelstrom, "maelstrom"),
        ] {
            let mut record = record(&format!("perjury test {options}"), kind == "external");
            let spec = TestSpec::of_record(&record).expect("a spec");
            spec.store_in(&mut record);
            let words = |line: &str| shlex::split(line).expect("a command");
            assert!(
                words(&record.command).ends_with(&words(&format!("test {options}"))),
                "{}",
                record.command
            );
            assert!(
                record
                    .spec
                    .as_ref()
                    .is_some_and(|json| json["target"][kind].is_object())
            );
            record.command.clear();
            assert_eq!(TestSpec::of_record(&record), Some(spec));
        }
    }

    #[test]
    fn other_commands_have_no_spec() {
        for command in [
            "PERJURY_SEED=1 cargo test my_store",
            "perjury probe --system raft",
            "perjury test --plan shrunk.json --env sim",
            "perjury test --workload cas --nodes many",
        ] {
            assert_eq!(TestSpec::of_record(&record(command, false)), None, "{command}");
        }
    }
}
