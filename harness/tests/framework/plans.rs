//! Fault plans for the rows, as `--plan` reads them.

use serde_json::{Value as Json, json};

/// Injects each fault at the first time and heals it at the second, in milliseconds.
pub fn plan(faults: impl IntoIterator<Item = (u64, u64, Json)>) -> String {
    let mut steps = Vec::new();
    for (id, (inject_ms, heal_ms, fault)) in (1..).zip(faults) {
        steps.push(json!({"at_ms": inject_ms, "id": id, "inject": fault}));
        steps.push(json!({"at_ms": heal_ms, "id": id, "heal": true}));
    }
    steps.sort_by_key(|step| step["at_ms"].as_u64());
    json!({"steps": steps}).to_string()
}

/// One short fault, late enough for every node to have data.
pub fn once(fault: Json) -> String {
    plan([(1500, 2000, fault)])
}

/// A fault of this kind at the nodes in a list such as `n1,n2`, with more fields.
pub fn fault(kind: &str, nodes: &str, mut fields: Json) -> Json {
    fields["kind"] = kind.into();
    fields["target"] = json!({"nodes": Vec::from_iter(nodes.split(','))});
    fields
}

pub fn kill(nodes: &str) -> Json {
    fault("kill", nodes, json!({"crash": "kill"}))
}

pub fn partition(shape: Json) -> Json {
    json!({"kind": "partition", "shape": shape})
}

pub fn external(nodes: &str, action: Json) -> Json {
    fault("external", nodes, json!({"action": action}))
}

/// A fault that the system file defines, at n1.
pub fn custom(name: &str, stopped: bool) -> Json {
    external("n1", json!({"defined": {"name": name, "stopped": stopped}}))
}

pub fn failpoint(effect: &str, hold_ms: u64, points: &[&str]) -> Json {
    external(
        "n1",
        json!({"failpoint": {"effect": effect, "hold_ms": hold_ms, "at": points}}),
    )
}
