//! Scenarios for fresh keys: they reveal lost writes, and a store with a fixed set of keys passes.

use std::fs;

use libtest_mimic::{Failed, Trial};

use crate::needs::Need::Python;
use crate::row::Expected::Invalid;
use crate::row::{Row, VALID};
use crate::sandbox::Sandbox;
use crate::scenario;

const STORE: &str = "--system store.toml --nodes 1 --rate 200";

/// A compaction that forgets old keys with only one write. Contended keys never show it.
const FORGETS: &str = r#"self.writes = getattr(self, "writes", {})
        self.writes.setdefault(key, []).append(int(value))
        if value == "80":
            for old, values in self.writes.items():
                if len(values) == 1 and values[0] <= 60:
                    del self.values[old]
        $0"#;

/// A loss that occurs once, so that the trial would use it up.
const FIRST_FLUSH: &str = r#"if len(self.values) == 8 and not hasattr(self, "flushed"):
            self.flushed, self.values = True, {}
        $0"#;

const CRASHES: &str = "if key[:1] != 'k' and body: __import__('os')._exit(3)\n        $0";

#[rustfmt::skip]
pub fn rows() -> [Row; 11] {
    let row = |name: &str, expected, arguments: &str| {
        Row::new(&format!("fresh-keys::{name}"), expected, 4, &format!("{STORE} {arguments}")).nemesis("none").needs(Python)
    };
    let forgets = |row: Row| row.edits("store.py", r"with self\.file\.open", FORGETS);
    let fixed = |name, code| {
        row(name, VALID, "").edits("store.py", r#"if kind == "health""#, code).prints("starting again without fresh keys")
    };
    [
        forgets(row("lost-write", Invalid("^linearizability"), "")).prints("(?s)An acknowledged write was lost.*found no value: a lost write").checks_copy(),
        forgets(row("off", VALID, "--fresh-keys off")).prints("rerun .* --fresh-keys off"),
        forgets(row("explicit-keys", VALID, "--keys 3")),
        row("first-flush", Invalid("^linearizability"), "").edits("store.py", r"with self\.file\.open", FIRST_FLUSH),
        fixed("ignores-others", "if key[:1] != 'k' and body: kind = 'health'\n        $0"),
        fixed("maps-others", "if key[:1] != 'k': key = 'k0'\n        $0"),
        fixed("rejects-others", "if key[:1] != 'k' and body: return self.send_error(400)\n        $0"),
        row("declared", VALID, "").edits("store.toml", r"\[node\]", "$0\nfixed_keys = true").widens("store.py", r#"if kind == "health""#, CRASHES).prints("No violations found[^\n]*\n  ✓"),
        row("required", Invalid("^node crashed"), "--fresh-keys on").edits("store.py", r#"if kind == "health""#, CRASHES),
        row("auto", VALID, "--keys 3 --fresh-keys auto").edits("store.py", r#"if kind == "health""#, CRASHES).prints("(?s)Allowed \\d+ times?: node crashed.*--fresh-keys auto"),
        fixed("crashes", CRASHES),
    ]
}

pub fn trials() -> [Trial; 3] {
    [
        scenario("fresh-keys::late-crash", &[Python], |sandbox| {
            late_failure(sandbox, "__import__('os')._exit(3)", "n1 crashed unexpectedly")
        }),
        scenario("fresh-keys::late-hang", &[Python], |sandbox| {
            late_failure(
                sandbox,
                "threading.Event().wait()",
                "failed the trial of fresh keys",
            )
        }),
        scenario("fresh-keys::replay", &[Python], replay),
    ]
}

fn late_failure(sandbox: &Sandbox, statement: &str, pattern: &str) -> Result<(), Failed> {
    // The store acknowledges the writes, so its keys are not fixed.
    let code = format!("if key[:3] == 'new' and not body: {statement}\n        $0");
    sandbox.edit("store.py", r#"if kind == "health""#, &code)?;
    let outcome = sandbox.perjury(&format!("test {STORE} -t 2s --recovery-limit 3s"))?;
    let is_excused = outcome.output.contains("The control node was overloaded");
    outcome.expect(if is_excused { 2 } else { 1 }, &[pattern])
}

/// A replay has fresh keys only if its record says so, which those of earlier versions do not.
fn replay(sandbox: &Sandbox) -> Result<(), Failed> {
    let has_fresh_keys = |arguments: &str| -> Result<bool, Failed> {
        sandbox
            .perjury(&format!("{arguments} --store runs"))?
            .expect(0, &[])?;
        Ok(fs::read_to_string(sandbox.path("runs/latest/history.jsonl"))?.contains("new0"))
    };
    assert!(has_fresh_keys(&format!("test {STORE} -t 2s --seed 1"))?);
    assert!(has_fresh_keys("replay latest")?);
    sandbox.edit("runs/latest/test.json", r#",\s*"fresh_keys":\s*true"#, "")?;
    assert!(!has_fresh_keys("replay latest")?);
    sandbox
        .perjury(&format!("test {STORE} --fresh-keys on --expect eventual"))?
        .expect(254, &["--fresh-keys does not apply"])
}
