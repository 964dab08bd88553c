//! Scenarios for services as they really run: already started, behind a login, or with host names.

use crate::framework::{HARNESS, Running, Sandbox, USAGE};

const SHOP: &str = r#"
[model.seats]
state = { free = [1, 2, 3] }
buy   = { args.order = "unique", choices = "free", then.free = "free|without(result)" }
free  = { returns = "free|length" }

[fault.forget]
do = "POST /forget"

[client]
login = [
  { request = "GET /login", keep.csrf = "fields.csrf" },
  { request = "POST /login", form = { user = "a&b", csrf = "{{ csrf }}" } },
]
ok      = "status in [200, 302]"
refused = "status == 409"
create  = { request = "MKCOL /new/{{ request_id }}", keep.id = "request_id" }
buy.steps = ["RESERVE /cart/{{ id }}", ["POST /checkout order={{ order }}&id={{ process }}-{{ sequence }}", "headers.location|regex('[0-9]+')"]]
free    = ["GET /free/{{ id }}", '''text|regex('(\d+) free')''']
"#;

const TEST: &str = "test --system shop.toml --seed 1 -t 3s --rate 60 --request-timeout 5s --store runs";

tests! {
    [Python]: running_service, shrink_and_regress, mistakes, dead_thread, cookies, redirect_to_login, login_requests, login_credentials;
    [Python, Namespaces]: host_names;
}

/// Starts the shop outside Perjury, and writes `shop.toml` for it, with further lines.
fn start_shop(sandbox: &Sandbox, bug: &str, lines: &str) -> Running {
    sandbox.write("shop.py", include_str!("shop.py"));
    let shop = sandbox.spawn(&mut sandbox.command("python3", &format!("shop.py 0 {bug}")));
    shop.until(|output| {
        let port = output
            .split_once("port ")
            .and_then(|(_, rest)| rest.split_once('\n'));
        port.inspect(|(port, _)| {
            sandbox.write(
                "shop.toml",
                format!("{SHOP}url = 'http://localhost:{port}'\n{lines}"),
            )
        })
        .is_some()
    })
}

fn running_service(sandbox: &Sandbox) {
    let _shop = start_shop(sandbox, "", "");
    let notice = "about to write to the running service at http://localhost";
    sandbox.expect_match("try shop.toml", 0, &[notice, "--nemesis lost-response"]);
    // The same seed has the same keys, which must not meet.
    sandbox.edit(
        "shop.toml",
        r"\{\{ request_id \}\}(.*)request_id",
        "{{ key }}${1}key",
    );
    for nemesis in ["forget", "lost-response"] {
        sandbox.expect_match(
            &format!("{TEST} --nemesis {nemesis} --interval 700ms"),
            0,
            &[notice],
        );
    }
    sandbox.expect_match(
        "hunt shop.toml --runs 2 --seed 1 -t 3s --rate 60 --request-timeout 5s --store runs",
        0,
        &["faults: lost-response, forget\n"],
    );
    sandbox.expect_match(&format!("{TEST} --nemesis kill"), USAGE, &[r"has no \[node\]"]);
    sandbox.edit("shop.toml", "localhost", "shop.invalid");
    sandbox.expect_match(TEST, USAGE, &["PERJURY_ALLOW_HOST=shop.invalid"]);
}

fn shrink_and_regress(sandbox: &Sandbox) {
    let racing = start_shop(sandbox, "race", "");
    sandbox.expect_match(TEST, 1, &[r"buy\(order="]);
    sandbox.expect(
        "shrink --store runs --regression race.json --for 2m",
        0,
        &["about to write"],
    );
    drop(racing);
    let _fixed = start_shop(sandbox, "", "");
    sandbox.expect("regress race.json --runs 1", 0, &["about to write"]);
}

fn mistakes(sandbox: &Sandbox) {
    let start = |lines| start_shop(sandbox, "", lines);
    let shop = start(r#"headers.X-Name = "a\u0001""#);
    sandbox.expect_match(TEST, HARNESS, &["shop.toml:12: `login` cannot be sent: .*x-name"]);
    drop(shop);
    let mut shop = start("");
    sandbox.edit("shop.toml", "a&b", "nobody");
    sandbox.expect_match(
        TEST,
        HARNESS,
        &["shop.toml:13: `login` keeps failing: 403 wrong token"],
    );
    sandbox.edit("shop.toml", "nobody", "unknown");
    sandbox.expect_match(
        TEST,
        HARNESS,
        &["shop.toml:12: `login` keeps failing: .*redirected"],
    );
    let logins = shop.outcome().stdout.matches("POST /login").count();
    assert!(logins < 50, "{logins}");
    drop(shop);
    drop(start("[node]\nstart = 'true'\ninit = '''\necho a\necho b'''"));
    sandbox.edit("shop.toml", "POST /forget", "true");
    sandbox.expect(TEST, USAGE, &["`init` is one command"]);
}

fn dead_thread(sandbox: &Sandbox) {
    let program = "import threading, time\nthreading.Thread(target=lambda: 1 / 0).start()\nwhile not time.sleep(0.05): print('tick', flush=True)";
    sandbox.write("node.py", program);
    let file = "[node]\ncount = 1\nstart = 'python3 node.py {{ http.port }}'\nstart_timeout = '5s'\n\
        [client]\nread = 'GET /{{ key }}'\nwrite = 'PUT /{{ key }} {{ value }}'";
    sandbox.write("shop.toml", file);
    sandbox.expect("try shop.toml", USAGE, &["ZeroDivisionError"]);
}

/// Writes a file for the notes, with further steps of its login.
fn describe_notes(sandbox: &Sandbox, steps: &str) {
    sandbox.write("notes.py", include_str!("notes.py"));
    let file = r#"
        [node]
        count = 1
        start = "python3 notes.py {{ http.port }}"
        start_timeout = "10s"
        [client]
        login = [{ request = "POST /session", form.password1 = "hunter-22", keep.id = "json.access_token" }, STEPS]
        headers.X-Id = "{{ id }}"
        read = "GET /notes/{{ key }}"
        write = { request = "POST /notes/{{ key }}", form.text = "{{ value }}", ok = "status == 302" }
    "#;
    sandbox.write("shop.toml", file.replace("STEPS", steps));
}

fn redirect_to_login(sandbox: &Sandbox) {
    describe_notes(sandbox, "");
    sandbox.expect_match(TEST, 2, &["(first|second) .*302 to /login", "headers.location"]);
    sandbox.edit("shop.toml", "302", "302 and 'login' not in headers.location");
    sandbox.expect(TEST, 0, &[]);
}

fn login_requests(sandbox: &Sandbox) {
    let steps = r#""POST /strict?next=http://a/&t={{ 'a%2Bb c'|urldecode|urlencode }}", { request = "POST /tags", form.tag = ["a", "b"] }"#;
    describe_notes(sandbox, steps);
    sandbox.edit("shop.toml", "302", "302 and 'login' not in headers.location");
    sandbox.expect(TEST, 0, &[]);
}

fn login_credentials(sandbox: &Sandbox) {
    describe_notes(sandbox, r#"{ request = "POST /away", form.id = "{{ id }}" }"#);
    sandbox.expect(TEST, HARNESS, &["may not see the request's credentials"]);
    describe_notes(sandbox, "");
    sandbox.edit("shop.toml", "json.access_token", "json.typo");
    sandbox.expect_match(TEST, HARNESS, &["no value for id .*access_token"]);
    for name in ["test.json", "verdict.json", "observations.json", "report.html"] {
        let text = sandbox.read(&format!("runs/latest/{name}"));
        assert!(!text.contains("secret-") && !text.contains("hunter-22"), "{name}");
    }
}

fn cookies(sandbox: &Sandbox) {
    sandbox.write("shop.py", include_str!("shop.py"));
    let file = r#"
        [node]
        count = 1
        start = "python3 shop.py {{ http.port }}"
        [model.seats]
        state.n = 3
        free.returns = "n"
        [client]
        setup = "GET /welcome"
        login = [
          { request = "GET /login", keep.csrf = "fields.csrf" },
          { request = "POST /login", form = { user = "a&b", csrf = "{{ csrf }}" } },
        ]
        ok = "status in [200, 302]"
        create = "MKCOL /new/{{ key }}"
        free = ["GET /free/{{ key }}", "text|regex('([0-9]+) free')"]
    "#;
    sandbox.write("shop.toml", file);
    sandbox.expect(TEST, 0, &[]);
    let log = sandbox.read("runs/latest/nodes/n1.log");
    assert!(
        log.contains("'lang': '")
            && !log.contains("'en'")
            && !log.contains("secret-")
            && !log.contains("guest"),
        "{log}"
    );
    sandbox.write("shop.toml", format!("{file}headers.Cookie = 'own=1'"));
    sandbox.edit("shop.toml", "count = 1", "count = 1\nstart_timeout = '5s'");
    sandbox.expect(TEST, HARNESS, &["403 wrong token"]);
}

fn host_names(sandbox: &Sandbox) {
    sandbox.copy_example("store");
    let keys = r#"[node]
        hostname = "node{{ index }} alias{{ index }}"
        ports.http = 8080
        failover = "never"
        init = '''python3 -c "from socket import *; assert gethostname() == 'node{{ index }}'; gethostbyname('ALIAS3')"'''"#;
    sandbox.edit("store.toml", r"\[node\]", keys);
    sandbox.edit(
        "store.toml",
        "--me .* --data",
        "--me node{{ index }}:8080 --peers node1:8080,node2:8080,node3:8080 --data",
    );
    sandbox.expect_match(
        "test --system store.toml --seed 1 --request-timeout 5s -t 8s --nemesis partition --interval 1s",
        0,
        &["links affected: [1-9]"],
    );
}
