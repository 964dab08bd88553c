//! Ordinary system files work, and their credentials and leftovers stay private.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use libtest_mimic::{Failed, Trial};

use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    let has = |program: &str| Command::new(program).arg("--version").output().is_ok();
    let shared_memory = cfg!(target_os = "linux") && has("python3") && has("ipcmk");
    vec![
        Trial::test("files: env, optional settings and a space in TMPDIR", ordinary),
        Trial::test("files: errors name their cause", causes),
        Trial::test(
            "files: credentials are not stored, and replay gets them back",
            credentials,
        ),
        Trial::test(
            "files: a credential in a result reaches only the checker",
            echoed_credential,
        ),
        Trial::test("files: shared memory is removed", shared_memory_is_removed)
            .with_ignored_flag(!shared_memory),
    ]
}

const TEST: &[&str] = &[
    "test",
    "--system",
    "./mykv.toml",
    "--nodes",
    "1",
    "--rate",
    "100",
    "--time-limit",
    "2s",
];

/// The test store, started by a script that runs these commands first.
fn wrapped(folder: &Path, commands: &str, arguments: &str) -> Result<String, Failed> {
    std::fs::write(folder.join("wrap.sh"), format!("{commands}\nexec \"$@\""))?;
    Ok(store_file("none")?.replace("start  = \"", &format!("start  = \"env {arguments} sh wrap.sh ")))
}

fn ordinary() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let temporary = folder.path().join("a b'c");
    std::fs::create_dir(&temporary)?;
    let arguments = "A={{ name }} D={{ data }} {% if quiet is not defined %}V=1{% endif %}";
    write(
        folder.path(),
        &wrapped(folder.path(), "cp -Rp $D copy", arguments)?,
    )?;
    let mut command = Command::new(env!("CARGO_BIN_EXE_perjury"));
    let output = command
        .args(TEST)
        .current_dir(&folder)
        .env("TMPDIR", &temporary)
        .output()?;
    assert!(output.status.success(), "{output:?}");
    assert_eq!(
        folder.path().join("copy").metadata()?.permissions().mode() & 0o777,
        0o700
    );
    assert_eq!(temporary.read_dir()?.count(), 0);
    Ok(())
}

fn causes() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let client = "[client]\nread = 'GET /{{ key }}'\nwrite = 'PUT /{{ key }} {{ value }}'";
    let run = |node: &str, client: &str, more: &[&str]| {
        write(
            folder.path(),
            &format!("[node]\npatience = '1s'\n{node}\n{client}"),
        )?;
        perjury(folder.path(), &[TEST, more].concat())
    };
    let templated = "start = '{{ server }} {{ http.port }}'";
    expect(
        run(templated, client, &["--set", "server=./absent"])?,
        254,
        &["runs ./absent"],
    )?;
    let slow = "start = 'env P={{ http.port }} sleep 600'";
    let (_, output) = run(slow, client, &[])?;
    assert!(
        output.contains("is not listening yet") && !output.contains("ignores its port"),
        "{output}"
    );
    let driver = "[client]\ndriver = 'sh -c \"read hello; echo no module >&2\"'";
    expect(run(slow, driver, &[])?, 255, &["no module"])?;
    for (client, workload) in [(client, "kafka"), (driver, "echo")] {
        let (code, output) = run(slow, client, &["--workload", workload])?;
        assert!(!output.contains("starting"), "{output}");
        expect((code, output), 254, &[workload])?;
    }
    Ok(())
}

fn contents(folder: &Path) -> Result<String, Failed> {
    let mut all = String::new();
    for entry in folder.read_dir()? {
        let path = entry?.path();
        all += &if path.is_dir() {
            contents(&path)?
        } else {
            String::from_utf8_lossy(&std::fs::read(path)?).into_owned()
        };
    }
    Ok(all)
}

fn echoed_credential() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let file = wrapped(
        folder.path(),
        "test $O = x=1,y=2 || exit",
        "O={{ options }} DB_SECRET_KEY=hunter-key",
    )? + "whoami = ['GET /health', '\"me:hunter-key\"']\n\
           [workload.who]\noperations = ['whoami']\ncheck = 'grep -q me:hunter-key {{ history }}'";
    write(folder.path(), &file)?;
    let options = ["--workload", "who", "--set", "options=x=1,y=2"];
    expect(perjury(folder.path(), &[TEST, &options].concat())?, 0, &[])?;
    let stored = contents(&folder.path().join("results"))?;
    assert!(stored.contains("me:<REDACTED-1>") && !stored.contains("hunter"));
    expect(perjury(folder.path(), &["check", "results/runs/latest"])?, 0, &[])
}

fn credentials() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let script = "echo \"logged $P $T hunter-header\"; echo $P >>generated; test $T = hunter-setting || exit";
    let file = wrapped(folder.path(), script, "P={{ password }} T={{ api_token }}")?
        + "url = 'http://me:hunter-url@{{ http }}'\n[client.headers]\nX-Api-Key = 'hunter-header'";
    write(folder.path(), &file)?;
    let setting = ["--set", "api_token=hunter-setting"];
    let mut shown = String::new();
    let mut run = |arguments: &[&str], code, words: &[&str]| {
        let found = perjury(folder.path(), arguments)?;
        shown += &found.1;
        expect(found, code, words)
    };
    run(&[TEST, &setting].concat(), 0, &["--set api_token=REDACTED"])?;
    run(
        &[&["try", "./mykv.toml", "--nodes", "1"], &setting[..]].concat(),
        0,
        &[],
    )?;
    run(&["replay"], 254, &["--set api_token=VALUE"])?;
    run(&["replay", setting[0], setting[1]], 0, &[])?;
    std::fs::remove_file(folder.path().join("mykv.toml"))?;
    run(
        &["replay", setting[0], setting[1]],
        254,
        &["mykv.toml is missing"],
    )?;
    let stored = contents(&folder.path().join("results"))?;
    assert!(stored.contains("logged REDACTED REDACTED REDACTED"));
    let generated = std::fs::read_to_string(folder.path().join("generated"))?;
    assert_eq!(
        generated.lines().collect::<std::collections::BTreeSet<_>>().len(),
        3
    );
    for secret in generated.lines().chain(["hunter"]) {
        assert!(!stored.contains(secret) && !shown.contains(secret), "{secret}");
    }
    Ok(())
}

fn shared_memory_is_removed() -> Result<(), Failed> {
    const NODE: &str = "import ctypes, mmap, os, time
print(ctypes.CDLL(None).shmget(0, 4096, 0o1600), file=open('segment', 'w'), flush=True)
kept = []
for path in os.environ['OLD'], os.environ['NEW']:
    file = open(path, 'a+b')
    file.truncate(4096)
    kept.append(mmap.mmap(file.fileno(), 4096))
open('mapped', 'w')
time.sleep(600)";
    let folder = tempfile::tempdir()?;
    let old = tempfile::NamedTempFile::new_in("/dev/shm")?;
    let new = old.path().with_extension("new");
    std::fs::write(folder.path().join("node.py"), NODE)?;
    let script = "python3 node.py &\nuntil test -e mapped; do sleep 0.05; done";
    let arguments = format!("OLD={} NEW={}", old.path().display(), new.display());
    write(folder.path(), &wrapped(folder.path(), script, &arguments)?)?;
    expect(perjury(folder.path(), TEST)?, 0, &[])?;
    let id = std::fs::read_to_string(folder.path().join("segment"))?;
    let table = std::fs::read_to_string("/proc/sysvipc/shm")?;
    assert!(
        !table
            .lines()
            .any(|line| line.split_whitespace().nth(1) == Some(id.trim())),
        "{table}"
    );
    assert!(old.path().exists() && !new.exists());
    Ok(())
}
