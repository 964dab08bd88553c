//! One row of the table: a `perjury test`, its expected result, and when it is retried.

use std::fs::{self, File};
use std::sync::Arc;

use libtest_mimic::{Failed, Trial};

use crate::needs::Need;
use crate::retries::{Attempts, Retries};
use crate::sandbox::Sandbox;
use crate::{scenario, sized};

pub const VALID: i32 = 0;
pub const INVALID: i32 = 1;
pub const UNKNOWN: i32 = 2;

#[derive(Clone, Default)]
pub struct Row {
    pub name: String,
    pub arguments: String,
    pub exit: i32,
    /// The seed, if it is not random, and the time limit in seconds of each attempt.
    pub attempts: Vec<(Option<u32>, u32)>,
    patterns: Vec<&'static str>,
    needs: Vec<Need>,
    usual_attempts: usize,
    checks_copy: bool,
    edit: Option<(&'static str, &'static str)>,
    files: Vec<(&'static str, &'static str)>,
}

impl Row {
    pub fn new(name: String, arguments: String, exit: i32, attempts: Vec<(Option<u32>, u32)>) -> Self {
        Row {
            name,
            arguments,
            exit,
            attempts,
            usual_attempts: 1,
            ..Row::default()
        }
    }

    /// The output must match this regular expression.
    pub fn prints(mut self, pattern: &'static str) -> Self {
        self.patterns.push(pattern);
        self
    }

    pub fn needs(mut self, need: Need) -> Self {
        self.needs.push(need);
        self
    }

    /// Adds options at the default size, except those that the row already has.
    pub fn small(mut self, options: &str) -> Self {
        for option in sized(options, "").split("--").skip(1) {
            let name = option.split(' ').next().unwrap_or(option);
            if !self.arguments.contains(&format!("--{name} ")) {
                self.arguments += &format!(" --{option}");
            }
        }
        self
    }

    /// More attempts than these cause a warning. The default is 1.
    pub fn usually(mut self, attempts: usize) -> Self {
        self.usual_attempts = attempts;
        self
    }

    /// A history's header says how it is checked, so a copy must get the verdict of its run.
    pub fn checks_copy(mut self) -> Self {
        self.checks_copy = true;
        self
    }

    /// Replaces a regular expression in the system file.
    pub fn edits(mut self, pattern: &'static str, replacement: &'static str) -> Self {
        self.edit = Some((pattern, replacement));
        self
    }

    /// Writes a file before the run.
    pub fn with_file(mut self, name: &'static str, text: &'static str) -> Self {
        self.files.push((name, text));
        self
    }

    pub fn into_trial(self, retries: Arc<Retries>) -> Trial {
        let (name, needs) = (self.name.clone(), self.needs.clone());
        scenario(&name, &needs, move |sandbox| {
            let mut misses = Vec::new();
            let result = self.run(sandbox, &mut misses);
            retries.record(Attempts {
                row: self.name,
                has_bug: self.exit == INVALID,
                usual: self.usual_attempts,
                misses,
            });
            result
        })
    }

    fn run(&self, sandbox: &Sandbox, misses: &mut Vec<String>) -> Result<(), Failed> {
        for (name, text) in &self.files {
            fs::write(sandbox.path(name), text)?;
        }
        if let Some((pattern, replacement)) = self.edit {
            let name = self.arguments.split(' ').find(|word| word.ends_with(".toml"));
            let path = sandbox.path(name.ok_or("the row has no system file")?);
            let text = fs::read_to_string(&path)?;
            let edited = regex::Regex::new(pattern)?.replace(&text, replacement);
            assert_ne!(edited, text, "the system file does not match {pattern}");
            fs::write(path, &*edited)?;
        }
        let outcome = loop {
            let (seed, seconds) = self.attempts[misses.len()];
            let seed = seed.map(|seed| format!("--seed {seed}")).unwrap_or_default();
            let outcome = sandbox.perjury(&format!(
                "test {} {seed} --time-limit {seconds}s --store runs",
                self.arguments
            ))?;
            // A run may cover too little or miss the bug. A false positive or a harness error is final.
            let may_retry = outcome
                .exit
                .is_some_and(|exit| [VALID, UNKNOWN, self.exit].contains(&exit));
            match outcome.mismatch(self.exit, &self.patterns) {
                Some(miss) if may_retry && misses.len() + 1 < self.attempts.len() => misses.push(miss),
                _ => break outcome,
            }
        };
        outcome.expect(self.exit, &self.patterns)?;
        if self.checks_copy {
            let history = File::open(sandbox.path("runs/latest/history.jsonl"))?;
            sandbox
                .run(sandbox.command("perjury", "check -").stdin(history))?
                .expect(self.exit, &[])?;
        }
        Ok(())
    }
}
