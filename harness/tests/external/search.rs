//! `hunt` and `shrink` on real processes.

use std::io::{BufRead, BufReader, Lines};
use std::path::Path;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::{Duration, Instant};

use libtest_mimic::{Failed, Trial};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "search: a hunt keeps one run of a kind, which shrinks",
            found_and_shrunk,
        ),
        Trial::test(
            "search: every run of a hunt has the options of `test`",
            shared_options,
        ),
        Trial::test("search: faults that cannot be injected are named", machine_limits),
        Trial::test("search: shards of a correct system pass and keep nothing", shards),
        Trial::test("search: shards of different tests do not merge", unlike_shards),
        Trial::test("search: a hunt without a verdict is not a pass", undecided),
        Trial::test("search: a job that a scheduler cancels leaves no data", cancelled),
    ]
}

fn prepare(mistake: &str) -> Result<tempfile::TempDir, Failed> {
    let folder = tempfile::tempdir()?;
    let keys = "[node]\nfailover = 'never'\nversion = 'echo mykv *7* on {{ name }}'";
    write(folder.path(), &store_file(mistake)?.replace("[node]", keys))?;
    Ok(folder)
}

fn hunt(folder: &Path, more: &str) -> Result<(Option<i32>, String), Failed> {
    let line = format!("hunt --system ./mykv.toml --seed 1 --time-limit 4s --workload register {more}");
    perjury(folder, &line.split_whitespace().collect::<Vec<_>>())
}

/// The number of stored runs. Fails if anything temporary is left.
fn stored_runs(folder: &Path) -> Result<usize, Failed> {
    for entry in std::fs::read_dir(folder.join("results/runs"))? {
        let name = entry?.file_name();
        assert!(name == ".gitignore" || !name.to_string_lossy().starts_with('.'));
    }
    Ok(perjury_results::RunStore::at(folder.join("results/runs"))
        .list_folders()?
        .len())
}

/// Starts to shrink the latest run. Returns the process and its progress.
fn start_shrink(folder: &Path) -> Result<(Child, Lines<BufReader<ChildStderr>>), Failed> {
    let mut shrink = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(["shrink", "--json", "--output", "small.json"])
        .current_dir(folder)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let progress = BufReader::new(shrink.stderr.take().ok_or("no pipe")?).lines();
    Ok((shrink, progress))
}

fn found_and_shrunk() -> Result<(), Failed> {
    // Its final reads miss the later writes, even in a run with few operations.
    let folder = prepare("reads-a-cache")?;
    let folder = folder.path();
    std::fs::write(folder.join("perjury.toml"), "[test]\nrequest-timeout = '2s'")?;
    let found = hunt(folder, "--nemesis pause --runs 2")?;
    // The second run is kept only if it has a further anomaly.
    let kept = found.1.matches("saved in").count();
    expect(
        found,
        1,
        &["linearizability: lost write: 2 runs", "rerun: ", "shrink: "],
    )?;
    assert_eq!(stored_runs(folder)?, kept);

    // Remove the spec, to imitate a run stored by an earlier version.
    let path = folder.join("results/runs/latest/test.json");
    let mut record: serde_json::Value = serde_json::from_slice(&std::fs::read(&path)?)?;
    let spec = record
        .as_object_mut()
        .and_then(|record| record.remove("spec"))
        .ok_or("no spec")?;
    assert_eq!([&spec["request_timeout"], &spec["nemesis"]], ["2s", "pause"]);
    let newer_options = regex::Regex::new(r" --(cold-keys|fresh-keys|reconnects) \S+")?;
    record["command"] = newer_options
        .replace_all(record["command"].as_str().ok_or("no command")?, "")
        .into_owned()
        .into();
    std::fs::write(&path, record.to_string())?;

    let (shrink, mut progress) = start_shrink(folder)?;
    // The bug needs no fault.
    assert!(progress.any(|line| line.is_ok_and(|line| line.starts_with("best so far: 0 faults"))));
    kill(Pid::from_raw(shrink.id().try_into()?), Signal::SIGINT)?;
    let output = shrink.wait_with_output()?;
    let result: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    assert_eq!(
        (output.status.code(), result["after"]["faults"].as_u64()),
        (Some(0), Some(0))
    );
    let text = std::fs::read_to_string(folder.join("small.md"))?;
    assert!(
        text.contains(r"Version: mykv \*7\* on n1") && text.contains("not measured"),
        "{text}"
    );

    let again = result["again"]
        .as_str()
        .and_then(|line| line.split_once(" test "))
        .ok_or("no command")?
        .1;
    let words: Vec<&str> = ["test"].into_iter().chain(again.split(' ')).collect();
    expect(perjury(folder, &words)?, 1, &["0 faults"])?;
    assert_eq!(stored_runs(folder)?, kept + 1);

    let earlier = "an earlier result";
    std::fs::write(folder.join("small.json"), earlier)?;
    let (mut shrink, mut progress) = start_shrink(folder)?;
    assert!(progress.any(|line| line.is_ok_and(|line| line.starts_with("from "))));
    kill(Pid::from_raw(shrink.id().try_into()?), Signal::SIGINT)?;
    assert_eq!(shrink.wait()?.code(), Some(2));
    assert_eq!(std::fs::read_to_string(folder.join("small.json"))?, earlier);
    Ok(())
}

fn shared_options() -> Result<(), Failed> {
    let folder = prepare("loses-writes")?;
    let folder = folder.path();
    let options = [
        "--rate 77",
        "--concurrency 4",
        "--keys 2",
        "--interval 1s500ms",
        "--target one",
        "--request-timeout 2s",
        "--cold-keys 3",
        "--restart-crashed",
    ];
    let found = hunt(
        folder,
        &format!("-n pause --runs 1 --reads 10% {}", options.join(" ")),
    )?;
    expect(found.clone(), 1, &options)?;
    expect(
        found,
        1,
        &["ignoring --reads", "0 of 1 done, 0 failed | register under pause"],
    )?;
    let stored = perjury_search::hunt::earlier_hunts(&folder.join("results/runs"), "mykv.toml")
        .next()
        .ok_or("no hunt")?;
    assert!(stored.command.contains("--rate=77"), "{}", stored.command);
    expect(
        hunt(folder, "-n pause --isolation serializable")?,
        254,
        &["isolation"],
    )
}

fn machine_limits() -> Result<(), Failed> {
    let folder = prepare("none")?;
    let system = "--system ./mykv.toml --network proxies --seed 1";
    for line in [
        format!("hunt {system} --for 1s --shard 1/1"),
        "merge".to_owned(),
        format!("test {system} -n packets -t 1s"),
    ] {
        let summary = tempfile::NamedTempFile::new()?;
        let output = Command::new(env!("CARGO_BIN_EXE_perjury"))
            .args(line.split(' '))
            .env("GITHUB_STEP_SUMMARY", summary.path())
            .current_dir(&folder)
            .output()?;
        for text in [
            String::from_utf8(output.stderr)?,
            std::fs::read_to_string(summary.path())?,
        ] {
            assert!(
                text.contains("cannot inject packets-loss") && !text.contains("clock-drift"),
                "{line}: {text}"
            );
        }
    }
    Ok(())
}

fn shards() -> Result<(), Failed> {
    let folder = prepare("none")?;
    let folder = folder.path();
    expect(
        hunt(folder, "--nemesis none --runs 2 --shard 1/2")?,
        0,
        &["seed 1,"],
    )?;
    expect(perjury(folder, &["merge"])?, 2, &["missing shards: 2"])?;
    expect(
        // The hunt's time limit shortens this run, which is still valid.
        hunt(folder, "--nemesis none --runs 2 --shard 2/2 --for 3s")?,
        0,
        &["seed 2,"],
    )?;
    expect(perjury(folder, &["merge"])?, 0, &["no violation in 2 runs"])?;
    assert_eq!(stored_runs(folder)?, 0);
    Ok(())
}

fn unlike_shards() -> Result<(), Failed> {
    let file = store_file("none")?.replace("start  = \"", "start  = \"env S={{ sync }} T={{ api_token }} ");
    let changed = file.replace("S=", "SYNC=");
    // No run fits into one second, so the verdict of a successful merge is unknown.
    let shard = "--nemesis none --for 1s --shard";
    for (text, options, code) in [
        (&file, "sync=always,api_token=hunter-2 --jobs 1", 2),
        (&file, "sync=never,api_token=hunter-1", 254),
        (&file, "sync=always,api_token=hunter-1 --nodes 1", 254),
        (&file, "sync=always,api_token=hunter-1 --rate 200", 254),
        (&changed, "sync=always,api_token=hunter-1", 254),
    ] {
        let folder = tempfile::tempdir()?;
        let folder = folder.path();
        write(folder, &file)?;
        expect(
            hunt(
                folder,
                &format!("{shard} 1/2 --set sync=always,api_token=hunter-1"),
            )?,
            2,
            &[],
        )?;
        write(folder, text)?;
        expect(hunt(folder, &format!("{shard} 2/2 --set {options}"))?, 2, &[])?;
        expect(perjury(folder, &["merge"])?, code, &[])?;
    }
    Ok(())
}

fn undecided() -> Result<(), Failed> {
    let folder = prepare("none")?;
    let folder = folder.path();
    expect(hunt(folder, "--nemesis none --for 1s")?, 2, &["no run finished"])?;
    expect(hunt(folder, "--nemesis upgrade")?, 254, &["releases"])?;
    write(
        folder,
        &store_file("none")?.replace("start  = \"", "start  = \"false "),
    )?;
    expect(
        hunt(folder, "--nemesis none")?,
        255,
        &["harness error: 3 runs", "did not start"],
    )?;
    assert_eq!(stored_runs(folder)?, 1);
    Ok(())
}

/// A process and all its descendants.
fn process_tree(pid: &str) -> Vec<String> {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let children: String = threads
        .filter_map(|thread| std::fs::read_to_string(thread.path().join("children")).ok())
        .collect();
    let descendants = children.split_whitespace().flat_map(process_tree);
    [pid.to_owned()].into_iter().chain(descendants).collect()
}

fn cancelled() -> Result<(), Failed> {
    let (folder, temporary) = (prepare("none")?, tempfile::tempdir()?);
    let mut test = Command::new(env!("CARGO_BIN_EXE_perjury"))
        .args(["test", "--system", "./mykv.toml", "--time-limit", "5m"])
        .env("TMPDIR", temporary.path())
        .current_dir(&folder)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut progress = BufReader::new(test.stderr.take().ok_or("no pipe")?).lines();
    assert!(progress.any(|line| line.is_ok_and(|line| line.contains("clients start"))));
    let has_data = || std::fs::read_dir(temporary.path()).is_ok_and(|mut entries| entries.next().is_some());
    assert!(has_data());
    for pid in process_tree(&test.id().to_string()).iter().skip(1) {
        // It may have ended with its parent.
        let _ = kill(Pid::from_raw(pid.parse()?), Signal::SIGTERM);
    }
    test.kill()?;
    test.wait()?;
    let began = Instant::now();
    while has_data() && began.elapsed() < Duration::from_secs(60) {
        std::thread::sleep(Duration::from_millis(20));
    }
    assert!(!has_data());
    Ok(())
}
