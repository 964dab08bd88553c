//! Credentials are redacted by their position, and that changes no verdict.

use std::collections::BTreeMap;

use perjury_clients::protocol::secrets::{Secrets, Source};
use perjury_core::{Function, Value};
use perjury_runner::Answer;
use perjury_system_file::SystemFile;
use perjury_workloads::Call;
use rand::RngExt;
use regex::{Captures, Regex};

use crate::framework::{Sandbox, USAGE};

tests! {
    []: no_marker_survives_in_a_file_or_a_text, ordinary_values_damage_nothing, results_lose_cookies_and_header_values, unquoted_words_of_a_setup_are_credentials, a_hunt_cannot_vary_a_login, log_patterns_see_the_original_line;
    [Python]: no_marker_reaches_an_output;
}

/// Each `@` becomes a marker, and each `@@` one that is not a plain word. `$` is a setting with a marker.
const FILE: &str = r#"
[node]
count = 1
failover = "never"
start = "python3 credentials.py {{ http.port }}"
setup = """
POST /first?a=@ {"a": "@", "b": ["{{ $ }}"]}
echo @@ a=@ '@' {{ $ }} \
  "{{ unset|default('@') }}""""

[client]
url = "http://{{ http }}/?a=@&b={{ $ }}"
setup = '''
POST /second/@@/{{ $ }} a=@&b={{ $|urlencode }}
POST /third <a b="@">@</a>'''
from_setup.c = "json.t"
renew_login = "POST /renewal {\"a\": \"@\u0022, \"b\": \"{{ $ }}\"}"
login = [
  { request = "POST /fourth?c=@", form = { a = "@", b = "{{ $ }}", c = ["@"] }, headers.D = "@", keep.d = "json.t" },
  "POST /fifth {\n\"a\": {\"b\": \"@\"},\n\"c\": \"{{ $ }}{{ d }}\"}",
]
create = { request = "POST /new/{{ key }}", keep.e = "json.t" }
headers = { A = "@", B = "Bearer {{ $ }}", C = "a=@; b={{ c }}", E = "{{ e }}" }
members = ["GET /members/{{ key }}", "json"]
add.steps = [
  { request = "GET /step/{{ key }}", keep.f = "json.t" },
  { request = "POST /add/{{ key }}/{{ value }}", headers = { F = "{{ f }}", G = "@", H = "{{ $ }}" } },
]
"#;

struct Marked {
    text: String,
    settings: BTreeMap<String, String>,
    markers: Vec<String>,
}

impl Marked {
    fn new(seed: u64) -> Self {
        let mut rng = perjury_nemesis::stream(seed, "markers");
        let (mut settings, mut markers) = (BTreeMap::new(), Vec::new());
        let places = Regex::new(r"@@?|\$").expect("a pattern");
        let text = places.replace_all(FILE, |place: &Captures<'_>| {
            let length = rng.random_range(4..30);
            let word = String::from_iter((0..length).map(|_| rng.random_range('a'..='z')));
            let marker = match rng.random_range(usize::from(&place[0] == "@@")..3) {
                0 => format!("qj{word}"),
                1 => format!("Qj7-{word}"),
                // With a leading zero, it cannot equal a time or a count in the output.
                _ => format!("0{}", rng.random_range(100_000..1_000_000)),
            };
            markers.push(marker.clone());
            if &place[0] != "$" {
                return marker;
            }
            let name = format!("s{}", settings.len());
            settings.insert(name.clone(), marker);
            name
        });
        Marked {
            text: text.into_owned(),
            settings,
            markers,
        }
    }

    #[track_caller]
    fn expect_none_in(&self, text: &str) {
        let markers = format!(
            r"\b({})\b|issued[0-9a-f]{{8}}|\bb=zq[0-9a-f]{{4}}",
            self.markers.join("|")
        );
        let markers = Regex::new(&markers).expect("a pattern");
        for line in text.lines() {
            assert_eq!(
                markers.find(line).map(|found| found.as_str()),
                None,
                "{line:.600}"
            );
        }
    }
}

fn parse(text: &str, settings: &BTreeMap<String, String>) -> SystemFile {
    SystemFile::parse("x.toml", "/".as_ref(), text, settings)
        .unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// A file with these lines under `[node]` and `[client]`.
fn secrets_of(node: &str, client: &str) -> (Secrets, SystemFile) {
    let text = format!(
        "[node]\ncount = 3\nstart = 'kv {{{{ http.listen }}}}'\n{node}\n[client]\nread = 'GET /{{{{ key }}}}'\n{client}"
    );
    let system_file = parse(&text, &BTreeMap::new());
    (Secrets::of(&system_file, None), system_file)
}

fn no_marker_survives_in_a_file_or_a_text() {
    for seed in 0..20 {
        let marked = Marked::new(seed);
        let secrets = Secrets::of(&parse(&marked.text, &marked.settings), None);
        let stored = secrets.redact_file(&marked.text, |_| true);
        parse(&stored, &marked.settings);
        let mut outputs = vec![stored, secrets.redact(&marked.markers.join(" "))];
        outputs.extend(
            marked
                .settings
                .iter()
                .map(|(name, value)| secrets.redact_setting(name, value)),
        );
        marked.expect_none_in(&outputs.join("\n"));
    }
}

fn no_marker_reaches_an_output(sandbox: &Sandbox) {
    let marked = Marked::new(1);
    sandbox.write("credentials.py", include_str!("credentials.py"));
    sandbox.write("sets.toml", &marked.text);
    let set = String::from_iter(
        marked
            .settings
            .iter()
            .map(|(name, value)| format!(" --set {name}={value}")),
    );
    let test = format!(
        "test sets.toml --seed 1 -t 2s --rate 150 --request-timeout 5s --recovery-limit 1s --store out/runs{set}"
    );
    let outcomes = [
        sandbox.expect(&test, 1, &["--set s0=REDACTED"]),
        sandbox.expect("check out/runs/latest", 1, &[]),
        sandbox.expect(
            "replay --store out/runs",
            USAGE,
            &["--set s0=VALUE", "--set s9=VALUE"],
        ),
        sandbox.expect("export latest --store out/runs --output run.zip", 0, &[]),
        sandbox
            .shell("grep -aq /add/ out/runs/latest/nodes/n1.log")
            .expect(0, &[]),
        sandbox.run(&format!("try sets.toml{set}")),
        sandbox.expect(
            &format!("shrink latest --store out/runs --for 8s --output out/bug.json{set}"),
            0,
            &["bug.regression.json --set s0=VALUE"],
        ),
        sandbox.expect(
            "regress out/bug.regression.json",
            USAGE,
            &["--set s0=VALUE", "--set s9=VALUE"],
        ),
        sandbox.shell("python3 -m zipfile -e run.zip out/zip && grep -ra --exclude-dir=node-data '' out"),
    ];
    assert!(outcomes[8].stdout.contains("junit.xml"));
    for outcome in outcomes {
        marked.expect_none_in(&outcome.output);
    }
}

fn ordinary_values_damage_nothing() {
    let login = "login = { request = 'POST /login', form = { count = '3', pin = '4815', do = 'read', on = 'timeout' } }";
    let (secrets, file) = secrets_of("", &format!("{login}\nheaders.Content-Type = 'text/plain'"));
    let is_intact = |text: &str| SystemFile::parse("x.toml", "/".as_ref(), text, &file.settings).is_ok();
    let expected = ["'3'", "'4815'", "'read'", "'timeout'"]
        .iter()
        .fold(file.text.clone(), |text, value| text.replace(value, "'REDACTED'"));
    assert_eq!(secrets.redact_file(&file.text, is_intact), expected);
    assert_eq!(
        secrets.redact("timeout: read 3 of 148150 at /login?count=3, with 4815"),
        "timeout: read 3 of 148150 at /login?count=REDACTED, with REDACTED"
    );
}

fn results_lose_cookies_and_header_values() {
    let (secrets, _) = secrets_of(
        "",
        "headers = { A = 'invoice-1', Authorization = 'Bearer Qj7-token' }",
    );
    secrets.receive(Source::Session, "last", "invoice-2");
    let call = Call {
        f: Function::Read,
        key: "k1".into(),
        value: Value::Nil,
    };
    for (text, is_doubtful) in [("invoice-1", true), ("invoice-2", true), ("Qj7-token", false)] {
        let mut answer = Answer::Ok {
            value: text.into(),
            version: None,
            term: 0,
            quorum: None,
        };
        assert_eq!(secrets.mask_answer(&call, &mut answer), is_doubtful, "{text}");
        let Answer::Ok { value, .. } = answer else {
            panic!("it stays a success");
        };
        assert!(!value.to_string().contains(text), "{value}");
        assert_eq!(secrets.unmask(&value), text.into());
    }
}

fn unquoted_words_of_a_setup_are_credentials() {
    let (secrets, file) = secrets_of("setup = 'admin --new hunter'", "setup = 'POST /unlock/sesame'");
    let stored = secrets.redact_file(&file.text, |_| true);
    assert!(
        stored.contains("admin --new REDACTED") && stored.contains("POST /REDACTED/REDACTED"),
        "{stored}"
    );
    assert_eq!(
        secrets.redact("cannot unlock: POST /unlock/sesame"),
        "cannot unlock: POST /REDACTED/REDACTED"
    );
}

fn a_hunt_cannot_vary_a_login() {
    let text = "[node]\nstart = 'kv {{ http.listen }}'\n[client]\nread = 'GET /{{ key }}'\n\
                login = 'POST /login p={{ pin }}'\n[hunt.settings]\npin = ['4815', '1623']";
    let settings = [("pin".to_owned(), "4815".to_owned())].into();
    let error = SystemFile::parse("x.toml", "/".as_ref(), text, &settings).expect_err("it is rejected");
    assert!(
        error.to_string().contains("a login sends the setting pin"),
        "{error}"
    );
}

fn log_patterns_see_the_original_line() {
    let (secrets, file) = secrets_of(
        "fail_on_log = ['/FAT.L/', 'ACT']",
        "headers = { A = 'FATAL', B = 'other' }",
    );
    for line in ["1: FATAL", "2: other"] {
        let redacted = secrets.redact(line);
        assert_ne!(redacted, line);
        secrets.note_redacted_line(line, &redacted);
        for pattern in &file.groups[0].fail_on_log {
            assert_eq!(
                secrets.matched_unredacted(pattern, &redacted),
                pattern.regex.is_match(line),
                "{line}"
            );
        }
    }
}
