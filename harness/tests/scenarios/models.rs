//! Scenarios for `[model.NAME]`, `create` and `integrity_interval`, on the service in `examples/models`.

use std::fs;

use libtest_mimic::{Failed, Trial};

use crate::needs::Need::{Fuse, Python};
use crate::plans::{kill, once};
use crate::row::Expected::Invalid;
use crate::row::{Row, VALID};
use crate::sandbox::Sandbox;
use crate::scenario;

const MODELS: [&str; 8] = [
    "booking",
    "bounded-queue",
    "hash",
    "inventory",
    "names",
    "transfer",
    "versioned",
    "wallet",
];
const TEST: &str = "test --system wallet.toml -t 2s --rate 100 --request-timeout 5s --recovery-limit 6s";
const USAGE: i32 = 254;

pub fn rows() -> impl Iterator<Item = Row> {
    MODELS.into_iter().flat_map(|model| {
        [("none", VALID), ("race", Invalid("^linearizability"))].map(|(bug, expected)| {
            let arguments = format!("--system {model}.toml --rate 100 --request-timeout 5s --set bug={bug}");
            let row = Row::new(&format!("models::{model}::{bug}"), expected, 3, &arguments);
            row.nemesis("none").needs(Python).checks_copy()
        })
    })
}

pub fn trials() -> Vec<Trial> {
    vec![
        scenario("models::wrong-model", &[Python], wrong_model),
        scenario("models::mistakes", &[Python], mistakes),
        scenario("models::never-succeeds", &[Python], never_succeeds),
        scenario("models::built-in-workload", &[Python], built_in_workload),
        scenario("models::misleading-names", &[Python], misleading_names),
        scenario("models::forgotten-ids", &[Python], forgotten_ids),
        scenario("models::late-routes", &[Python], late_routes),
        scenario("models::driver", &[Python], driver),
        scenario("models::crash-states", &[Python, Fuse], crash_states),
        scenario("models::integrity", &[Python], integrity_under_load),
    ]
}

fn wrong_model(sandbox: &Sandbox) -> Result<(), Failed> {
    sandbox
        .perjury("try wallet.toml")?
        .expect(0, &["agrees with the model wallet"])?;
    sandbox.edit("wallet.toml", "balance >= n", "balance > n")?;
    let parts = [
        "disagree",
        "state: the balance was",
        "wallet.toml:6",
        "POST /objects/.*/take",
        "200",
    ];
    sandbox.perjury("try wallet.toml")?.expect(USAGE, &parts)?;
    sandbox.perjury(TEST)?.expect(2, &parts)?;
    sandbox
        .perjury("hunt --system wallet.toml --jobs 1")?
        .expect(2, &["wallet under none", "1 run in", "disagree"])
}

fn mistakes(sandbox: &Sandbox) -> Result<(), Failed> {
    let file = fs::read_to_string(sandbox.path("wallet.toml"))?;
    for (right, wrong, message) in [
        (
            "balance - n",
            "balanse - n",
            "wallet.toml:6: .*unknown variable balanse",
        ),
        ("refused ", "fail ", "wallet.toml:12: .*needs `refused`"),
        (
            "{{ id }}/add",
            "1/add",
            "wallet.toml:11: .*does not address the object",
        ),
        ("keep.id", "keep.n", "already defined"),
        ("model.wallet", "model.bank", "another workload"),
        (
            "[client]",
            "[client]\npromises = 'eventual'",
            "only linearizability",
        ),
    ] {
        fs::write(sandbox.path("wallet.toml"), file.replace(right, wrong))?;
        sandbox.perjury(TEST)?.expect(USAGE, &[message])?;
    }
    Ok(())
}

fn never_succeeds(sandbox: &Sandbox) -> Result<(), Failed> {
    sandbox.edit("wallet.toml", r"\[1, 2, 3\], when", "[1000], when")?;
    sandbox.perjury(TEST)?.expect(2, &["no `withdraw` succeeded"])
}

/// These tokens are no credentials, a slice addresses the object, and a refused connection is no refusal.
fn misleading_names(sandbox: &Sandbox) -> Result<(), Failed> {
    let file = fs::read_to_string(sandbox.path("wallet.toml"))?
        .replace("keep.id", "keep.token")
        .replace("{{ id }}", "{{ (token|string)[0:] }}")
        .replace("balance = 0", "balance = 0, secret = 'balance'")
        .replace("== 409", "== 409 or 'refused' in text");
    fs::write(sandbox.path("wallet.toml"), file)?;
    let test = TEST.replace("-t 2s", "-t 5s --nemesis kill --seed 1");
    sandbox.perjury(&test)?.expect(0, &["for the model wallet"])
}

const KILLS: &str =
    "test --system inventory.toml -t 8s --nodes 1 --nemesis kill --interval 2s --seed 1 --request-timeout 5s";

/// Objects sell out, and the service keeps its request IDs in memory.
fn forgotten_ids(sandbox: &Sandbox) -> Result<(), Failed> {
    sandbox.edit("inventory.toml", r"restock = \{.*", "")?;
    sandbox.edit("inventory.toml", "restock = '.*", "")?;
    sandbox.edit("inventory.toml", r"\[1, 2\]", "'1'")?;
    sandbox.edit("inventory.toml", "\nrefused", "\nidempotent = 'buy'\nrefused")?;
    sandbox.perjury(KILLS)?.expect(USAGE, &["needs .. request_id"])?;
    let derived = fs::read_to_string(sandbox.path("inventory.toml"))?.replace(
        "args.n = '1'",
        "args.u = 'unique', args.s = 'stock.result', args.n = 'u + s'",
    );
    fs::write(sandbox.path("derived.toml"), derived)?;
    sandbox
        .perjury("test derived.toml --workload none")?
        .expect(USAGE, &["unknown workload"])?;
    sandbox.edit("inventory.toml", "/take", "/take/{{ request_id }}")?;
    let cache = r#"
IDS, apply = {}, handle
def handle(db, path, body):
    if len(path) < 3:
        return apply(db, path, body)
    return IDS.get(path[2]) or IDS.setdefault(path[2], apply(db, path, body))
class Handler"#;
    sandbox.edit("service.py", "class Handler", cache)?;
    sandbox
        .perjury(&TEST.replace("wallet.toml", "inventory.toml --nodes 1"))?
        .expect(0, &[])?;
    // A duplicate shows only while there is stock, and if the node stays up.
    sandbox.edit("inventory.toml", "stock = 3", "stock = 3000")?;
    sandbox.edit("inventory.toml", ": 3", ": 3000")?;
    fs::write(sandbox.path("plan.json"), once(kill("n1")))?;
    let one_kill = "test inventory.toml -t 10s --nodes 1 --plan plan.json --seed 1 --request-timeout 5s";
    sandbox.perjury(one_kill)?.expect(1, &["stock"])?;
    // After a start, it serves only reads for a while.
    let warm_up = "if len(path) == 3 and IDS.setdefault('', time.time()) > time.time() - 0.3:\n        return 503, {}\n    if len(path) < 3:";
    sandbox.edit("service.py", r"if len\(path\) < 3:", warm_up)?;
    sandbox.perjury(one_kill)?.expect(1, &["stock"])
}

/// After a start, every path is unknown for a while.
fn late_routes(sandbox: &Sandbox) -> Result<(), Failed> {
    let routes = r#"
CREATES, apply = [], handle
def handle(db, path, body):
    CREATES.extend([] if path else [body])
    return apply(db, path, body) if len(CREATES) > 3 else (404, {"detail": "no route"})
class Handler"#;
    sandbox.edit("service.py", "class Handler", routes)?;
    sandbox.perjury(KILLS)?.expect(2, &["unusual", "no route"])?;
    // Without `create`, every object exists.
    sandbox.edit("inventory.toml", "create .*", "")?;
    let file = fs::read_to_string(sandbox.path("inventory.toml"))?;
    fs::write(
        sandbox.path("inventory.toml"),
        file.replace("{{ id }}", "{{ key }}"),
    )?;
    let implicit = r#"CREATES.extend(path[1:] if db.execute("SELECT 1 FROM objects").fetchall() else [0] * 20)
    if len(CREATES) < 20:
        return 404, {"detail": "no route"}
    db.execute("INSERT OR IGNORE INTO objects VALUES (?, ?)", (path[0], '{"stock": 3}'))"#;
    sandbox.edit("service.py", r"CREATES\.extend.*", implicit)?;
    sandbox.perjury(KILLS)?.expect(2, &["unusual", "no route"])
}

/// Replaces the model and the requests.
fn write_client(sandbox: &Sandbox, client: &str) -> Result<(), Failed> {
    let file = fs::read_to_string(sandbox.path("inventory.toml"))?;
    let (_, node) = file.split_once("[node]").ok_or("no [node]")?;
    Ok(fs::write(
        sandbox.path("wallet.toml"),
        format!("[node]{node}{client}"),
    )?)
}

fn built_in_workload(sandbox: &Sandbox) -> Result<(), Failed> {
    const COUNTER: &str = r#"[client]
        increment = 'POST /objects/{{ ID }}/add {"name": "x", "n": {{ value }}}'
        read = ['GET /objects/{{ ID }}', "json.x"]
        "#;
    const NEW: &str = r#"POST /objects {"x": 0}"#;
    for (id, lines, note) in [
        (
            "a",
            format!("setup = '{NEW}'\nfrom_setup.a = 'json.id'"),
            "only 1 key",
        ),
        (
            "b if key == \"k0\" else a",
            format!("setup = '''{NEW}\n{NEW}'''\nfrom_setup = {{ b = 'json.id', a = 'json.id' }}"),
            "only 2 keys",
        ),
        (
            "id",
            format!("create = {{ request = '{NEW}', keep.id = 'json.id' }}"),
            "VALID",
        ),
    ] {
        write_client(sandbox, &(COUNTER.replace("ID", id) + &lines))?;
        sandbox.perjury(TEST)?.expect(0, &[note])?;
    }
    sandbox.perjury("try wallet.toml")?.expect(0, &["no mistake"])?;
    sandbox
        .perjury(&format!("{TEST} --set bug=race --keys 1").replace("--rate 100", "--rate 0"))?
        .expect(1, &["counter"])
}

fn driver(sandbox: &Sandbox) -> Result<(), Failed> {
    const DRIVER: &str = r#"
import json, sys
input()
print('{"hello": 1, "ops": ["create", "deposit", "withdraw", "balance"]}', flush=True)
wallets = []
for request in map(json.loads, sys.stdin):
    response = {"ok": True, "value": len(wallets)}
    if request["f"] == "create":
        wallets.append(0)
    else:
        n = request["args"].get("n", 0)
        new = wallets[request["object"]] + (n if request["f"] == "deposit" else -n)
        if new < 0:
            response = {"fail": "precondition"}
        else:
            wallets[request["object"]] = response["value"] = new
    print(json.dumps({"id": request["id"], **response}), flush=True)
"#;
    fs::write(sandbox.path("wallets.py"), DRIVER)?;
    sandbox.edit(
        "wallet.toml",
        r"(?s)create .*409.",
        "create = true\ndriver = 'python3 wallets.py'",
    )?;
    sandbox.perjury(TEST)?.expect(0, &["for the model wallet"])?;
    // The opening has only one client.
    sandbox.edit("wallets.py", "new < 0", "new < 0 and request['client'] == 0")?;
    sandbox.perjury(TEST)?.expect(1, &["The balance was"])
}

fn crash_states(sandbox: &Sandbox) -> Result<(), Failed> {
    let test = format!("{TEST} --nodes 1 --store runs --crash-states");
    sandbox
        .perjury(&format!("{test} 5s"))?
        .expect(0, &["crash state"])?;
    sandbox.edit("wallet.toml", "shared_disk", "durable_setup = true\nshared_disk")?;
    // A torn database is unavailable. That takes long to see, and has no verdict on a busy machine.
    sandbox.edit(
        "wallet.toml",
        r"\[node\]",
        "[hunt]\nskip = ['disk-torn-write']\n[node]",
    )?;
    sandbox
        .perjury(&format!("{test} 90s --set bug=no-sync"))?
        .expect(1, &["The balance was", "power failure"])
}

/// Only the third check of a node fails. Without polling, there is one at the start and one at the end.
fn integrity_under_load(sandbox: &Sandbox) -> Result<(), Failed> {
    let check =
        r#"integrity = ["sh -c 'echo >> {{ data }}/calls; wc -l < {{ data }}/calls'", "text|trim != '3'"]"#;
    sandbox.edit("wallet.toml", "shared_disk = true", check)?;
    sandbox.perjury(TEST)?.expect(0, &["integrity"])?;
    sandbox.edit("wallet.toml", "failover", "integrity_interval = '20ms'\nfailover")?;
    sandbox
        .perjury(TEST)?
        .expect(1, &["integrity check failed on n. under load"])
}
