//! Fresh keys in `perjury replay`.

use crate::framework::Sandbox;

const STORE: &str = "--system store.toml --nodes 1 --rate 50";

tests! {
    [Python]: replay;
}

/// A replay has fresh keys only if its record says so, which those of earlier versions do not.
fn replay(sandbox: &Sandbox) {
    sandbox.copy_example("store");
    let has_fresh_keys = |arguments: &str| {
        sandbox.expect(&format!("{arguments} --store runs"), 0, &[]);
        sandbox.read("runs/latest/history.jsonl").contains("new0")
    };
    assert!(has_fresh_keys(&format!("test {STORE} -t 2s --seed 1")));
    assert!(has_fresh_keys("replay latest"));
    sandbox.edit("runs/latest/test.json", r#",\s*"fresh_keys":\s*true"#, "");
    assert!(!has_fresh_keys("replay latest"));
}
