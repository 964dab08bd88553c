//! Parts of scripted stores, and expectations about their runs.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use perjury_runtime::thread;
use regex::Regex;
use serde_json::{Value, json};

use crate::conformance::folder::RUNS;
use crate::conformance::scripted::{Call, Finished, Process, Scripted};
use crate::conformance::simulation::recheck;

pub const USAGE: u8 = 254;

/// It has no fresh keys, whose trial would take much of a run's time.
pub fn correct() -> Scripted {
    Scripted::new(|call| call.execute()).options("--fresh-keys off")
}

pub fn one_node(store: Scripted) -> Scripted {
    store.edit("count = 3", "count = 1")
}

/// One node, and a [driver](Scripted::with_driver).
pub fn driver(
    operations: &'static [&str],
    respond: impl FnMut(&Value) -> Value + Clone + 'static,
) -> Scripted {
    one_node(correct()).with_driver(operations, respond)
}

/// A driver's response.
pub fn ok(value: impl Into<Value>) -> Value {
    json!({"ok": true, "value": value.into()})
}

pub fn sleep(ms: u64) {
    thread::sleep(Duration::from_millis(ms));
}

/// The age of the node that got a request.
pub fn now_ms(call: &Call<'_>) -> u64 {
    call.node.started.elapsed().as_millis() as u64
}

/// Counts an event of the whole cluster, apart from the keys.
pub fn count(node: &Process, event: &str) -> u64 {
    node.count(&format!("#{event}"))
}

/// The first argument of a request.
pub fn argument(call: &Call<'_>) -> Value {
    call.arguments.first().cloned().unwrap_or_default()
}

/// A condition that nodes and commands share.
#[derive(Clone, Default)]
pub struct Flag(Arc<AtomicBool>);

impl Flag {
    /// Returns the previous value.
    pub fn set(&self, value: bool) -> bool {
        self.0.swap(value, Relaxed)
    }

    pub fn is_set(&self) -> bool {
        self.0.load(Relaxed)
    }

    /// The current process runs a function once this is set, and clears it.
    pub fn when_set(&self, run: impl FnOnce() + Send + 'static) {
        let flag = self.clone();
        thread::spawn(move || {
            while !flag.set(false) {
                sleep(10);
            }
            run();
        });
    }
}

impl Scripted {
    /// Adds lines to `[node]`.
    pub(super) fn with_node(self, lines: &str) -> Self {
        self.edit("[node]", &format!("[node]\n{lines}"))
    }

    pub(super) fn with_start(mut self, run: impl Fn(&Process) + Send + Sync + 'static) -> Self {
        self.on_start = Arc::new(run);
        self
    }

    /// `PROGRAM WORD…` prints what the function returns, and exits with its code.
    pub(super) fn with_command(mut self, run: impl Fn(&[&str]) -> (u8, String) + 'static) -> Self {
        self.program = Rc::new(move |words, stdio| {
            let (code, output) = run(&Vec::from_iter(words.iter().map(String::as_str)));
            output.lines().for_each(|line| (stdio.write)(line.to_owned()));
            Ok(code)
        });
        self
    }

    /// Expects an exit code, also from the stored run, and a [kind](kinds) for each of these regular expressions.
    #[track_caller]
    pub(super) fn gets(self, exit_code: u8, expected: &[&str]) -> Finished {
        let finished = self.run().expect("a run").expect(exit_code, &[]);
        let kinds = kinds(&finished);
        for pattern in expected {
            let pattern = Regex::new(&format!("^(?:{pattern})$")).expect("a valid pattern");
            let is_found = kinds.iter().any(|kind| pattern.is_match(kind));
            assert!(is_found, "no {pattern} in {kinds:?}:\n{}", finished.output);
        }
        if let Some(code) = finished.folder.simulated_run.as_ref().and_then(recheck) {
            assert_eq!(
                code,
                i32::from(exit_code),
                "the stored run differs:\n{}",
                finished.output
            );
        }
        finished
    }

    #[track_caller]
    pub(super) fn gets_usage_error(self, pattern: &str) {
        self.run().expect("a run").expect(USAGE, &[pattern]);
    }

    #[track_caller]
    pub(super) fn try_gets(self, exit_code: u8, patterns: &[&str]) -> Finished {
        self.try_file().expect("a trial").expect(exit_code, patterns)
    }
}

impl Finished {
    #[track_caller]
    pub(super) fn prints(self, patterns: &[&str]) -> Self {
        let exit_code = self.exit_code;
        self.expect(exit_code, patterns)
    }

    #[track_caller]
    pub(super) fn omits(self, text: &str) -> Self {
        assert!(!self.output.contains(text), "{text:?} in:\n{}", self.output);
        self
    }

    /// A file of the stored run.
    pub(super) fn stored(&self, name: &str) -> String {
        self.folder.read(format!("{RUNS}/latest/{name}"))
    }

    /// As hunts name them.
    pub(super) fn failure_kinds(&self) -> Vec<String> {
        let run = self.folder.simulated_run.as_ref();
        let verdict = run.and_then(|run| run.folder.verdict().expect("a valid verdict"));
        verdict.map(|verdict| verdict.failure_kinds()).unwrap_or_default()
    }

    pub(super) fn verdict(&self) -> Value {
        serde_json::from_str(&self.stored("verdict.json")).unwrap_or_default()
    }
}

/// The anomalies, system failures, gaps, harness errors and excuses as `verdict.json` names them, findings such as `valid logs`,
/// and failures as hunts name them.
fn kinds(finished: &Finished) -> Vec<String> {
    let verdict = finished.verdict();
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut kinds = finished.failure_kinds();
    for finding in items(&verdict["findings"]) {
        kinds.push(format!(
            "{} {}",
            text(&finding["verdict"]),
            text(&finding["property"])
        ));
    }
    for list in [&verdict["coverage"]["gap_kinds"], &verdict["harness_error_kinds"]] {
        kinds.extend(items(list).iter().map(text));
    }
    for (list, field) in [
        ("anomalies", "kind"),
        ("system_failures", "kind"),
        ("excused", "excuse"),
    ] {
        kinds.extend(items(&verdict[list]).iter().map(|item| text(&item[field])));
    }
    kinds
}
