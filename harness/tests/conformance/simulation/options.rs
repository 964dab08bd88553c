//! Reads the options that the tests give to `perjury test`. The comparison with real runs checks that the result is the same.

use std::path::Path;

use perjury_engine::{Target, TestSpec};
use perjury_inject::net::NetworkKind;

/// # Panics
/// If an option is unknown or invalid.
pub fn parse(line: &str, folder: &Path) -> TestSpec {
    let (mut system, mut network) = (String::new(), None);
    let mut spec = TestSpec::new(Target::Bundled(Default::default()), 0);
    (spec.default_load.concurrency, spec.default_load.rate) = (true, true);
    let mut words = line
        .strip_prefix("test")
        .expect("the command `test`")
        .split_whitespace();
    while let Some(option) = words.next() {
        match option {
            "--restart-crashed" => spec.restart_crashed = true,
            "--overlap" => spec.overlap = true,
            "--stop-on-violation" => spec.stop_on_violation = true,
            "--bursts" => spec.load.bursts = Some(1),
            "--system" => system = folder.join(words.next().expect("a file")).display().to_string(),
            "--network" => {
                network = words
                    .next()
                    .and_then(NetworkKind::find_by_name)
                    .map(NetworkKind::name)
            }
            "--plan" => spec.plan = words.next().map(|name| folder.join(name)),
            _ => {
                let result = words.next().and_then(|value| set(&mut spec, option, value));
                result.unwrap_or_else(|| panic!("cannot read {option} in: {line}"));
            }
        }
    }
    spec.target = Target::External { system, network };
    spec
}

fn set(spec: &mut TestSpec, option: &str, value: &str) -> Option<()> {
    let time = || humantime::parse_duration(value).ok();
    let scaled = |unit: &str, factor: u32| Some(value.strip_suffix(unit)?.parse::<u32>().ok()? * factor);
    match option {
        "--workload" | "-w" => spec.workload = Some(value.to_owned()),
        "--nemesis" | "-n" => value.clone_into(&mut spec.nemesis),
        "--combine" => {
            spec.ingredients = value
                .split(',')
                .map(|name| name.parse().ok())
                .collect::<Option<_>>()?
        }
        "--election-time" => spec.election_time = Some(time()?),
        "--watch-time" => spec.load.watch_ms = Some(time()?.as_millis() as u32),
        "--seed" => spec.seed = value.parse().ok()?,
        "--nodes" => spec.nodes = Some(value.parse().ok()?),
        "--concurrency" | "-c" => {
            (spec.concurrency, spec.default_load.concurrency) = (value.parse().ok()?, false)
        }
        "--rate" => (spec.rate, spec.default_load.rate) = (value.parse().ok()?, false),
        "--keys" => spec.keys = Some(value.parse().ok()?),
        "--expect" => spec.expect = Some(value.parse().ok()?),
        "--isolation" => spec.isolation = Some(value.parse().ok()?),
        "--time-limit" | "-t" => spec.time_limit = Some(time()?),
        "--request-timeout" => spec.request_timeout = time()?,
        "--recovery-limit" => spec.recovery_limit = Some(time()?),
        "--interval" => spec.interval = Some(time()?),
        "--set" => spec.settings.push(
            value
                .split_once('=')
                .map(|(name, value)| (name.into(), value.into()))?,
        ),
        "--target" => match value.parse() {
            Ok(class) => spec.fault_target = Some(class),
            Err(_) => spec.fault_role = Some(value.to_owned()),
        },
        "--fresh-keys" => {
            (spec.load.fresh_keys, spec.load.requires_fresh_keys) = (Some(value != "off"), value == "on");
        }
        "--value-size" => spec.load.value_size = Some(scaled("KiB", 1024)?),
        "--cold-keys" => spec.load.cold_keys = Some(scaled("", 1)?),
        "--deletes" => spec.load.deletes = Some(scaled("%", 10)?),
        "--aborts" => spec.load.aborts = Some(scaled("%", 10)?),
        "--reconnects" => spec.load.reconnects = Some(scaled("%", 10)?),
        "--txn-pause" => spec.load.txn_pause_ms = Some(scaled("ms", 1)?),
        _ => return None,
    }
    Some(())
}
