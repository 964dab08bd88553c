//! Writes a case as a user would: a system file, a fault plan and a command line.

use std::io;

use serde_json::{Value, json};

use crate::conformance::case::{Bug, Case, Ending, Fault, Workload};
use crate::conformance::folder::{Folder, Mode};
use crate::conformance::habit::Habit;
use crate::conformance::known;
use crate::conformance::load::Load;
use crate::conformance::programs::{CHECKER, CRASH, DRIVER, NODE};
use crate::conformance::state::models::{GUESTS_MODEL, Purchase, SEATS_MODEL, STOCK_MODEL};

pub const NODES: usize = 3;

/// The line that a hint offers for a violation which depends on how responses are read.
pub const FORMS_ARE_NORMAL: &str = "compare_responses = false";

/// The address of a running service in the simulated network.
const SERVICE: &str = "127.0.0.1:19000";

/// Writes the files into the case's folder, and returns Perjury's command line.
pub fn write(case: &Case, folder: &mut Folder) -> io::Result<String> {
    let program = |role| folder.program(role, case.seed);
    let mut tables = [
        node_tables(case, &format!("{} '{}'", program(NODE)?, folder.path().display())),
        own_tables(case, &program(CRASH)?, &program(CHECKER)?),
        client_table(case, &program(DRIVER)?),
    ];
    if case.has(Habit::RunningService) && folder.mode == Mode::Simulated {
        let (seed, path) = (case.seed.to_string(), folder.path().display().to_string());
        let arguments = [NODE, &seed, &path, "n1", SERVICE, &path, &path, SERVICE];
        folder.service = Some(arguments.map(str::to_owned).into());
        tables[0].clear();
        tables[2] += &entry("url", &format!("http://{SERVICE}"));
    }
    folder.write("store.toml", tables.concat())?;

    let (workload, seed, limit_ms) = (case.workload.definition().0, case.seed, case.recovery_limit_ms());
    let mut line = format!("--system ./store.toml --workload {workload} --seed {seed}");
    if matches!(case.ending, Ending::Hunt | Ending::HuntWithKnown(_)) {
        folder.write(
            "perjury.toml",
            format!("[test]\nrecovery-limit = \"{limit_ms}ms\"\n"),
        )?;
        line = format!("hunt {line} --nodes {NODES} --jobs 1");
        line += match case.bug {
            _ if case.known().is_some() => " --nemesis none --runs 1 -t 3s",
            // A hunt deletes the histories that confirm a witness, so with a bug its only run is cut short and cannot be valid.
            Some(_) => " --nemesis kill,pause --for 4s -t 60s",
            None => " --nemesis kill,pause --for 4s -t 2s",
        };
    } else {
        let time_limit_ms = case.time_limit_ms;
        line = format!("test {line} --rate {} -c 6", case.rate());
        if !case.has(Habit::DefaultTiming) {
            line += &format!(" -t {time_limit_ms}ms --recovery-limit {limit_ms}ms");
        }
        if case.has(Habit::CountOverridden) {
            line += &format!(" --nodes {NODES}");
        }
        if case.has(Habit::OverlappingFaults) {
            line += " --overlap";
        }
        line += match case.workload {
            _ if case.has(Habit::DefaultKeys) => "",
            Workload::Table => "",
            Workload::Queue => " --keys 1",
            Workload::Lock => " --keys 3",
            _ => " --keys 2",
        };
        line.extend(case.load.iter().map(|option| option.arguments(case)));
        line += match case.fault {
            Fault::None => "",
            Fault::Generated => " --nemesis kill,pause --interval 700ms",
            Fault::LostResponse => " --nemesis lost-response --interval 700ms",
            // Requests have to time out during the pause.
            Fault::Pause => " --plan plan.json --request-timeout 500ms",
            // Proxies need neither root nor namespaces.
            Fault::GeneratedPartitions if case.is(Bug::DeposedLeaderReads) => {
                " --network proxies --nemesis partition-leader --interval 2s"
            }
            Fault::GeneratedPartitions => " --network proxies --nemesis partition --interval 1500ms",
            Fault::GeneratedMix if case.has(Habit::DefaultTiming) => {
                " --network proxies --nemesis kill,partition"
            }
            Fault::GeneratedMix => " --network proxies --nemesis kill,pause,partition --interval 1s",
            Fault::Partition | Fault::ThreeFailovers => {
                " --network proxies --plan plan.json --request-timeout 500ms"
            }
            _ => " --plan plan.json",
        };
        if let Some(plan) = plan(case) {
            folder.write("plan.json", plan.to_string())?;
        }
    }
    Ok(line)
}

fn plan(case: &Case) -> Option<Value> {
    let faults = match case.fault {
        Fault::ThreeFailovers => vec![(Fault::Kill, 1), (Fault::Pause, 2), (Fault::Partition, 3)],
        fault => vec![(fault, case.target)],
    };
    let mut steps = Vec::new();
    for (id, (fault, node)) in (1..).zip(faults) {
        let offset_ms = (id - 1) * case.heal_at_ms;
        steps.push(
            json!({"at_ms": offset_ms + case.fault_at_ms, "id": id, "inject": injection(fault, node)?}),
        );
        steps.push(json!({"at_ms": offset_ms + case.heal_at_ms, "id": id, "heal": true}));
    }
    Some(json!({ "steps": steps }))
}

fn injection(fault: Fault, node: usize) -> Option<Value> {
    let target = json!({"nodes": [format!("n{node}")]});
    Some(match fault {
        Fault::None
        | Fault::Generated
        | Fault::GeneratedPartitions
        | Fault::GeneratedMix
        | Fault::LostResponse
        | Fault::ThreeFailovers => return None,
        Fault::Partition => json!({"kind": "partition", "shape": {"alone": target}}),
        Fault::Kill => json!({"kind": "kill", "target": target, "crash": "kill"}),
        Fault::KillAll => json!({"kind": "kill", "target": {"nodes": ["n1", "n2", "n3"]}, "crash": "kill"}),
        Fault::Pause => json!({"kind": "pause", "target": target}),
        Fault::Maintenance | Fault::HalfDone | Fault::UndoFails | Fault::Failpoint => {
            json!({"kind": "external", "target": target, "action": {"defined": {"name": "own"}}})
        }
    })
}

/// A line of TOML. A JSON string is also a TOML string.
fn entry(key: &str, value: &str) -> String {
    format!("{key} = {}\n", Value::from(value))
}

fn node_tables(case: &Case, program: &str) -> String {
    let process = |port: &str, peers: &str| {
        let start = format!(
            "{program} {{{{ name }}}} {{{{ {port}.listen }}}} {{{{ data }}}} {{{{ shared }}}} {peers}"
        );
        let ready = (!case.has(Habit::NoReadyCheck)).then(|| entry("ready", "GET /health"));
        let checks = "replica_state = 'GET /state'\nintegrity = ['GET /integrity', 'json.intact']\n";
        entry("start", &start)
            + &ready.unwrap_or_default()
            + if case.has(Habit::DataChecks) { checks } else { "" }
    };
    let failover = if case.has(Habit::Elections) {
        "500ms"
    } else {
        "never"
    };
    let mut common = "[node]\n".to_owned() + &entry("failover", failover);
    if case.has(Habit::ReportsLeader) {
        common += "leader = ['GET /leader', 'json.leads']\n";
    }
    if case.known().is_some() {
        common += &entry("fail_on_log", known::BACKGROUND_PANIC);
    }
    if case.has(Habit::StorageRole) {
        let (storage, gateway) = (process("rpc", "-"), process("http", "-"));
        return format!("{common}[role.storage]\ncount = 1\n{storage}[role.gateway]\ncount = 2\n{gateway}");
    }
    let count = if case.has(Habit::CountOverridden) {
        1
    } else {
        case.nodes()
    };
    format!("{common}count = {count}\n{}", process("http", "{{ all.http }}"))
}

fn own_tables(case: &Case, crash: &str, checker: &str) -> String {
    let (enter, leave) = ("POST /enter/maintenance", "POST /leave/maintenance");
    let fault = match case.fault {
        Fault::Maintenance => entry("do", enter) + &entry("undo", leave),
        Fault::HalfDone => {
            entry("do", &format!("{enter}\nPOST /fail")) + &entry("undo", &format!("POST /fail\n{leave}"))
        }
        Fault::UndoFails => entry("do", enter) + &entry("undo", "POST /fail"),
        Fault::Failpoint => entry("do", &format!("{crash} {{{{ http }}}}")) + "crashes = true\n",
        _ => String::new(),
    };
    let mut tables = String::new();
    if !fault.is_empty() {
        tables += &format!("[fault.own]\n{fault}");
    }
    if case.workload == Workload::Rows {
        tables += "[workload.rows]\noperations = [\"insert\"]\nfinal = [\"scan\"]\n";
        tables += &entry("check", &format!("{checker} {{{{ history }}}}"));
    }
    tables += match case.workload {
        Workload::Guests => GUESTS_MODEL,
        Workload::Inventory if Purchase::of(case).has_seat => SEATS_MODEL,
        Workload::Inventory => STOCK_MODEL,
        Workload::Scan if case.has(Habit::NonAtomicScans) => {
            "[scan]\natomic = false\nsupports = ['bounds', 'limit', 'descending', 'delete_range']\n"
        }
        Workload::Scan => {
            "[scan]\natomic = true\nsupports = ['bounds', 'limit', 'descending', 'delete_range']\n"
        }
        Workload::TxnScan => "[scan]\natomic = true\nsupports = ['bounds', 'limit', 'descending']\n",
        Workload::Table => "[table]\nsupports = ['transactions', 'descending']\nsnapshot = 'begin'\n",
        _ => "",
    };
    if let Some(known) = case.known() {
        tables += &format!("[hunt]\nknown = [{:?}]\n", known.entry());
    }
    tables
}

fn client_table(case: &Case, driver: &str) -> String {
    let promises = [
        ("eventual", case.has(Habit::EventualLag)),
        ("sequential", case.has(Habit::SequentialLag)),
        ("regular", case.has(Habit::DeclaresRegular)),
        (
            "exactly-once",
            case.workload == Workload::Queue && case.is(Bug::Duplicate),
        ),
        ("strong-snapshot-isolation", case.workload == Workload::Table),
        ("mutex", case.workload == Workload::Lock),
        ("fencing", case.has(Habit::FencingTokens)),
    ];
    let promises: Vec<_> = promises.iter().filter(|it| it.1).map(|it| it.0).collect();
    let mut table = "[client]\n".to_owned();
    if !promises.is_empty() {
        table += &format!("promises = {promises:?}\n");
    }
    if case.has(Habit::StorageRole) {
        table += &entry("role", "gateway");
    }
    if case.workload == Workload::TxnScan {
        table += "txn_steps = ['scan', 'delete', 'delete_range']\n";
    }
    if case.has(Habit::Idempotent) {
        table += &entry("idempotent", case.operations()[0]);
    }
    if case.uses_driver {
        let pad = if case.uses(Load::ValueSize) {
            "pad = true\n"
        } else {
            ""
        };
        return table + &entry("driver", driver) + pad;
    }
    table += &entry("fail", "status == 421");
    if case.workload.has_model() {
        table += &entry("refused", "status == 412");
    }
    if case.has(Habit::CreatesObjects) {
        let id = if case.has(Habit::BareBodies) {
            "json"
        } else {
            "json.value"
        };
        table += &format!("create = {{ request = 'POST /create/{{{{ key }}}}', keep.id = '{id}' }}\n");
    }
    if case.has(Habit::ClientsLogIn) {
        table += "login = { request = 'POST /login', keep.token = 'json.token' }\nheaders.Authorization = '{{ token }}'\n";
    } else if case.has(Habit::Login) {
        table +=
            "setup = 'POST /login'\nfrom_setup.token = 'json.token'\nheaders.Authorization = '{{ token }}'\n";
    }
    if case.has(Habit::RenewsLogin) {
        table += &entry("renew_login", "POST /login");
    }
    if case.has(Habit::DeclaresFormsNormal) {
        table += FORMS_ARE_NORMAL;
        table += "\n";
    }
    if let Some(rule) = ok_rule(case) {
        table += &entry("ok", &rule);
    }
    for f in case.operations() {
        table += &operation(case, f);
    }
    table
}

fn ok_rule(case: &Case) -> Option<String> {
    let has_404 = case.has(Habit::MissingIs404);
    let statuses = [
        (200, true),
        (201, case.has(Habit::CreatedIs201)),
        (204, case.has(Habit::EmptyIs204)),
        (400, case.has(Habit::MissingIs400)),
        (404, has_404 || case.has(Habit::DeleteOfNothingIs404)),
    ];
    let statuses: Vec<_> = statuses.iter().filter(|it| it.1).map(|it| it.0).collect();
    // These statuses are no success by default.
    let needs_statuses = case.has(Habit::MissingIs400) || (has_404 && case.workload == Workload::Rows);
    let mut rules = Vec::new();
    if needs_statuses || case.has(Habit::OkRule) {
        rules.push(format!("status in {statuses:?}"));
    }
    if case.has(Habit::FailureBodies) {
        rules.push("'failure' not in text".to_owned());
    }
    (!rules.is_empty()).then(|| rules.join(" and "))
}

fn operation(case: &Case, f: &str) -> String {
    let mut request = match f {
        "scan" if case.workload == Workload::Scan => {
            "POST /scan/{{ key }} {{ [start, end, limit, descending]|tojson }}".to_owned()
        }
        "delete_range" => "POST /delete_range/{{ key }} {{ [start, end]|tojson }}".to_owned(),
        "table" => "POST /table {{ step|tojson }}".to_owned(),
        "invite" => "POST /invite/{{ key }}/{{ guest }}".to_owned(),
        "buy" => "POST /buy/{{ key }}/{{ n }}".to_owned(),
        "read" | "members" | "scan" | "list" | "stock" => format!("GET /{f}/{{{{ key }}}}"),
        "poll" => "GET /poll/{{ key }}/{{ offset }}".to_owned(),
        "watch" => "GET /watch/{{ key }}/{{ revision }}".to_owned(),
        "cas" => "POST /cas/{{ key }}/{{ old }}/{{ new }}".to_owned(),
        "txn" if case.uses(Load::Aborts) || case.uses(Load::TxnPause) => {
            "POST /txn?{{ 'abort' if abort else 'commit' }}={{ pause_ms }} {{ steps|tojson }}".to_owned()
        }
        "txn" => "POST /txn {{ steps|tojson }}".to_owned(),
        "delete" | "dequeue" | "generate" => format!("POST /{f}/{{{{ key }}}}"),
        _ => format!("POST /{f}/{{{{ key }}}}/{{{{ value }}}}"),
    };
    if case.has(Habit::Idempotent) && f == case.operations()[0] {
        request += "?id={{ request_id }}";
    } else if case.seed.is_multiple_of(4) && matches!(f, "add" | "append" | "increment" | "buy") {
        // The store ignores it, so a resend would take effect twice.
        request += "?trace={{ request_id }}";
    }
    if case.has(Habit::CreatesObjects) {
        request = request.replace("{{ key }}", "{{ id }}");
    }
    if case.uses(Load::ValueSize) {
        for name in ["value", "old", "new", "steps"] {
            request = request.replace(&format!("{{ {name}"), &format!("{{ {name}|pad"));
        }
    }
    let is_bare = case.has(Habit::BareBodies);
    let purchase = Purchase::of(case);
    if f == "buy" && purchase != Purchase::default() {
        let value = if is_bare { "json" } else { "json.value" };
        let key = if case.has(Habit::CreatesObjects) {
            "{{ id }}"
        } else {
            "{{ key }}"
        };
        let request = request.replace(key, if purchase.has_cart { "{{ cart }}" } else { key });
        let buy = if purchase.has_seat {
            json!([request, value])
        } else {
            json!(request)
        };
        let steps = [
            purchase
                .has_cart
                .then(|| format!("{{ request = 'POST /cart/{key}', keep.cart = '{value}' }}")),
            Some(buy.to_string()),
            purchase.has_receipt.then(|| format!("'GET /receipt/{key}'")),
        ];
        return format!(
            "buy.steps = [{}]\n",
            Vec::from_iter(steps.into_iter().flatten()).join(", ")
        );
    }
    let needs_expression = match f {
        "write" => case.workload == Workload::Watch,
        "delete" | "append" | "add" | "increment" | "enqueue" | "release" | "insert" | "delete_range"
        | "invite" | "buy" => false,
        "cas" => true,
        _ => !is_bare,
    };
    if case.uses(Load::EquivalentRequests) && matches!(f, "read" | "members") {
        let result = if is_bare { "json" } else { "json.value" };
        let table = |query: &str| format!("{{ request = '{request}{query}', result = '{result}' }}");
        return format!("{f} = [{}, {}]\n", table(""), table("?index"));
    }
    match needs_expression {
        true => format!(
            "{f} = {}\n",
            json!([request, if is_bare { "json" } else { "json.value" }])
        ),
        false => entry(f, &request),
    }
}
