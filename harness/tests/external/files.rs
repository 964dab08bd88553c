//! Ordinary system files work, and their credentials and leftovers stay private.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use super::system::{TRY, store, system};
use crate::framework::needs::Need;
use crate::framework::{HARNESS, Sandbox, USAGE};

tests! {
    []: env_optional_settings_and_a_space_in_tmpdir_work, errors_name_their_cause,
        credentials_are_not_stored_and_replay_gets_them_back, a_credential_in_a_result_reaches_only_the_checker;
    [Linux, Python, IPCMK]: shared_memory_is_removed;
}

const IPCMK: Need = Need::Probe(|| {
    let version = Command::new("ipcmk").arg("--version").output();
    version.map(drop).map_err(|_| "needs ipcmk".to_owned())
});

const TEST: &str = "test --system ./mykv.toml --nodes 1 --rate 100 --time-limit 2s";

fn env_optional_settings_and_a_space_in_tmpdir_work(sandbox: &Sandbox) {
    let temporary = sandbox.path("a b'c");
    fs::create_dir(&temporary).expect("a folder");
    let variables = "A={{ name }} D={{ data }} {% if quiet is not defined %}V=1{% endif %}";
    store(sandbox, "none").wrap("cp -Rp $D copy").env(variables);
    sandbox.expect(&format!("TMPDIR=\"{}\" {TEST}", temporary.display()), 0, &[]);
    let copy = sandbox.path("copy").metadata().expect("a copy");
    assert_eq!(copy.permissions().mode() & 0o777, 0o700);
    assert_eq!(temporary.read_dir().expect("a folder").count(), 0);
}

fn errors_name_their_cause(sandbox: &Sandbox) {
    let run = |start: &str, client: &str, options: &str| {
        let file = format!("[node]\npatience = '1s'\nstart = '{start}'\n[client]\n{client}");
        system(sandbox, &file);
        sandbox.run(&format!("{TEST} {options}"))
    };
    let http = "read = 'GET /{{ key }}'\nwrite = 'PUT /{{ key }} {{ value }}'";
    run("{{ server }} {{ http.port }}", http, "--set server=./absent").expect(USAGE, &["runs ./absent"]);
    let slow = "env P={{ http.port }} sleep 600";
    let output = run(slow, http, "").output;
    assert!(output.contains("is not listening yet"), "{output}");
    assert!(!output.contains("ignores its port"), "{output}");
    let driver = "driver = 'sh -c \"read hello; echo no module >&2\"'";
    run(slow, driver, "").expect(HARNESS, &["no module"]);
    for (client, workload) in [(http, "kafka"), (driver, "echo")] {
        let outcome = run(slow, client, &format!("--workload {workload}")).expect(USAGE, &[workload]);
        assert!(!outcome.output.contains("starting"), "{}", outcome.output);
    }
}

/// The text of a file, or of all files below a folder.
fn contents(path: &Path) -> String {
    match path.read_dir() {
        Ok(entries) => entries.flatten().map(|entry| contents(&entry.path())).collect(),
        Err(_) => String::from_utf8_lossy(&fs::read(path).expect("a file")).into_owned(),
    }
}

fn a_credential_in_a_result_reaches_only_the_checker(sandbox: &Sandbox) {
    store(sandbox, "none")
        .wrap("test $O = x=1,y=2 || exit")
        .env("O={{ options }} DB_SECRET_KEY=hunter-key")
        .append("whoami = ['GET /health', '\"me:hunter-key\"']")
        .append("[workload.who]\noperations = ['whoami']\ncheck = 'grep -q me:hunter-key {{ history }}'");
    sandbox.expect(&format!("{TEST} --workload who --set options=x=1,y=2"), 0, &[]);
    let stored = contents(&sandbox.path("results"));
    assert!(stored.contains("me:<REDACTED-1>") && !stored.contains("hunter"));
    sandbox.expect("check results/runs/latest", 0, &[]);
}

fn credentials_are_not_stored_and_replay_gets_them_back(sandbox: &Sandbox) {
    store(sandbox, "none")
        .wrap("echo \"logged $P $T hunter-header\"; echo $P >>generated; test $T = hunter-setting || exit")
        .env("P={{ password }} T={{ api_token }}")
        .append("url = 'http://me:hunter-url@{{ http }}'\n[client.headers]\nX-Api-Key = 'hunter-header'");
    let token = "--set api_token=hunter-setting";
    let mut shown = String::new();
    let mut expect =
        |line: &str, exit, strings: &[&str]| shown += &sandbox.expect(line, exit, strings).output;
    expect(&format!("{TEST} {token}"), 0, &["--set api_token=REDACTED"]);
    expect(&format!("{TRY} --nodes 1 {token}"), 0, &[]);
    expect("replay", USAGE, &["--set api_token=VALUE"]);
    expect(&format!("replay {token}"), 0, &[]);
    fs::remove_file(sandbox.path("mykv.toml")).expect("a file");
    expect(&format!("replay {token}"), USAGE, &["mykv.toml is missing"]);
    let stored = contents(&sandbox.path("results"));
    assert!(stored.contains("logged REDACTED REDACTED REDACTED"));
    let generated = sandbox.read("generated");
    assert_eq!(BTreeSet::from_iter(generated.lines()).len(), 3);
    for secret in generated.lines().chain(["hunter"]) {
        assert!(!stored.contains(secret) && !shown.contains(secret), "{secret}");
    }
}

fn shared_memory_is_removed(sandbox: &Sandbox) {
    const NODE: &str = "import ctypes, mmap, os, time
print(ctypes.CDLL(None).shmget(0, 4096, 0o1600), file=open('segment', 'w'), flush=True)
kept = []
for path in os.environ['OLD'], os.environ['NEW']:
    file = open(path, 'a+b')
    file.truncate(4096)
    kept.append(mmap.mmap(file.fileno(), 4096))
open('mapped', 'w')
time.sleep(600)";
    // It has to be outside the sandbox.
    let old = tempfile::NamedTempFile::new_in("/dev/shm").expect("a file");
    let new = old.path().with_extension("new");
    sandbox.write("node.py", NODE);
    store(sandbox, "none")
        .wrap("python3 node.py &\nuntil test -e mapped; do sleep 0.05; done")
        .env(&format!("OLD={} NEW={}", old.path().display(), new.display()));
    sandbox.expect(TEST, 0, &[]);
    let id = sandbox.read("segment");
    for line in sandbox.read("/proc/sysvipc/shm").lines() {
        assert_ne!(line.split_whitespace().nth(1), Some(id.trim()));
    }
    assert!(old.path().exists() && !new.exists());
}
