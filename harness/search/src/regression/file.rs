//! The format of a regression file. It is JSON, and `--plan` accepts it too.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use perjury_clients::protocol::secrets::REDACTED;
use perjury_engine::{Error, Events, Result, Target, TestSpec};
use perjury_nemesis::Plan;
use perjury_results::crash_states::CrashFocus;
use perjury_verdict::regression::{ALLOWABLE_GAPS, Rate, RequiredCoverage};
use perjury_workloads::table::Step;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tempfile::{NamedTempFile, TempPath};

use super::paths;
use crate::files::{focus_json, plan_json, program_json};

/// The key of the format's version.
const FORMAT_KEY: &str = "perjury_regression";
const FORMAT: u64 = 3;

/// The fields of a spec that have their own key, or belong to a single run.
const NOT_OPTIONS: [&str; 8] = [
    "target",
    "settings",
    "plan",
    "seed",
    "name",
    "rerun",
    "expected_by",
    "keep_data_mb",
];

/// A test that reproduced a failure, without anything that ties it to one machine or build.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RegressionFile {
    perjury_regression: u64,
    /// The kind of the failure.
    pub failure: String,
    pub reproduced: Rate,
    pub coverage: RequiredCoverage,
    target: Target,
    /// `None` for a value that has to be given again.
    #[serde(default)]
    pub settings: BTreeMap<String, Option<String>>,
    options: Map<String, Value>,
    plan: Plan,
    /// The steps of the workload `table`.
    #[serde(default)]
    pub program: Vec<Step>,
    #[serde(default)]
    pub crash_focus: Option<CrashFocus>,
}

/// Whether a file is meant to be a regression file.
pub fn is_regression_file(path: &Path) -> bool {
    std::fs::read_to_string(path).is_ok_and(|text| text.contains(&format!("\"{FORMAT_KEY}\"")))
}

impl RegressionFile {
    /// The file for a test in the working directory. `spec` must be redacted. What is left out goes to `events`.
    pub fn new(
        spec: &TestSpec,
        plan: Plan,
        failure: &str,
        reproduced: Rate,
        coverage: RequiredCoverage,
        events: &Events,
    ) -> Result<Self> {
        let project = std::env::current_dir()?;
        let (mut target, mut system_dir) = (spec.target.clone(), project.clone());
        match &mut target {
            Target::External { system, .. } => {
                system_dir = paths::system_dir(system)?;
                *system = paths::portable_system(system, &project);
            }
            Target::Maelstrom { program } => *program = paths::portable_command(program, &project),
            Target::Bundled(_) => {}
        }
        if target != spec.target {
            events.note(format_args!(
                "the regression file names the system as {}",
                target.name()
            ));
        }
        let portable = |(name, value): &(String, String)| {
            let value = paths::portable_setting(value, &system_dir, &project);
            (name.clone(), value.filter(|value| !value.contains(REDACTED)))
        };
        let settings: BTreeMap<_, _> = spec.settings.iter().map(portable).collect();
        for (name, _) in settings.iter().filter(|(_, value)| value.is_none()) {
            events.note(format_args!(
                "the regression file omits the value of {name}, a credential or an absolute path; set it when you run the file"
            ));
        }
        let mut options = fields_of(spec);
        let defaults = fields_of(&TestSpec::new(target.clone(), 0));
        options.retain(|name, value| {
            let is_off = (*value == false || *value == "none") && defaults.get(name) == Some(value);
            !is_off && !NOT_OPTIONS.contains(&name.as_str())
        });
        Ok(RegressionFile {
            perjury_regression: FORMAT,
            failure: paths::portable_kind(failure),
            reproduced,
            coverage,
            target,
            settings,
            options,
            plan,
            program: Vec::new(),
            crash_focus: None,
        })
    }

    /// A temporary file with its plan, in which every step comes later.
    pub fn delayed_plan(&self, delay: Duration) -> Result<TempPath> {
        let mut plan = self.plan.clone();
        for step in &mut plan.steps {
            step.at_ms += delay.as_millis() as u64;
        }
        let mut file = NamedTempFile::new()?;
        file.write_all(plan_json(&plan, &self.program, self.crash_focus.as_ref())?.as_bytes())?;
        Ok(file.into_temp_path())
    }

    /// Makes it a test of crash states.
    pub fn set_crash_focus(&mut self, focus: CrashFocus) {
        self.crash_focus = Some(CrashFocus {
            failure: self.failure.clone(),
            ..focus
        });
    }

    /// Its text, with a line for each key and each step.
    pub fn to_text(&self) -> Result<String> {
        let mut json = serde_json::to_value(self).map_err(Error::harness)?;
        remove_nulls(&mut json["target"]);
        let keys = [
            FORMAT_KEY,
            "failure",
            "reproduced",
            "coverage",
            "target",
            "settings",
            "options",
        ];
        let lines = keys.map(|key| format!("  \"{key}\": {},\n", json[key]));
        let plan = plan_json(&self.plan, &[], None)?.trim_end().to_owned()
            + &program_json(&self.program)
            + &focus_json(self.crash_focus.as_ref());
        let plan = plan.replace('\n', "\n  ");
        Ok(format!("{{\n{}  \"plan\": {plan}\n}}\n", lines.concat()))
    }

    /// Reads a file. Also returns its test, still without settings and plan.
    pub fn parse(bytes: &[u8]) -> Result<(Self, TestSpec), String> {
        let text = std::str::from_utf8(bytes)
            .ok()
            .filter(|text| !text.contains('\0'));
        let text = text
            .ok_or("the file is not UTF-8; save it with that encoding")?
            .trim_start_matches('\u{feff}');
        let json: Value = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
        match json.get(FORMAT_KEY) {
            Some(version) if (1..=FORMAT).any(|known| *version == known) => {}
            Some(version) => {
                return Err(format!(
                    "the file has format {version}, but this version of Perjury reads formats up to {FORMAT}"
                ));
            }
            None => {
                return Err(format!(
                    "not a regression file: it has no \"{FORMAT_KEY}\"\nhint: `perjury shrink RUN --regression FILE` writes one"
                ));
            }
        }
        let file: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if !(1..=file.reproduced.runs).contains(&file.reproduced.failures) {
            return Err(
                "\"reproduced\" needs at least one failure, and no more failures than runs".to_owned(),
            );
        }
        if file.coverage.effective_faults > file.plan.faults().count() {
            return Err("\"effective_faults\" exceeds the number of faults in the plan".to_owned());
        }
        if !file
            .coverage
            .allowed_gaps
            .iter()
            .all(|gap| ALLOWABLE_GAPS.contains(gap))
        {
            return Err(format!(
                "\"allowed_gaps\" may contain only {}",
                serde_json::json!(ALLOWABLE_GAPS)
            ));
        }
        let mut fields = fields_of(&TestSpec::new(file.target.clone(), 0));
        let mut spec = TestSpec::new(file.target.clone(), 0);
        // One at a time, so that an error can name its option.
        for (name, value) in &file.options {
            fields.insert(name.clone(), value.clone());
            spec = TestSpec::deserialize(&Value::Object(fields.clone()))
                .map_err(|error| format!("option {name:?}: {error}"))?;
            if NOT_OPTIONS.contains(&name.as_str()) || is_dropped(value, fields_of(&spec).get(name)) {
                return Err(format!("unknown option {name:?}: {value}"));
            }
        }
        if is_dropped(&json["target"], fields.get("target")) {
            return Err(format!("unknown key in \"target\": {}", json["target"]));
        }
        if [spec.nodes.map(u32::from), spec.keys, spec.values, spec.txn_length].contains(&Some(0)) {
            return Err("the options nodes, keys, values and txn_length must be at least 1".to_owned());
        }
        Ok((file, spec))
    }
}

fn fields_of(spec: &TestSpec) -> Map<String, Value> {
    // Only the plan's path could fail to serialize.
    let mut json = serde_json::to_value(TestSpec {
        plan: None,
        ..spec.clone()
    })
    .unwrap_or_default();
    remove_nulls(&mut json);
    json.as_object().cloned().unwrap_or_default()
}

fn remove_nulls(json: &mut Value) {
    if let Value::Object(fields) = json {
        fields.retain(|_, value| !value.is_null());
        fields.values_mut().for_each(remove_nulls);
    }
}

/// Whether reading lost a part of `given`. A spec skips unknown keys, so that it can be read from the runs of later versions.
fn is_dropped(given: &Value, read: Option<&Value>) -> bool {
    match given {
        Value::Object(fields) => fields
            .iter()
            .any(|(name, value)| is_dropped(value, read.and_then(|read| read.get(name)))),
        Value::Null | Value::Bool(false) => false,
        _ => read.is_none(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use perjury_nemesis::{Options, stream};
    use rand::RngExt;

    use super::*;

    fn generated(seed: u64) -> (RegressionFile, TestSpec) {
        let mut rng = stream(seed, "test");
        let target = Target::External {
            system: "./kv.toml".to_owned(),
            network: rng.random_bool(0.5).then_some("proxies"),
        };
        let mut spec = TestSpec {
            keys: Some(rng.random_range(1..99)),
            time_limit: Some(Duration::from_millis(rng.random_range(1..99_000))),
            crash_states: None,
            earlier_crashes: Default::default(),
            restart_crashed: rng.random_bool(0.5),
            stop_on_violation: rng.random_bool(0.5),
            ..TestSpec::new(target, 0)
        };
        spec.load.cold_keys = rng.random_bool(0.5).then_some(7);
        let plan = perjury_nemesis::plan(
            &"partition,kill".parse().unwrap(),
            &Options::new(3, 9_000),
            &mut rng,
        );
        let coverage = RequiredCoverage {
            no_fresh_keys: false,
            effective_faults: 1,
            operations: seed,
            allowed_gaps: ALLOWABLE_GAPS.into(),
        };
        let rate = Rate {
            failures: 9,
            runs: 10,
        };
        let file = RegressionFile::new(
            &spec,
            plan.unwrap(),
            "a \"kind\"\n",
            rate,
            coverage,
            &Events::default(),
        );
        let mut file = file.unwrap();
        if seed.is_multiple_of(2) {
            let crash = serde_json::json!({"kind": "tear", "after": "write \"#\".log", "before": null});
            let focus = serde_json::json!({"failure": "", "crashes": [crash], "images": 4, "image_ms": 9});
            file.set_crash_focus(CrashFocus::parse(&focus).unwrap());
        }
        (file, spec)
    }

    #[test]
    fn a_file_is_read_back_unchanged_and_damage_causes_no_panic() {
        for seed in 0..200 {
            let written = generated(seed);
            let text = written.0.to_text().unwrap();
            let mut bytes = format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes();
            assert_eq!(RegressionFile::parse(&bytes), Ok(written), "{seed}");
            let mut rng = stream(seed, "damage");
            let at = rng.random_range(0..text.len());
            assert!(RegressionFile::parse(&bytes[..at]).is_err(), "{seed}");
            bytes[at] = rng.random_range(b' '..b'~');
            let _ = RegressionFile::parse(&bytes);
        }
    }

    #[test]
    fn mistakes_are_named() {
        let text = generated(1).0.to_text().unwrap();
        for (old, new, message) in [
            ("regression\": 3", "regression\": 4", "format 4"),
            ("perjury_regression", "x", "not a regression file"),
            ("\"keys\"", "\"kyes\"", "unknown option \"kyes\""),
            ("\"keys\"", "\"seed\"", "unknown option \"seed\""),
            ("\"1s\"", "\"soon\"", "request_timeout"),
            ("\"system\"", "\"net\":1,\"system\"", "unknown key"),
            ("\"failures\":9", "\"failures\":0", "at least one failure"),
            ("\"keys\"", "\"values\":0,\"keys\"", "at least 1"),
            ("no-failover", "fault-without-effect", "may contain only"),
        ] {
            let error = RegressionFile::parse(text.replace(old, new).as_bytes()).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }
}
