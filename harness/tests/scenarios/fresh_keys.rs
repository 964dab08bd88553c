//! Fresh keys in `perjury replay`.

use std::fs;

use libtest_mimic::{Failed, Trial};

use crate::needs::Need::Python;
use crate::sandbox::Sandbox;
use crate::scenario;

const STORE: &str = "--system store.toml --nodes 1 --rate 50";

pub fn trials() -> [Trial; 1] {
    [scenario("fresh-keys::replay", &[Python], replay)]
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
    Ok(())
}
