//! One row of the table: a `perjury test` and its expected result.

use perjury_checker::Verdict;
use perjury_results::RunFolder;
use perjury_workloads::GapKind;
use regex::Regex;

use super::needs::Need;
use super::{Outcome, Sandbox, Test};

#[derive(Clone, Copy, Debug)]
pub enum Expected {
    /// Valid, with a valid finding for each of these properties.
    Valid(&'static [&'static str]),
    /// Invalid, with a kind of failure that matches this regular expression.
    Invalid(&'static str),
    Unknown(GapKind),
}

pub const VALID: Expected = Expected::Valid(&[]);

impl Expected {
    pub fn exit_code(self) -> i32 {
        match self {
            Expected::Valid(_) => 0,
            Expected::Invalid(_) => 1,
            Expected::Unknown(_) => 2,
        }
    }
}

pub struct Row {
    pub name: String,
    pub expected: Expected,
    pub seconds: u32,
    /// The options that generate the faults, if there is no plan or a rate is measured.
    pub nemesis: Option<String>,
    pub needs: Vec<Need>,
    arguments: String,
    examples: Vec<&'static str>,
    plan: Option<String>,
    evidence: Option<&'static str>,
    checks_copy: bool,
    edit: Option<[&'static str; 3]>,
    widened_race: Option<[&'static str; 3]>,
    file: Option<(&'static str, &'static str)>,
}

impl Row {
    pub fn new(name: &str, expected: Expected, seconds: u32, arguments: &str) -> Self {
        Row {
            name: name.to_owned(),
            expected,
            seconds,
            nemesis: None,
            needs: Vec::new(),
            arguments: arguments.to_owned(),
            examples: Vec::new(),
            plan: None,
            evidence: None,
            checks_copy: false,
            edit: None,
            widened_race: None,
            file: None,
        }
    }

    pub fn nemesis(mut self, options: &str) -> Self {
        self.nemesis = Some(format!("--nemesis {options}"));
        self
    }

    /// The run needs the files of this folder in `examples/`.
    pub fn example(mut self, name: &'static str) -> Self {
        self.examples.push(name);
        self
    }

    pub fn plan(mut self, plan: String) -> Self {
        self.plan = Some(plan);
        self
    }

    /// The output must match this regular expression. It is for evidence that has no kind, such as a damaged file's name.
    pub fn prints(mut self, pattern: &'static str) -> Self {
        self.evidence = Some(pattern);
        self
    }

    pub fn needs(mut self, need: Need) -> Self {
        self.needs.push(need);
        self
    }

    /// A history's header says how it is checked, so a copy must get the verdict of its run.
    pub fn checks_copy(mut self) -> Self {
        self.checks_copy = true;
        self
    }

    /// Replaces a regular expression in the sandbox's copy of a file.
    pub fn edits(mut self, name: &'static str, pattern: &'static str, replacement: &'static str) -> Self {
        self.edit = Some([name, pattern, replacement]);
        self
    }

    /// Like `edits`, to make a bug show in every run. Rates are measured without it.
    pub fn widens(mut self, name: &'static str, pattern: &'static str, replacement: &'static str) -> Self {
        self.widened_race = Some([name, pattern, replacement]);
        self
    }

    /// Writes a file before the run.
    pub fn with_file(mut self, name: &'static str, text: &'static str) -> Self {
        self.file = Some((name, text));
        self
    }

    pub fn into_test(self, module: &str) -> Test {
        let (name, needs) = (self.name.clone(), self.needs.clone());
        let test = Test::new(module, &name, move |sandbox: &Sandbox| {
            self.prepare(sandbox);
            if let Some([name, pattern, replacement]) = self.widened_race {
                sandbox.edit(name, pattern, replacement);
            }
            let faults = match &self.plan {
                Some(plan) => {
                    sandbox.write("plan.json", plan);
                    "--plan plan.json"
                }
                None => self.nemesis.as_deref().unwrap_or_default(),
            };
            let outcome = self
                .run(sandbox, faults, 1, self.seconds)
                .expect(self.expected.exit_code(), &[]);
            self.check(sandbox, &outcome)
                .map_err(|problem| format!("{problem}:\n{}", outcome.output).into())
        });
        test.needs(&needs)
    }

    pub fn prepare(&self, sandbox: &Sandbox) {
        self.examples.iter().for_each(|name| sandbox.copy_example(name));
        if let Some((name, text)) = self.file {
            sandbox.write(name, text);
        }
        if let Some([name, pattern, replacement]) = self.edit {
            sandbox.edit(name, pattern, replacement);
        }
    }

    pub fn run(&self, sandbox: &Sandbox, faults: &str, seed: u32, seconds: u32) -> Outcome {
        let arguments = &self.arguments;
        sandbox.run(&format!(
            "test {arguments} {faults} --seed {seed} --time-limit {seconds}s --store runs"
        ))
    }

    /// Describes the difference, unless a run with the expected exit code also has the expected evidence.
    pub fn check(&self, sandbox: &Sandbox, outcome: &Outcome) -> Result<(), String> {
        let is_match = |pattern, text: &str| Regex::new(pattern).expect(pattern).is_match(text);
        if let Some(pattern) = self
            .evidence
            .filter(|pattern| !is_match(pattern, &outcome.output))
        {
            return Err(format!("no match for `{pattern}`"));
        }
        let verdict = RunFolder::at(sandbox.path("runs/latest")).verdict();
        let verdict = verdict.expect("it is readable").expect("a verdict");
        let (failures, gaps) = (verdict.failure_kinds(), &verdict.coverage.gap_kinds);
        let is_met = match self.expected {
            Expected::Valid(properties) => properties.iter().all(|property| {
                let mut findings = verdict.findings.iter();
                findings.any(|finding| finding.property == *property && finding.verdict == Verdict::Valid)
            }),
            Expected::Invalid(pattern) => failures.iter().any(|kind| is_match(pattern, kind)),
            Expected::Unknown(gap) => gaps.contains(&gap),
        };
        if !is_met {
            return Err(format!(
                "expected {:?}, found {failures:?} and {gaps:?}",
                self.expected
            ));
        }
        if self.checks_copy {
            sandbox.check_copy(self.expected.exit_code());
        }
        Ok(())
    }
}
